//! Checks that this node could move its peer's pods, and the versions of the workers.

use two_node_ha_config::{Config, PATH, PodFailover};
use two_node_ha_kube as kube;
use two_node_ha_kube::KubeClient;
use two_node_ha_kube::node::NodeObject;
use two_node_ha_site::workloads::workers::Workers;

use super::{Finding, Node};

const CHECK: &str = "workloads";

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let config = node.config;
    let api = KubeClient::new(config, node.paths);
    let all = api.clone().and_then(|api| Ok(kube::node::list(&api)?));
    let has_nodes = all.as_ref().is_ok_and(|all| !all.is_empty());
    let starts = api
        .ok()
        .filter(|_| has_nodes)
        .map(|api| super::survivor::examine(node, &api));
    let moves = (config.workloads.failover != PodFailover::Never).then(|| match &all {
        Ok(all) => judge(all, config),
        Err(why) => {
            let remedy = format!(
                "if `{} kubectl get nodes` works here, correct k8s.kubeconfig in {PATH}",
                config.k8s.distribution.snap
            );
            Some(Finding::warning(
                CHECK,
                format!("could not be moved now: {why}"),
                remedy,
            ))
        }
    });
    moves
        .flatten()
        .into_iter()
        .chain(starts.into_iter().flatten())
        .chain(judge_workers(&Workers::among(
            &all.unwrap_or_default(),
            config,
        )))
        .collect()
}

fn judge_workers(workers: &Workers<'_>) -> Option<Finding> {
    let all = workers.describe(|_| true)?;
    Some(match workers.check_join() {
        Ok(()) => Finding::good(
            "workers",
            format!("{all}; their pods are left to Kubernetes"),
        ),
        Err(why) => Finding::warning(
            "workers",
            "would keep `replace` and `readdress` from working",
            format!("{why}. `snap refresh --hold k8s` keeps a worker's version"),
        ),
    })
}

/// A Node that is missing, or has another name, is a condition.
fn judge(all: &[NodeObject], config: &Config) -> Option<Finding> {
    if all.is_empty() {
        return Some(Finding::good(CHECK, "none: no kubelet has registered"));
    }
    let has_both = config
        .nodes
        .iter()
        .all(|node| kube::node::find(all, node).is_some());
    has_both.then(|| Finding::good(CHECK, "move when their node is confirmed to be off"))
}

#[cfg(test)]
mod tests {
    use two_node_ha_config::{Host, parse};
    use two_node_ha_kube::scripted::node;

    use super::*;

    #[test]
    fn pods_are_said_to_move_only_if_kubernetes_knows_both_nodes() {
        let config = parse(two_node_ha_sample::FENCED, "sample", Host::Any).unwrap();
        let found = |names: [&str; 2]| {
            judge(
                &names.map(|name| serde_json::from_value(node(name)).unwrap()),
                &config,
            )
        };
        assert!(found(["alpha", "beta"]).is_some() && found(["alpha", "gamma"]).is_none());
    }
}
