//! Tells Kubernetes whether the spare can take over: by a condition of both Nodes, and by events.

use std::time::{SystemTime, UNIX_EPOCH};

use two_node_ha_kube::event::{self, Event};
use two_node_ha_kube::{Api, ApiError, node};
use two_node_ha_node::Paths;
use two_node_ha_planner::printable::printable;

use crate::picture::PairStatus;

const CAN: &str = "CanTakeOver";
const CANNOT: &str = "CannotTakeOver";
/// The seconds after which the condition of a pair that is well gets a new time, as with the node problem detector.
const HEARTBEAT: u64 = 300;

/// Calls `record` unless Kubernetes has lately been told that this voter's spare can take over.
pub fn skip_while_well(
    paths: &Paths,
    picture: &PairStatus,
    now: u64,
    record: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    let mark = paths.recorded_well();
    let own = picture
        .me()
        .status
        .as_ref()
        .ok()
        .filter(|_| picture.is_well());
    let epoch = own.map(|own| format!("{} {}", own.epoch, now / HEARTBEAT));
    if epoch.is_some() && std::fs::read_to_string(&mark).ok() == epoch {
        return Ok(());
    }
    two_node_ha_disk::remove_file_if_there(&mark)
        .map_err(|error| format!("removing {}: {error}", mark.display()))?;
    record()?;
    if let Some(epoch) = epoch {
        // Without the mark, the next run only asks again.
        let _ = std::fs::write(&mark, epoch);
    }
    Ok(())
}

/// Called on the voter. Kubernetes forgets an event after an hour, so a trouble that lasts is recorded again.
pub fn record(api: &dyn Api, picture: &PairStatus) -> Result<(), ApiError> {
    let (nodes, config) = (node::list(api)?, &picture.config);
    let find = |name: &str| {
        config
            .nodes
            .iter()
            .find(|one| one.name == name)
            .and_then(|one| node::find(&nodes, one))
    };
    let Some(own) = find(&picture.me().name) else {
        return Ok(());
    };
    let (is_well, message) = (
        picture.is_well(),
        format!(
            "{} See `two-node-ha status`.",
            printable(&picture.outlook().1)
        ),
    );
    let (cannot, reason) = match picture.lacks_an_answer() {
        true => (None, "NoAnswer"),
        false => (Some(!is_well), if is_well { CAN } else { CANNOT }),
    };
    // Both, so that no Node keeps what an earlier voter has said.
    for node in [own].into_iter().chain(find(&picture.peer().name)) {
        node.set_verdict(api, cannot, reason, &message)?;
    }
    if cannot.is_none() {
        return Ok(());
    }
    // A resync's percent are no news.
    let strip = |text: &str| text.replace(|letter: char| letter.is_ascii_digit(), "");
    let is_news = match event::find_newest(api, &[CAN, CANNOT])? {
        Some([reason, said]) if reason == CANNOT => strip(&said) != strip(&message),
        _ => !is_well,
    };
    if is_news {
        let spare = find(&picture.peer().name).unwrap_or(own).name();
        let name = format!(
            "{spare}.{:x}",
            SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_nanos()
        );
        Event {
            name,
            is_warning: !is_well,
            reason: if is_well { CAN } else { CANNOT },
            message: &message,
        }
        .record_for_node(api, spare)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::{ScriptedApi, node};

    use super::*;
    use crate::situations::{healthy, on, resyncing};

    #[test]
    fn kubernetes_is_left_alone_once_it_knows_that_this_voters_pair_is_well() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.run()).unwrap();
        let now = std::cell::Cell::new(0);
        let asks = |picture, result: Result<(), String>| {
            let mut asked = false;
            let _ = skip_while_well(&paths, &on("haone", picture), now.get(), || {
                asked = true;
                result
            });
            asked
        };
        assert!(asks(healthy(), Err("no answer".into())));
        let mut next_epoch = healthy();
        next_epoch.nodes[0].status.as_mut().unwrap().epoch += 2;
        let turns = [
            healthy(),
            healthy(),
            resyncing(),
            resyncing(),
            healthy(),
            healthy(),
            next_epoch,
        ];
        assert_eq!(
            turns.map(|picture| asks(picture, Ok(()))),
            [true, false, true, true, true, false, true]
        );
        let at = |time| {
            now.set(time);
            asks(healthy(), Ok(()))
        };
        assert_eq!([0, HEARTBEAT - 1, HEARTBEAT].map(at), [true, false, true]);
    }

    #[test]
    fn both_nodes_have_the_verdict_with_its_time_and_a_missing_answer_is_no_no() {
        let mut api = ScriptedApi {
            nodes: ["haone", "hatwo"].map(node).into(),
            ..ScriptedApi::default()
        };
        api.nodes[1]["status"]["conditions"] =
            json!([{"type": "TwoNodeHaCannotTakeOver", "status": "False"}]);
        let mut unknown = on("haone", healthy());
        unknown.cluster = Err(crate::silence::NoCluster::Silent("no answer".into()));
        for (picture, status) in [
            (on("haone", healthy()), "False"),
            (on("haone", resyncing()), "True"),
            (unknown, "Unknown"),
        ] {
            record(&api, &picture).unwrap();
            let changes = api.changes.take();
            let [one, two] = [0, 1].map(|at| &changes[at].1["status"]["conditions"][0]);
            assert_eq!(
                (&one["status"], &two["status"], changes.len() == 3),
                (&json!(status), &json!(status), status == "True")
            );
            assert!(one["lastTransitionTime"].is_string() && two["lastHeartbeatTime"].is_string());
            assert_eq!(two["lastTransitionTime"].is_null(), status == "False");
        }
    }

    #[test]
    fn a_trouble_and_its_end_are_one_event_each_for_the_spares_node() {
        let mut api = ScriptedApi {
            nodes: ["haone", "hatwo"].map(node).into(),
            ..ScriptedApi::default()
        };
        for (version, picture) in
            (8..).zip([healthy(), resyncing(), resyncing(), healthy(), healthy()])
        {
            record(&api, &on("haone", picture)).unwrap();
            for (_, mut event) in api
                .changes
                .take()
                .into_iter()
                .filter(|(request, _)| request.contains("events"))
            {
                event["metadata"]["resourceVersion"] = json!(version.to_string());
                api.events.insert(0, event);
            }
        }
        let said: Vec<_> = api
            .events
            .iter()
            .map(|one| json!([one["reason"], one["type"], one["involvedObject"]["name"]]))
            .collect();
        assert_eq!(
            said,
            [
                json!([CAN, "Normal", "hatwo"]),
                json!([CANNOT, "Warning", "hatwo"])
            ]
        );
    }
}
