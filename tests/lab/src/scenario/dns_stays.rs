//! k8sd restarts CoreDNS while all its pods are on one of two ready nodes. A fenced node must not count as one.

use super::pods_move::have_moved;
use super::{SETTLE, Scenario, Stage, switch_on};
use crate::agent;
use crate::application::api::{Api, each, is_ready, until};
use crate::application::{self, IMAGE};
use crate::cluster::{NODES, Node};
use anyhow::{Result, ensure};
use serde_json::{Value, json};

pub const SCENARIO: Scenario = Scenario {
    name: "dns-stays",
    proves: "k8sd does not restart CoreDNS after its pods have moved to the survivor, but only once the other node is back",
    run,
};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/kube-system/deployments";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let (api, coredns) = (Api::of(lab, voter)?, format!("{DEPLOYMENTS}/coredns"));
    let generation = || {
        until("CoreDNS", || {
            Ok(api.get(&coredns)?["metadata"]["generation"].clone())
        })
    };
    // k8sd looks when a Node changes, as it does when the application's volume moves.
    application::gather(lab, voter.peer())?;
    api.send("POST", DEPLOYMENTS, &deployment())?;
    wait_for_pods(api, NODES)?;
    let before = generation()?;

    lab.cut(voter.peer())?;
    have_moved(lab, voter)?;
    wait_for_pods(api, [voter; 2])?;
    ensure!(
        generation()? == before,
        "k8sd has restarted CoreDNS on the survivor"
    );

    switch_on(lab, voter.peer())?;
    until("k8sd to spread CoreDNS", || {
        ensure!(generation()? != before, "it has not");
        Ok(())
    })?;
    api.delete(&coredns)
}

fn wait_for_pods(api: Api, nodes: [Node; 2]) -> Result<()> {
    until("the pods of CoreDNS", || {
        let pods = api.get("/api/v1/namespaces/kube-system/pods")?;
        let ready = each(&pods["items"]).filter(|pod| is_ready(pod));
        let mut on: Vec<_> = ready
            .filter_map(|pod| pod["spec"]["nodeName"].as_str())
            .collect();
        on.sort_unstable();
        ensure!(on == nodes.map(Node::name), "they are ready on {on:?}");
        Ok(())
    })
}

/// Two idle pods with CoreDNS' label, spread over the nodes that take pods.
fn deployment() -> Value {
    let labels = json!({"k8s-app": "coredns"});
    json!({"metadata": {"name": "coredns"}, "spec": {
        "replicas": 2,
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {
            "hostNetwork": true,
            "containers": [{"name": "coredns", "image": IMAGE, "imagePullPolicy": "Never"}],
            "topologySpreadConstraints": [{
                "topologyKey": "kubernetes.io/hostname", "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule",
                "nodeTaintsPolicy": "Honor", "labelSelector": {"matchLabels": labels},
            }],
        }},
    }})
}
