//! The state of both nodes as JSON.

use serde_json::{Map, Value, json};
use two_node_ha_planner::condition::Severity;
use two_node_ha_protocol::control::Status;

use crate::picture::PairStatus;

/// The version of the JSON of `two-node-ha status --json`. Versions 1 and 2 describe one node alone, as `--here` still
/// does. Their fields are still there beside those of version 3.
const VERSION: u32 = 3;

/// The fields of version 1, for the node where the command is typed. Scripts read them.
const OF_THIS_NODE: [&str; 15] = [
    "node",
    "peer",
    "state",
    "settled",
    "reasons",
    "warnings",
    "remedy",
    "doing",
    "epoch",
    "owner",
    "drbd",
    "mount",
    "request",
    "services",
    "peer_state",
];

/// The object that two-node-ha(8) describes.
pub fn of(picture: &PairStatus) -> Value {
    let (outlook, words) = picture.outlook();
    let nodes = picture.nodes.each_ref().map(|node| {
        json!({
            "name": node.name,
            "here": node.here,
            "status": node.status.as_ref().ok(),
            "silent": node.status.as_ref().err().map(ToString::to_string),
        })
    });
    let conditions = picture.conditions();
    // The same list, in the form that older scripts read.
    let problems: Vec<Value> = conditions
        .iter()
        .map(|condition| {
            json!({
                "weight": match condition.severity {
                    Severity::Blocked => "blocked",
                    Severity::Degraded | Severity::Unknown | Severity::Warning => "warning",
                    Severity::Busy => "busy",
                },
                "node": condition.node,
                "what": condition.what,
                "remedy": condition.advice(),
            })
        })
        .collect();
    let cluster = picture.cluster.as_ref().ok().map(|cluster| {
        let online = cluster.nodes.iter().filter(|node| node.online);
        json!({
            "online": online.map(|node| &node.name).collect::<Vec<_>>(),
            "voter_role": picture.node_with_role(),
            "maintenance": cluster.maintenance_mode,
            "fencing": cluster.stonith_enabled,
            "failures": cluster.failures.len(),
        })
    });
    let resync = picture.resync.map(|resync| {
        json!({
            "left_kib": resync.left,
            "kib_per_second": resync.speed,
            "seconds_left": resync.seconds(),
        })
    });
    let mut all = of_this_node(picture.me().status.as_ref().ok());
    for (key, value) in [
        ("format", json!(VERSION)),
        ("outlook", json!(outlook.name())),
        ("summary", json!(words)),
        ("conditions", json!(conditions)),
        ("problems", json!(problems)),
        ("nodes", json!(nodes)),
        ("cluster", json!(cluster)),
        ("resync", json!(resync)),
    ] {
        all.insert(key.to_owned(), value);
    }
    Value::Object(all)
}

/// Builds the fields of JSON version 1, keeping its names and values. All are null if the local agent does not answer.
fn of_this_node(status: Option<&Status>) -> Map<String, Value> {
    let mut told = json!(status);
    // Also emit `suspended` under its old name, `frozen`.
    if let Some(suspended) = told.pointer("/drbd/suspended").cloned() {
        told["drbd"]["frozen"] = suspended;
    }
    // Version 1 did not distinguish `others` from `partly`.
    if told["services"] == "others" {
        told["services"] = json!("partly");
    }
    let field = |key: &str| (key.to_owned(), told.get(key).cloned().unwrap_or_default());
    OF_THIS_NODE.into_iter().map(field).collect()
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::observation::{Services, Suspended};

    use super::*;
    use crate::situations::{healthy, on, silent};

    /// What the first released version printed, in `crates/protocol/tests/fixtures`.
    const FIRST: &str =
        include_str!("../../../../../crates/protocol/tests/fixtures/v1/status.json");

    #[test]
    fn every_field_of_the_first_released_version_is_there_with_its_type_and_meaning() {
        let mut picture = on("haone", healthy());
        let here = picture.nodes[0].status.as_mut().unwrap();
        here.drbd.suspended = Some(Suspended::Other("no-data".into()));
        here.services = Services::Others;
        let first: Value = serde_json::from_str(FIRST).unwrap();
        let now = of(&picture);
        for (key, then) in first.as_object().unwrap() {
            let now = &now[key];
            assert_eq!(
                std::mem::discriminant(now),
                discriminant_of(key, then),
                "{key}: {now}"
            );
        }
        for key in first["drbd"].as_object().unwrap().keys() {
            assert!(now["drbd"].get(key).is_some(), "drbd.{key}");
        }
        assert_eq!(now["node"], "haone");
        assert_eq!(now["state"], "primary-running");
        assert_eq!(now["settled"], true);
        assert_eq!(now["drbd"]["frozen"], json!({"other": "no-data"}));
        assert_eq!(
            now["services"], "partly",
            "the others have no word of their own there"
        );
        assert_eq!(now["nodes"][0]["status"]["services"], "others");
        assert_eq!(now["format"], 3);
    }

    /// Of a remedy, and of what is being done, there is none with a healthy node.
    fn discriminant_of(key: &str, then: &Value) -> std::mem::Discriminant<Value> {
        match key {
            "remedy" | "doing" => std::mem::discriminant(&Value::Null),
            _ => std::mem::discriminant(then),
        }
    }

    #[test]
    fn without_an_agent_here_its_fields_are_null() {
        let mut picture = on("haone", healthy());
        silent(&mut picture, "haone");
        let now = of(&picture);
        assert!(now["state"].is_null() && now["drbd"].is_null(), "{now}");
        assert_eq!(now["outlook"], "no-agent");
    }
}
