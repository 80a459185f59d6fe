//! Carries the labels, annotations and taints of a Node over to the one that its kubelet registers after a new join.

use std::time::Duration;

use two_node_ha_config::Node;
use two_node_ha_host::wait;
use two_node_ha_kube::Api;
use two_node_ha_kube::node::{self, Labelling, NodeObject};

use super::drain::retried;
use crate::waiting::waiting_for;

/// `None` if Kubernetes has no such Node.
pub fn read(api: &dyn Api, node: &Node) -> Result<Option<Labelling>, String> {
    let read = |object: &NodeObject| object.read_labelling(api);
    Ok(retried(|| {
        node::find(&node::list(api)?, node).map(read).transpose()
    })?)
}

/// Waits for the API server, which may be starting, and for the Node. Then adds what that lacks.
pub fn restore(
    api: &dyn Api,
    node: &Node,
    saved: &Labelling,
    within: Duration,
) -> Result<(), String> {
    let label = || {
        node::find(&node::list(api)?, node)
            .map(|object| object.label(api, saved))
            .transpose()
    };
    let mut why = String::new();
    let _waiting = waiting_for("the kubelet to register its Node");
    let done = wait::until(wait::deadline(within), Duration::from_secs(1), || {
        let labelled = label();
        why = labelled.as_ref().map_or_else(ToString::to_string, |_| {
            "its kubelet has registered no Node".into()
        });
        Ok::<_, String>(labelled.ok().flatten())
    })?;
    done.ok_or_else(|| {
        format!(
            "{} has not got its labels, annotations and taints back: {why}",
            node.name
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::{self, ScriptedApi};
    use two_node_ha_planner::world::config;

    use super::*;

    #[test]
    fn the_new_node_gets_the_administrators_labels_and_taints_and_keeps_its_own() {
        let hatwo = &config().nodes[1];
        let with = |labels, taints| {
            let mut node = scripted::node("hatwo");
            (node["metadata"]["labels"], node["spec"]["taints"]) = (labels, taints);
            ScriptedApi {
                nodes: vec![node],
                ..Default::default()
            }
        };
        let [theirs, both, cordoned, starting] = [
            "theirs",
            "both",
            "node.kubernetes.io/unschedulable",
            "node.kubernetes.io/not-ready",
        ]
        .map(|key| json!({"key": key, "effect": "NoSchedule"}));
        let mut old = with(
            json!({"rack": "left", "kernel": "old"}),
            json!([theirs, both, cordoned]),
        );
        old.nodes[0]["metadata"]["annotations"] =
            json!({"owner": "shop", "driver": "old", "k8sd.io/version": "old"});
        let saved = read(&old, hatwo).unwrap().unwrap();
        assert!(restore(&ScriptedApi::default(), hatwo, &saved, Duration::ZERO).is_err());
        let mut new = with(json!({"kernel": "new"}), json!([starting, both]));
        new.nodes[0]["metadata"]["annotations"] = json!({"driver": "new"});
        restore(&new, hatwo, &saved, Duration::ZERO).unwrap();
        let patch = json!({
            "metadata": {"resourceVersion": "7", "labels": {"rack": "left"}, "annotations": {"owner": "shop"}},
            "spec": {"taints": [starting, both, theirs]},
        });
        assert_eq!(
            new.changes.take(),
            [("PATCH /api/v1/nodes/hatwo".into(), patch)]
        );
    }
}
