//! The application of a lab with workloads: a Deployment, a StatefulSet, and one with an attached volume.

pub mod api;
mod clerk;
pub mod images;
mod mariadb;
pub mod network;
mod placement;
pub mod pod_log;
mod postgres;
pub mod shop;
mod store;
mod tenant;
mod visitor;

pub use clerk::Clerk;
pub use placement::{gather, give_lease_to_the_dead, leaders_renew, wait_for_scheduling};
pub use store::Store;
pub use tenant::Tenant;
pub use visitor::{PORT, Visitor};

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::scenario::SETTLE;
use crate::wait::{self, Seen};
use crate::{agent, progress};
use anyhow::{Result, ensure};
use api::{Api, each, is_ready, until};
use serde_json::{Value, json};
use std::net::Ipv4Addr;
use std::time::{Duration, Instant, SystemTime};

/// The address that follows the voter. The API servers' certificates name it.
pub const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);

/// The label `app` of the Deployment, the StatefulSet, and the one with a volume. Each has one pod.
pub const APPS: [&str; 3] = ["web", "db", "store"];

/// The image that both nodes have from the start.
pub const IMAGE: &str = "localhost/lab:1";

pub const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";
/// The key of a taint that the administrator has put on both nodes.
const THEIR_TAINT: &str = "lab/theirs";

/// Installs the application, unless it is there, and waits until it serves. Does nothing in a lab without workloads.
pub fn settle(lab: &Lab) -> Result<()> {
    settle_without_storage(lab)?;
    if lab.snap().storage {
        shop::settle(lab)?;
    }
    settle_network(lab)
}

pub fn settle_without_storage(lab: &Lab) -> Result<()> {
    if !lab.snap().workloads {
        return Ok(());
    }
    let voter = agent::voter(lab, SETTLE)?;
    let api = Api::of(lab, voter)?;
    progress::step("waiting for the application", || {
        if until("the API", || api.pods())?.is_empty() {
            install(lab, voter)?;
        }
        until("the application to be whole", || is_whole(lab, voter))
    })?;
    ran_once(lab)
}

/// As [`settle`] on a new pair, with the pods on the voter. PostgreSQL starts while the others do.
pub fn settle_on_voter(lab: &Lab) -> Result<()> {
    if lab.snap().workloads {
        placement::install_on_voter(lab, agent::voter(lab, SETTLE)?)?;
    }
    if lab.snap().storage {
        shop::settle(lab)?;
    }
    settle_without_storage(lab)?;
    settle_network(lab)
}

fn settle_network(lab: &Lab) -> Result<()> {
    match lab.snap().network {
        true => network::settle(lab, agent::voter(lab, SETTLE)?),
        false => Ok(()),
    }
}

/// Applies the manifest, gives both nodes the administrator's taint, and waits until the pod with a volume has a node.
fn install(lab: &Lab, voter: Node) -> Result<()> {
    let manifest = "/run/application.yaml";
    lab.write(voter, manifest, include_bytes!("manifest.yaml"))?;
    let apply = format!(
        "/snap/bin/{} kubectl apply --validate=false -f {manifest}",
        lab.datastore().snap()
    );
    until("the application", || lab.sh(voter, &apply, SETTLE))?;
    let api = Api::of(lab, voter)?;
    for node in NODES {
        taint_as_administrator(api, node)?;
    }
    wait_for_scheduling(api, "data")
}

/// Gives the node a taint that has to survive all that two-node-ha does.
pub fn taint_as_administrator(api: Api, node: Node) -> Result<()> {
    let taint = json!({"key": THEIR_TAINT, "effect": "PreferNoSchedule"});
    set_taint(api, node, THEIR_TAINT, Some(&taint))
}

/// Puts the leaders on this node, and waits for their rivals.
pub fn lead(lab: &Lab, node: Node) -> Result<()> {
    placement::candidates_are_up(lab)?;
    placement::lead(lab, node)?;
    placement::candidates_are_up(lab)
}

/// Puts pods and leaders on these nodes.
pub fn arrange(lab: &Lab, pods: Node, leaders: Node) -> Result<()> {
    placement::candidates_are_up(lab)?;
    placement::lead(lab, leaders)?;
    gather(lab, pods)?;
    placement::candidates_are_up(lab)
}

/// Replaces the node's taint of this key, and keeps the others.
pub fn set_taint(api: Api, node: Node, key: &str, taint: Option<&Value>) -> Result<()> {
    api.change_node(node, |spec| {
        let others = each(&spec["taints"]).filter(|taint| taint["key"] != key);
        json!({"taints": others.chain(taint).collect::<Vec<_>>()})
    })
}

/// Fails unless the application serves, both nodes are as before any fault, and only the voter has the address.
pub fn is_whole(lab: &Lab, voter: Node) -> Result<()> {
    let api = Api::of(lab, voter)?;
    serving_on(lab, api, &NODES)?;
    let pods = api.pods()?;
    for node in NODES {
        let object = api.node(node)?;
        ensure!(is_ready(&object), "the Node {node} is not ready");
        is_untouched(&object)?;
        let stays = |pod: &api::Pod| pod.app == "network" && pod.node == Some(node) && pod.ready;
        ensure!(pods.iter().any(stays), "{node} has no network: {pods:?}");
    }
    for node in NODES {
        let has = has_address(lab, node, ADDRESS)?;
        ensure!(
            has == (node == voter),
            "{ADDRESS} on {node}: {has}, and {voter} is the voter"
        );
    }
    Ok(())
}

pub fn has_address(lab: &Lab, node: Node, address: Ipv4Addr) -> Result<bool> {
    let argv = ["ip", "-o", "address", "show", "to", &address.to_string()];
    Ok(!lab.run(node, &argv, SETTLE)?.is_empty())
}

/// Fails if a Node has anything of two-node-ha's, or has lost the administrator's taint.
pub fn is_untouched(node: &Value) -> Result<()> {
    let (spec, annotations) = (&node["spec"], &node["metadata"]["annotations"]);
    let has = |key| each(&spec["taints"]).any(|taint| taint["key"] == key);
    ensure!(
        has(THEIR_TAINT)
            && !has(OUT_OF_SERVICE)
            && !has("two-node-ha/fenced")
            && spec["unschedulable"] != true
            && !annotations.to_string().contains("two-node-ha"),
        "the Node {} has {spec} and {annotations}",
        node["metadata"]["name"]
    );
    Ok(())
}

/// Fails unless each of [`APPS`] has a pod on one of these nodes that is ready, and runs by its container's log.
pub fn serving_on(lab: &Lab, api: Api, nodes: &[Node]) -> Result<()> {
    let (pods, runs) = (api.pods()?, pod_log::runs(lab)?);
    for app in APPS {
        let runs = runs
            .iter()
            .filter(|run| run.goes_on() && nodes.contains(&run.node));
        let uids: Vec<_> = runs.map(|run| &run.uid).collect();
        let serves = |pod: &api::Pod| pod.app == app && pod.ready && uids.contains(&&pod.uid);
        ensure!(pods.iter().any(serves), "{app} does not serve: {pods:?}");
    }
    Ok(())
}

/// When each of [`APPS`] has a ready pod on the node, if that is within the limit. The API is asked only for a pod that
/// the kubelet has started, which leaves the node's processor to the takeover.
pub fn ready_on(lab: &Lab, node: Node, limit: Duration) -> Result<[Option<SystemTime>; 3]> {
    let (api, began) = (Api::of(lab, node)?, Instant::now());
    let mut ready = [None; 3];
    wait::until(&format!("the pods on {node}"), Duration::MAX, || {
        let runs = pod_log::runs(lab)?;
        let runs: Vec<_> = runs
            .iter()
            .filter(|run| run.node == node && run.goes_on())
            .collect();
        for (app, at) in APPS.iter().zip(&mut ready) {
            if at.is_none() && runs.iter().any(|run| run.name.starts_with(app)) {
                let serves =
                    |pod: &api::Pod| pod.app == *app && pod.node == Some(node) && pod.ready;
                *at = api
                    .pods()
                    .is_ok_and(|pods| pods.iter().any(serves))
                    .then(SystemTime::now);
            }
        }
        Ok(match ready.contains(&None) && began.elapsed() < limit {
            true => Seen::NotYet(String::new()),
            false => Seen::Ready(ready),
        })
    })
}

/// Fails if two pods of one name have ever run at once (I13).
pub fn ran_once(lab: &Lab) -> Result<()> {
    let twice = pod_log::twice(&pod_log::runs(lab)?);
    ensure!(twice.is_empty(), "{}", twice.join("; "));
    Ok(())
}
