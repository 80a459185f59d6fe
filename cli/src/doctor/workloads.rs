//! Checks that this node could move its peer's pods.

use two_node_ha_config::{Config, PATH, PodFailover};
use two_node_ha_kube as kube;
use two_node_ha_kube::{Api, KubeClient};

use super::{Finding, Node};

const CHECK: &str = "workloads";

pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    if node.config.workloads.failover == PodFailover::Never {
        return None;
    }
    let judged = KubeClient::new(node.runner, node.config, node.paths)
        .and_then(|api| judge(&api, node.config));
    Some(judged.unwrap_or_else(|why| {
        let remedy = format!("if `{} kubectl get nodes` works here, correct k8s.kubeconfig or k8s.kubectl_path in {PATH}", node.config.k8s.distribution.snap);
        Finding::warning(CHECK, format!("could not be moved now: {why}"), remedy)
    }))
}

fn judge(api: &dyn Api, config: &Config) -> Result<Finding, String> {
    let all = kube::node::list(api)?;
    let unknown = config
        .nodes
        .iter()
        .find(|node| kube::node::find(&all, node).is_none());
    Ok(match unknown {
        None => Finding::good(CHECK, "move when their node is confirmed to be off"),
        Some(_) if all.is_empty() => Finding::good(CHECK, "none: no kubelet has registered"),
        Some(node) => Finding::warning(
            CHECK,
            format!("would not move: Kubernetes has no node {}", node.name),
            format!(
                "`{} kubectl get nodes` has to show the name or the hostname of each [[node]] in {PATH}",
                config.k8s.distribution.snap
            ),
        ),
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_config::{Host, parse};
    use two_node_ha_kube::scripted::{ScriptedApi, node};

    use super::*;

    #[test]
    fn a_node_that_kubernetes_knows_by_another_name_is_a_warning() {
        let config = parse(two_node_ha_sample::FENCED, "sample", Host::Any).unwrap();
        let found = |names: [&str; 2]| {
            judge(
                &ScriptedApi {
                    nodes: names.map(node).into(),
                    ..Default::default()
                },
                &config,
            )
            .unwrap()
        };
        assert_eq!(found(["alpha", "beta"]).remedy, None);
        assert_eq!(
            found(["alpha", "gamma"]).found,
            "would not move: Kubernetes has no node beta"
        );
    }
}
