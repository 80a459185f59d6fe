//! Takes the pods off a node that runs, for maintenance, and lets it have pods again.

use std::collections::BTreeSet;
use std::time::Duration;

use two_node_ha_config::{Config, Node, Storage};
use two_node_ha_host::wait::{self, Printed};
use two_node_ha_kube::node::{self, NodeObject};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, pod};
use two_node_ha_planner::workloads::{Controller, Pod, unmark};

use crate::Site;
use crate::waiting::waiting_for;

const PAUSE: Duration = Duration::from_secs(1);
/// How long the API may be away, as it is during a move of the voter.
const API_TIMEOUT: Duration = Duration::from_secs(30);

/// Cordons the node and evicts its pods. Returns those that are left, each with its reason.
///
/// Disruption budgets are respected. Pods of DaemonSets stay, and so does a pod that nothing would replace. Those with a
/// claim on the storage fit on no other node, and are left to the move.
pub fn drain(
    api: &dyn Api,
    node: &Node,
    config: &Config,
    within: Duration,
) -> Result<Vec<String>, String> {
    let nodes = retried(|| node::list(api))?;
    let own = node::find(&nodes, node).ok_or("Kubernetes has no node of that name")?;
    let (name, pair) = (
        own.name(),
        config
            .nodes
            .iter()
            .filter_map(|one| node::find(&nodes, one)),
    );
    // A tainted worker is set aside for other pods.
    let mut others = pair.chain(nodes.iter().filter(|one| !one.repels_pods_of(own)));
    if !others.any(|other| other.name() != name && other.takes_pods()) {
        return Err(
            "every other node is cordoned or not ready, or is a worker with a taint: see `kubectl describe nodes`".into(),
        );
    }
    change(api, node, |object| object.cordon(api))?;
    outln!("{name} is cordoned");
    let with_claims = retried(|| list_claim_users(api, config.storage.as_ref()))?;
    let (mut left, mut printed) = (Vec::new(), Printed::default());
    wait::until(wait::deadline(within), PAUSE, || {
        let mut pods = retried(|| pod::list(api))?;
        pods.retain(|pod| {
            pod.node == name && !pod.finished && pod.controller != Controller::OfNode
        });
        pods.retain(|pod| pod.replaced_by().is_none() || !with_claims.contains(&pod.to_string()));
        left = pods
            .iter()
            .map(|pod| format!("{pod}: {}", evict(api, pod)))
            .collect();
        let leaving = pods.iter().filter_map(Pod::replaced_by).count();
        if leaving > 0 && printed.is_new(&format!("pods that have yet to leave {name}: {leaving}"))
        {
            outln!("{}", printed.last());
        }
        Ok::<_, ApiError>((leaving == 0).then_some(()))
    })?;
    Ok(left)
}

/// The full names of the pods with a claim on the storage.
pub fn list_claim_users(
    api: &dyn Api,
    storage: Option<&Storage>,
) -> Result<BTreeSet<String>, ApiError> {
    let Some(storage) = storage else {
        return Ok(BTreeSet::new());
    };
    let survey = Survey::read_beside(api, Vec::new())?;
    Ok(survey
        .list_on_storage(storage)
        .iter()
        .map(|pod| pod.name())
        .collect())
}

/// Evicts a pod if that is due, and says why it is still there.
fn evict(api: &dyn Api, pod: &Pod) -> String {
    if pod.controller == Controller::None {
        return "no controller would replace it".into();
    }
    match pod.terminating.is_none().then(|| pod::evict(api, pod)) {
        Some(Err(error)) if !error.is_outdated() => error.why,
        _ => "terminating".into(),
    }
}

/// Uncordons the node if [`drain`] has cordoned it. Returns whether it stays cordoned by somebody else.
pub fn uncordon(api: &dyn Api, node: &Node) -> Result<bool, String> {
    Ok(change(api, node, |object| object.uncordon(api))?)
}

/// Removes our taints and cordons from both Nodes, where no agent would, and corrects the voter's label where `is_voter`
/// knows the node's role. A failure is printed as a warning.
pub fn clean_both(site: &Site, is_voter: impl Fn(&Node) -> Option<bool>) {
    let both = |api: Box<dyn Api>| {
        site.config
            .nodes
            .iter()
            .try_for_each(|node| clean(&*api, node, is_voter(node)))
    };
    if let Err(why) = site.kube().and_then(both) {
        errln!(
            "warning: a node may still be tainted or cordoned: {why}; see two-node-ha-runbook(7), \"Pods do not move\""
        );
    }
}

fn clean(api: &dyn Api, node: &Node, is_voter: Option<bool>) -> Result<(), String> {
    change(api, node, |object| match unmark(&object.view()) {
        Some(_) => object.set_mark(api, None),
        None => Ok(()),
    })?;
    // A restored one is old, and the voter writes it anew.
    change(api, node, |object| object.remove_verdict(api))?;
    uncordon(api, node)?;
    Ok(is_voter.map_or(Ok(()), |is| {
        change(api, node, |object| object.set_voter(api, is))
    })?)
}

/// Reads a node and changes it, again after a conflict. A node that Kubernetes lacks needs no change.
fn change<T: Default>(
    api: &dyn Api,
    node: &Node,
    change: impl Fn(&NodeObject) -> Result<T, ApiError>,
) -> Result<T, ApiError> {
    retried(|| node::find(&node::list(api)?, node).map_or_else(|| Ok(T::default()), &change))
}

pub fn retried<T>(mut request: impl FnMut() -> Result<T, ApiError>) -> Result<T, ApiError> {
    let _waiting = waiting_for("Kubernetes' API");
    let answer = wait::until(wait::deadline(API_TIMEOUT), PAUSE, || match request() {
        Err(error) if matches!(error.status, None | Some(409 | 429 | 500..)) => Ok(None),
        answer => answer.map(Some),
    });
    answer?.map_or_else(request, Ok)
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_config::{Config, Host, parse};
    use two_node_ha_kube::scripted::{ScriptedApi, node, pod};

    use super::{Duration, clean, drain, uncordon};

    fn config() -> Config {
        parse(two_node_ha_sample::FENCED, "sample", Host::Node("alpha")).unwrap()
    }

    fn cluster<'a>() -> ScriptedApi<'a> {
        ScriptedApi {
            nodes: vec![node("alpha"), node("beta")],
            ..ScriptedApi::default()
        }
    }

    #[test]
    fn a_drain_evicts_only_what_is_replaced_and_names_what_is_left() {
        let pods = [
            ("web", "beta", "ReplicaSet"),
            ("budget", "beta", "ReplicaSet"),
            ("bare", "beta", ""),
            ("cni", "beta", "DaemonSet"),
            ("other", "alpha", "ReplicaSet"),
        ];
        let api = ScriptedApi {
            pods: pods.map(|(name, node, kind)| pod(name, node, kind)).into(),
            on_request: Some(&|request| request.contains("budget").then_some(429)),
            ..cluster()
        };
        let left = drain(&api, &config().nodes[1], &config(), Duration::ZERO).unwrap();
        assert_eq!(
            left,
            [
                "shop/web: terminating",
                "shop/budget: refused",
                "shop/bare: no controller would replace it"
            ]
        );
        assert_eq!(
            api.requests(),
            [
                "PATCH /api/v1/nodes/beta",
                "POST /api/v1/namespaces/shop/pods/web/eviction"
            ]
        );
    }

    #[test]
    fn a_pod_with_a_claim_on_the_storage_is_left_to_the_move() {
        let (mut api, mut with_storage) = (cluster(), config());
        with_storage.storage = two_node_ha_planner::world::storage();
        api.add_with_volume(
            pod("db", "beta", "StatefulSet"),
            json!({"hostPath": {"path": "/mnt/drbd1/claims/db/data"}}),
        );
        assert_eq!(
            drain(&api, &config().nodes[1], &with_storage, Duration::ZERO),
            Ok(Vec::new())
        );
        assert_eq!(api.requests(), ["PATCH /api/v1/nodes/beta"]);
    }

    #[test]
    fn a_tainted_worker_is_no_place_for_the_pods_and_a_tainted_peer_is() {
        for (name, effect, drains) in [
            ("edge", "NoSchedule", false),
            ("edge", "PreferNoSchedule", true),
            ("beta", "NoSchedule", true),
        ] {
            let mut api = cluster();
            api.nodes[1] = node(name);
            api.nodes[1]["spec"] = json!({"taints": [{"key": "gpu", "effect": effect}]});
            let drained = drain(&api, &config().nodes[0], &config(), Duration::ZERO);
            assert_eq!(drained.is_ok(), drains, "{name} {effect}");
        }
    }

    #[test]
    fn a_label_from_a_backup_goes_to_the_node_that_is_the_voter_now() {
        let (mut api, label) = (cluster(), "node-role.kubernetes.io/voter");
        api.nodes[0]["metadata"]["labels"] = json!({label: ""});
        for (node, is_voter) in config().nodes.iter().zip([false, true]) {
            clean(&api, node, Some(is_voter)).unwrap();
            assert_eq!(
                api.changes.take()[0].1["metadata"]["labels"],
                json!({label: is_voter.then_some("")})
            );
        }
    }

    #[test]
    fn the_last_usable_node_is_not_drained_and_a_foreign_cordon_stays() {
        let [alpha, beta] = &config().nodes;
        let mut api = cluster();
        let taint = json!({"key": "node.kubernetes.io/out-of-service", "value": "nodeshutdown", "effect": "NoExecute"});
        api.nodes[0]["spec"] = json!({"unschedulable": true, "taints": [taint]});
        assert!(drain(&api, beta, &config(), Duration::ZERO).is_err());
        assert_eq!(
            drain(&api, alpha, &config(), Duration::ZERO),
            Ok(Vec::new())
        );
        assert_eq!(uncordon(&api, alpha), Ok(true));
        clean(&api, alpha, None).unwrap();
        assert_eq!(api.requests(), [""; 0]);

        api.nodes[0]["metadata"]["annotations"] =
            json!({"two-node-ha/cordoned": "", "two-node-ha/out-of-service": ""});
        clean(&api, alpha, None).unwrap();
        let specs: Vec<_> = api
            .changes
            .take()
            .into_iter()
            .map(|(_, patch)| patch["spec"].clone())
            .collect();
        assert_eq!(
            specs,
            [json!({"taints": []}), json!({"unschedulable": null})]
        );
    }
}
