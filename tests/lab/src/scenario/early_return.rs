//! A node boots again while its peer is still taking over from it.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::application::api::{Api, PODS, until};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{application, journal, up};
use anyhow::{Result, ensure};
use serde_json::json;
use std::time::{Duration, SystemTime};

pub const RESET: Scenario = Scenario {
    name: "storage-reset",
    proves: "a voter that is reset and boots at once stays out of the cluster until its pods have moved, and its `status` says so",
    run: reset,
};

pub const SPARE: Scenario = Scenario {
    name: "storage-no-wait",
    proves: "a spare that is reset joins and resyncs without waiting for a pod that has a wrong image",
    run: reset_spare,
};

/// So long after the loss of its peer, a survivor calls any takeover ended.
const LONGEST_TAKEOVER: Duration = Duration::from_secs(180);

fn reset(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    application::gather(lab, voter)?;
    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let began = lab.cut(voter)?;
    lab.boot(voter, &[])?;
    up::hands(lab, voter)?;
    let waits =
        "until journalctl -b -u two-node-ha-return | grep -q 'this node waits'; do sleep 1; done
        two-node-ha status 2>&1 || true";
    let status = lab.sh(voter, waits, SETTLE)?;
    let words = status.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(
        words.contains("as soon as no takeover is under way"),
        "{status}"
    );
    eprint!("{status}");
    clients.wait_for(voter.peer())?;
    // Only a fence device is counted.
    whole_again(lab, voter.peer(), &before, usize::from(!lab.snap().witness))?;
    application::settle(lab)?;
    counted_as_off(lab, voter, began)?;
    clients.finish(stage, "a reset of the voter")
}

fn reset_spare(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (spare, api) = (voter.peer(), Api::of(lab, voter)?);
    let pod = json!({"metadata": {"name": "stuck"}, "spec": {
        "nodeName": voter.name(), "hostNetwork": true, "automountServiceAccountToken": false,
        "containers": [{"name": "stuck", "image": "localhost/none:1", "imagePullPolicy": "Never"}],
    }});
    api.send("POST", PODS, &pod)?;
    let path = format!("{PODS}/stuck");
    until("the pod to lack its image", || {
        let status = api.get(&path)?["status"].to_string();
        ensure!(status.contains("ErrImageNeverPull"), "{status}");
        Ok(())
    })?;

    let (before, clients) = (lab.status()?, Clients::start(stage)?);
    let began = lab.cut(spare)?;
    lab.boot(spare, &[])?;
    up::hands(lab, spare)?;
    let joins = "until journalctl -b -u two-node-ha-return | grep 'joins the cluster now'; do sleep 1; done";
    let (said, away) = (lab.sh(spare, joins, SETTLE)?, began.elapsed()?);
    eprintln!(
        "measured: {spare} joined {} s after its reset",
        away.as_secs()
    );
    ensure!(
        said.contains("no takeover is under way") && away < LONGEST_TAKEOVER,
        "{spare} was kept away until a time limit: {said}"
    );
    clients.wait_for(voter)?;
    whole_again(lab, voter, &before, usize::from(!lab.snap().witness))?;
    api.delete(&path)?;
    application::settle(lab)?;
    clients.finish(stage, "a reset of the spare")
}

/// Fails unless the peer has moved the pods of this node, which has booted since `began`, as it does for a node that stays off.
pub fn counted_as_off(lab: &Lab, node: Node, began: SystemTime) -> Result<()> {
    eprint!(
        "{}",
        lab.sh(node, "journalctl -b -u two-node-ha-return", COMMAND)?
    );
    let records = journal::journal(lab, node.peer(), began)?;
    let said = format!("marked {node} out of service");
    ensure!(
        records.iter().any(|record| record.message.contains(&said)),
        "{node} has come back before its pods were moved"
    );
    Ok(())
}
