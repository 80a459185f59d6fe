//! `two-node-ha claims list`

use std::time::Duration;

use serde_json::json;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::storage::ClaimsOrder;

use crate::failure::Failure;
use crate::output;
use crate::site::Site;
use crate::table::{size, table};

/// The version of the JSON.
const VERSION: u32 = 1;

pub fn run(site: &Site, as_json: bool) -> Result<(), Failure> {
    let all = if super::is_served_here(site)? {
        site.agent().list_claims(ClaimsOrder::Look)?
    } else {
        site.peer_agent()
            .list_claims(Duration::from_secs(60))
            .map_err(|why| format!("listing the claims: {why}. Run this on {}", site.peer.name))?
    };
    let text = if as_json {
        output::json(&json!({"format": VERSION, "claims": all}))?
    } else {
        describe(&all)
    };
    outln!("{}", text.trim_end());
    Ok(())
}

fn describe(all: &[Entry]) -> String {
    if all.is_empty() {
        return "the storage has no claim".into();
    }
    let rows = all.iter().map(|one| {
        let [used, files, owner] = one.content.as_ref().map_or_else(Default::default, |has| {
            [
                size(has.bytes),
                format!("{}/{}", has.files, has.max_files),
                format!("{} {}", has.owner, has.mode),
            ]
        });
        let pods: Vec<_> = one
            .pods
            .iter()
            .filter_map(|pod| pod.rsplit('/').next())
            .collect();
        [
            &one.claim,
            one.state.name(),
            &size(one.size),
            &used,
            &files,
            &owner,
            &one.volume,
            &pods.join(","),
        ]
        .map(|cell| {
            if cell.is_empty() {
                "-".into()
            } else {
                printable(cell).into_owned()
            }
        })
    });
    let hints = [
        (
            State::Released,
            r#"to delete its data: kubectl patch pv VOLUME -p '{"spec": {"persistentVolumeReclaimPolicy": "Delete"}}'"#,
        ),
        (
            State::NoVolume,
            "to give it to its claim: two-node-ha claims import CLAIM",
        ),
        (State::Pending, "for the reason: kubectl describe pvc"),
    ];
    let due = hints
        .iter()
        .filter(|(state, _)| all.iter().any(|one| one.state == *state));
    let head = [
        "CLAIM", "STATE", "SIZE", "USED", "FILES", "OWNER", "VOLUME", "PODS",
    ];
    due.fold(table(head, rows), |text, (state, hint)| {
        format!("{text}{}, {hint}\n", state.name())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_claim_is_one_line_whatever_its_record_says() {
        let text = describe(&[Entry {
            claim: "a/b\n\x1b[2J".into(),
            state: State::Released,
            ..Entry::default()
        }]);
        assert_eq!(text.lines().count(), 3, "{text}");
        assert!(!text.contains('\x1b') && text.contains("released, to delete its data"));
    }
}
