//! Puts the pods and the leaders on the node where a fault is to find them.

use super::api::{Api, PODS, each, until};
use super::shop::CLAIMS;
use super::{APPS, install, serving_on};
use crate::client::Lab;
use crate::cluster::Node;
use crate::journal::epoch;
use crate::progress;
use crate::scenario::SETTLE;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use serde_json::{Value, json};
use std::time::SystemTime;

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const LEADERS: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];

/// Installs the application so that its pods get the voter, and does not wait for their start.
pub fn install_on_voter(lab: &Lab, voter: Node) -> Result<()> {
    let api = Api::of(lab, voter)?;
    progress::step(&format!("installing the application on {voter}"), || {
        api.change_node(voter.peer(), |_| json!({"unschedulable": true}))?;
        install(lab, voter)?;
        until("the pods to get a node", || {
            let pods = api.pods()?;
            let has_node =
                |app: &&str| pods.iter().any(|pod| pod.app == *app && pod.node.is_some());
            ensure!(APPS.iter().all(has_node), "{pods:?}");
            Ok(())
        })?;
        api.change_node(voter.peer(), |_| json!({"unschedulable": null}))
    })
}

/// Changes the claim until its pod has a node. Otherwise a claim that was not bound at once waits for its controller's next
/// round. And kube-scheduler 1.34 can miss that a claim was bound, and then tries its pod again only after five minutes.
/// So whatever makes a pod together with its claim calls this.
pub fn wait_for_scheduling(api: Api, claim: &str) -> Result<()> {
    let uses_claim = |pod: &&Value| {
        each(&pod["spec"]["volumes"])
            .any(|volume| volume["persistentVolumeClaim"]["claimName"] == claim)
    };
    until(&format!("the pod of claim {claim} to get a node"), || {
        let has_node = each(&api.get(PODS)?["items"])
            .filter(uses_claim)
            .any(|pod| pod["spec"]["nodeName"].is_string());
        if !has_node {
            let now = epoch(SystemTime::now()).to_string();
            let change = json!({"metadata": {"annotations": {"lab/touched": now}}});
            api.send("PATCH", &format!("{CLAIMS}/{claim}"), &change)?;
        }
        ensure!(has_node, "it has none");
        Ok(())
    })
}

/// Has the application's pods run on this node.
pub fn gather(lab: &Lab, node: Node) -> Result<()> {
    let api = Api::of(lab, node)?;
    progress::step(&format!("putting the pods on {node}"), || {
        api.change_node(node.peer(), |_| json!({"unschedulable": true}))?;
        for pod in until("the pods", || api.pods())? {
            if APPS.contains(&&*pod.app) && pod.node != Some(node) {
                api.delete(&format!("{PODS}/{}", pod.name))?;
            }
        }
        until("the pods to be ready", || serving_on(lab, api, &[node]))?;
        api.change_node(node.peer(), |_| json!({"unschedulable": null}))
    })
}

/// Has this node's controller manager and scheduler lead. Their rivals run again afterwards.
pub fn lead(lab: &Lab, node: Node) -> Result<()> {
    let api = Api::of(lab, node)?;
    progress::step(&format!("putting the leaders on {node}"), || {
        for leader in LEADERS {
            let lease = format!("{LEASES}/{leader}");
            until(&format!("the {leader} of {node} to lead"), || {
                let seen = api.get(&lease)?;
                let holder = seen["spec"]["holderIdentity"].as_str().unwrap_or_default();
                if holder.starts_with(node.peer().name()) {
                    // The candidate that runs takes the lease while its rival starts.
                    let unit = lab.datastore().unit_of(leader);
                    lab.run(node.peer(), &["systemctl", "restart", &unit], SETTLE)?;
                    let resigned =
                        json!({"spec": {"holderIdentity": "", "leaseDurationSeconds": 1}});
                    api.send("PATCH", &lease, &resigned)?;
                }
                ensure!(holder.starts_with(node.name()), "{holder:?} leads");
                Ok(())
            })?;
        }
        Ok(())
    })
}

/// Writes the scheduler's lease as a process on this node would have left it, had it ended just now.
pub fn give_lease_to_the_dead(lab: &Lab, node: Node) -> Result<()> {
    let dead =
        json!({"spec": {"holderIdentity": format!("{node}_ended"), "leaseDurationSeconds": 130}});
    Api::of(lab, node)?
        .send("PATCH", &format!("{LEASES}/kube-scheduler"), &dead)
        .map(drop)
}

/// Waits until both nodes' candidates have begun to compete for their leases, as in a cluster that has run for a while.
pub fn candidates_are_up(lab: &Lab) -> Result<()> {
    let script = LEADERS.map(|leader| {
        format!(
            "journalctl -q _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID {}) |
                grep -q 'attempting to acquire leader lease kube-system/{leader}'",
            lab.datastore().unit_of(leader)
        )
    });
    let script = script.join("\n");
    crate::both(|node| until("the candidates", || lab.sh(node, &script, SETTLE))).map(drop)
}

/// Fails unless somebody renews the lease of each leader within the limit.
pub fn leaders_renew(lab: &Lab, node: Node, limit: std::time::Duration) -> Result<()> {
    let api = Api::of(lab, node)?;
    for leader in LEADERS {
        let spec = || {
            until("the lease", || {
                Ok(api.get(&format!("{LEASES}/{leader}"))?["spec"].clone())
            })
        };
        let first = spec()?;
        wait::quietly(
            &format!("the lease of the {leader} to be renewed"),
            limit,
            || {
                Ok(match spec()?["renewTime"] == first["renewTime"] {
                    true => Seen::NotYet(first.to_string()),
                    false => Seen::Ready(()),
                })
            },
        )?;
    }
    Ok(())
}
