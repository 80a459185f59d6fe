//! Shutdowns in which something is broken, or a pod has nothing that would create it again.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::orderly_end::wait_for_end;
use super::{COMMAND, Scenario, Stage, pods_move, switch_on, whole_again};
use crate::application::api::{Api, PODS, is_ready, until};
use crate::application::{self, IMAGE, shop};
use crate::progress;
use anyhow::{Result, ensure};
use serde_json::json;
use std::time::Instant;

pub const BROKEN: Scenario = Scenario {
    name: "broken-shutdown",
    proves: "a node whose agent and API hang, or whose peer's agent hangs, powers off before any unit's time is over",
    run: |stage| {
        [true, false]
            .into_iter()
            .try_for_each(|is_voter| end_beside_frozen(stage, is_voter))
    },
};

pub const BARE_PODS: Scenario = Scenario {
    name: "storage-bare-pod",
    proves: "pods without a controller outlast `poweroff`; one with a claim is named by status, and runs once the voter is back",
    run: keep_bare_pods,
};

/// Either node is shut down while the voter's agent is frozen. If the voter is, its API server is frozen, too.
fn end_beside_frozen(stage: &mut Stage, is_voter: bool) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (node, api) = match is_voter {
        true => (voter, lab.datastore().unit_of("kube-apiserver")),
        false => (voter.peer(), String::new()),
    };
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let signal = |name| {
        lab.sh(
            voter,
            &format!("systemctl kill --signal={name} two-node-ha-k8s {api}"),
            COMMAND,
        )
    };
    signal("STOP")?;
    let began = Instant::now();
    lab.sh(node, "systemctl poweroff", COMMAND)?;
    wait_for_end(lab, node, "poweroff")?;
    let what = format!(
        "`poweroff` of {node}, off after {}, with a frozen agent on {voter}",
        progress::seconds(began.elapsed())
    );
    if !is_voter {
        signal("CONT")?;
    }
    clients.wait_for(node.peer())?;
    switch_on(lab, node)?;
    let said = lab.sh(
        node,
        "journalctl -q -b -1 -o cat -u 'two-node-ha-*' -u pacemaker",
        COMMAND,
    )?;
    ensure!(
        said.contains("Stopped two-node-ha-halt")
            && !said.contains("Failed with result 'timeout'")
            && !said.contains("their pods have not ended"),
        "{said}"
    );
    whole_again(lab, node.peer(), &before, 0)?;
    application::settle(lab)?;
    clients.finish(stage, &what)
}

fn keep_bare_pods(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let api = Api::of(lab, voter.peer())?;
    api.send("POST", shop::CLAIMS, &shop::claim("bare", "16Mi"))?;
    shop::wait_for_size(api, "bare", "16Mi")?;
    let pods = [
        ("bare", json!({"name": "data", "emptyDir": {}})),
        (
            "bare-claim",
            json!({"name": "data", "persistentVolumeClaim": {"claimName": "bare"}}),
        ),
    ];
    for (name, volume) in &pods {
        let container = json!({
            "name": "it", "image": IMAGE, "command": ["pause"], "volumeMounts": [{"name": "data", "mountPath": "/data"}],
        });
        let pod = json!({"metadata": {"name": name}, "spec": {
            "nodeName": voter.name(), "hostNetwork": true, "dnsPolicy": "Default", "automountServiceAccountToken": false,
            "volumes": [volume], "containers": [container],
        }});
        api.send("POST", PODS, &pod)?;
    }
    let wait_for_pod = |name: &str, restarts| {
        until(&format!("the pod {name}"), || {
            let pod = api.get(&format!("{PODS}/{name}"))?;
            let count = pod["status"]["containerStatuses"][0]["restartCount"].as_u64();
            ensure!(
                is_ready(&pod) && count >= Some(restarts),
                "{}",
                pod["status"]
            );
            Ok(())
        })
    };
    pods.iter()
        .try_for_each(|(name, _)| wait_for_pod(name, 0))?;

    lab.sh(voter, "systemctl poweroff", COMMAND)?;
    wait_for_end(lab, voter, "poweroff")?;
    for words in [
        "is marked out of service",
        "wait for the storage: default/bare-claim",
    ] {
        pods_move::status_says(lab, voter.peer(), words)?;
    }
    switch_on(lab, voter)?;
    wait_for_pod("bare", 1)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    lab.run(voter, &["two-node-ha", "move", voter.name()], super::SETTLE)?;
    wait_for_pod("bare-claim", 1)?;
    pods.iter()
        .try_for_each(|(name, _)| api.delete(&format!("{PODS}/{name}")))?;
    api.delete(&format!("{}/bare", shop::CLAIMS))
}
