//! Shows in Kubernetes which node is the voter: by a label, and by an event when that moves.

use two_node_ha_config::Node;
use two_node_ha_kube::event::Event;
use two_node_ha_kube::{Api, ApiError, node};

/// `change` is the same in each attempt for one change of the voter. `is_move`: the former voter has stayed connected.
/// `flaw` is the reason of an automatic move.
pub(super) fn show(
    api: &dyn Api,
    here: &Node,
    change: u128,
    is_move: bool,
    flaw: Option<&str>,
) -> Result<(), ApiError> {
    let nodes = node::list(api)?;
    let Some(own) = node::find(&nodes, here) else {
        return Ok(());
    };
    let name = own.name();
    for former in nodes
        .iter()
        .filter(|one| one.is_voter() && one.name() != name)
    {
        let (reason, what) = match (is_move, flaw) {
            (_, Some(flaw)) => (
                "VoterRelieved",
                format!(
                    "The voter has moved to {name} by itself, because {} could not serve: {flaw}",
                    former.name()
                ),
            ),
            (true, None) => (
                "VoterMoved",
                format!("The voter has moved from {} to {name}", former.name()),
            ),
            (false, None) => (
                "TookOver",
                format!(
                    "{name} has taken over from {}, which is off or lost",
                    former.name()
                ),
            ),
        };
        let message = &format!("{what}. `two-node-ha timeline` on {name} shows the steps.");
        Event {
            name: format!("{name}.{change:x}"),
            is_warning: !is_move || flaw.is_some(),
            reason,
            message,
        }
        .record_for_node(api, name)
        .unwrap_or_else(|error| {
            tracing::info!("the change of the voter is no event in Kubernetes: {error}")
        });
        former.set_voter(api, false)?;
    }
    own.set_voter(api, true)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use two_node_ha_kube::scripted::{ScriptedApi, node};
    use two_node_ha_planner::world;

    use super::*;

    const LABEL: &str = "node-role.kubernetes.io/voter";

    fn list_changes(labelled: Option<usize>, is_move: bool) -> Vec<Value> {
        let mut api = ScriptedApi {
            nodes: ["haone", "hatwo", "worker"].map(node).into(),
            ..ScriptedApi::default()
        };
        if let Some(index) = labelled {
            api.nodes[index]["metadata"]["labels"] = json!({LABEL: ""});
        }
        show(&api, &world::config().nodes[0], 1, is_move, None).unwrap();
        let gist = |(_, body): (_, Value)| {
            body.get("reason")
                .unwrap_or(&body["metadata"]["labels"])
                .clone()
        };
        api.changes.take().into_iter().map(gist).collect()
    }

    #[test]
    fn only_a_label_that_moves_is_an_event_and_no_two_nodes_have_it() {
        assert!(list_changes(Some(0), false).is_empty());
        assert_eq!(list_changes(None, true), [json!({LABEL: ""})]);
        for (is_move, reason) in [(true, "VoterMoved"), (false, "TookOver")] {
            assert_eq!(
                list_changes(Some(1), is_move),
                [json!(reason), json!({LABEL: null}), json!({LABEL: ""})]
            );
        }
    }
}
