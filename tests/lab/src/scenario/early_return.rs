//! A node boots again while its peer is still taking over from it.

use super::cannot_take_over::wait_for_status;
use super::clients::Clients;
use super::{COMMAND, SETTLE, Scenario, Stage, whole_again};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{application, journal, up};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const RESET: Scenario = Scenario {
    name: "storage-reset",
    proves: "a voter that is reset and boots at once stays out of the cluster until its pods have moved, and its `status` says so",
    run: reset,
};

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
