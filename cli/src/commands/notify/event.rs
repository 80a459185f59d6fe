//! Tells Kubernetes whether the spare can take over.

use std::time::{SystemTime, UNIX_EPOCH};

use two_node_ha_kube::event::{self, Event};
use two_node_ha_kube::{Api, ApiError, node};
use two_node_ha_planner::printable::printable;

use crate::health::picture::PairStatus;

const CAN: &str = "CanTakeOver";
const CANNOT: &str = "CannotTakeOver";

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
    use crate::health::situations::{healthy, on, resyncing};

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
            for (_, mut event) in api.changes.take() {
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
