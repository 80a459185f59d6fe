//! `two-node-ha claims list`

use std::time::Duration;

use serde_json::json;
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::Site;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::table::{size, table};

/// The version of the JSON.
const VERSION: u32 = 1;

/// A claim on one node's own disk.
#[derive(serde::Serialize)]
struct Local {
    claim: String,
    class: String,
    node: Option<String>,
    accepted: bool,
    pods: Vec<String>,
}

pub fn run(site: &Site, as_json: bool) -> Result<(), Failure> {
    let all = if super::is_served_here(site)? {
        site.agent().list_claims(ClaimsOrder::Look)?
    } else {
        site.peer_agent()
            .list_claims(Duration::from_secs(60))
            .map_err(|why| format!("listing the claims: {why}. Run this on {}", site.peer.name))?
    };
    let local = list_local(site)
        .inspect_err(|why| {
            errln!("warning: it is NOT KNOWN which claims are on a node's own disk: {why}")
        })
        .ok();
    let text = if as_json {
        output::json(&json!({"format": VERSION, "claims": all, "unreplicated": local}))?
    } else {
        describe(&all) + &describe_local(&local.unwrap_or_default())
    };
    outln!("{}", text.trim_end());
    Ok(())
}

fn list_local(site: &Site) -> Result<Vec<Local>, String> {
    let survey = Survey::read_beside(&*site.kube()?, Vec::new())?;
    let all = survey
        .list_local(site.config.storage.as_ref())
        .into_iter()
        .map(|(claim, volume)| Local {
            claim: claim.full_name(),
            class: claim.class.clone(),
            node: volume.host.clone(),
            accepted: claim.may_be_unreplicated,
            pods: survey
                .list_users([claim])
                .iter()
                .map(|pod| pod.name())
                .collect(),
        });
    Ok(all.collect())
}

fn describe_local(all: &[Local]) -> String {
    if all.is_empty() {
        return String::new();
    }
    let rows = all.iter().map(|one| {
        let accepted = if one.accepted { "yes" } else { "no" };
        [
            &one.claim,
            &one.class,
            one.node.as_deref().unwrap_or("any"),
            accepted,
            &join_pods(&one.pods),
        ]
        .map(show_cell)
    });
    format!(
        "\nNOT REPLICATED, and in no backup:\n{}to move one onto the storage: two-node-ha claims import CLAIM",
        table(["CLAIM", "CLASS", "NODE", "ACCEPTED", "PODS"], rows)
    )
}

fn join_pods(pods: &[String]) -> String {
    Vec::from_iter(pods.iter().filter_map(|pod| pod.rsplit('/').next())).join(",")
}

fn show_cell(cell: &str) -> String {
    if cell.is_empty() {
        "-".into()
    } else {
        printable(cell).into_owned()
    }
}

fn describe(all: &[Entry]) -> String {
    if all.is_empty() {
        return "the storage has no claim\n".into();
    }
    let rows = all.iter().map(|one| {
        let [used, files, owner] = one.content.as_ref().map_or_else(Default::default, |has| {
            [
                size(has.bytes),
                format!("{}/{}", has.files, has.max_files),
                format!("{} {}", has.owner, has.mode),
            ]
        });
        [
            &one.claim,
            one.state.name(),
            &size(one.size),
            &used,
            &files,
            &owner,
            &one.volume,
            &join_pods(&one.pods),
        ]
        .map(show_cell)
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
