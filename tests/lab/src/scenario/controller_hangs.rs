//! A node's pacemaker-controld hangs, which is the program that resets a node without a quorum.

use super::cannot_take_over::wait_for_status;
use super::witness_decides::start_writer;
use super::{COMMAND, SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::Node;
use crate::progress::seconds;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::{Instant, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "controller-hangs",
    proves: "a spare whose pacemaker-controld hangs is reset, and does not take over from a voter that has written on without it",
    run,
};

pub const CUT_OFF: Scenario = Scenario {
    name: "hung-and-cut-off",
    proves: "a voter that is cut off while its pacemaker-controld hangs is reset before the spare counts it as fenced",
    run: cut_off,
};

fn cut_off(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (spare, before, writer) = (voter.peer(), lab.status()?, start_writer(stage)?);
    lab.sh(voter, "kill -STOP $(pgrep pacemaker-contr)", COMMAND)?;
    let began = Instant::now();
    lab.partition(Some(voter))?;
    lab.wait_off(voter, SETTLE)?;
    eprintln!("measured: reset after {}", seconds(began.elapsed()));
    let role = lab.sh(spare, "drbdadm role r0", COMMAND)?;
    ensure!(role.starts_with("Secondary"), "{spare} was {role} by then");
    writer.wait_after(SystemTime::now(), SETTLE)?;
    lab.heal()?;
    switch_on(lab, voter)?;
    whole_again(lab, spare, &before, 0)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = super::copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let (spare, before, writer) = (voter.peer(), lab.status()?, start_writer(stage)?);
    // The agent would stop the quorum device, and hide whether Pacemaker alone keeps the node from taking over.
    let stall = "kill -STOP $(systemctl show -P MainPID two-node-ha-k8s) $(pgrep pacemaker-contr)";
    lab.sh(spare, stall, COMMAND)?;
    lab.partition(None)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    // That write may have been replicated before the partition. The next one was not.
    writer.wait_after(SystemTime::now(), SETTLE)?;
    lab.cut(voter)?;
    let acks = writer.stop();
    wait_for_reset(lab, spare)?;

    switch_on(lab, spare)?;
    super::witness_stale::wait_without_quorum(lab, spare)?;
    lab.heal()?;
    switch_on(lab, voter)?;
    // Either node may get the role once the copies are equal.
    let voter = crate::agent::voter(lab, SETTLE)?;
    whole_again(lab, voter, &before, 0)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    stage.acks.extend(acks);
    stage.check_writes()
}

/// Fails if DRBD is primary on the node before that.
fn wait_for_reset(lab: &Lab, node: Node) -> Result<()> {
    wait::until(&format!("{node} to be reset"), SETTLE, || {
        if !lab.status()?.node(node).on {
            return Ok(Seen::Ready(()));
        }
        // The answer may be lost with the node.
        let role = lab.sh(node, "drbdadm role r0", COMMAND).unwrap_or_default();
        ensure!(
            !role.starts_with("Primary"),
            "{node} was promoted on its older copy"
        );
        Ok(Seen::NotYet(format!("it runs, as {}", role.trim())))
    })
}
