//! Blocks of the spare's copy differ from the voter's without DRBD's knowledge.

use super::{COMMAND, Length, SETTLE, Scenario, Stage};
use crate::client::Lab;
use crate::cluster::Node;
use crate::{agent, copies};
use anyhow::{Result, ensure};
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "copies-differ",
    proves: "blocks that differ in silence are found by a comparison, keep the role from their node, and are mended by one command",
    run,
};

/// The exit code of `two-node-ha verify` when the copies differ.
const DIFFERENT: i32 = 3;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let before = lab.status()?;
    super::copies_are_the_same(lab)?;
    // Simulates a lost write below DRBD: 32 KiB in the middle of the volume.
    lab.sh(
        spare,
        "dd if=/dev/urandom of=/opt/drbd0-backstore bs=4096 seek=8192 count=8 conv=notrunc,fsync",
        COMMAND,
    )?;
    // The lab's own comparison, on which the other scenarios rely, finds them too.
    let own = format!("{:?}", copies::compare(lab, Duration::from_secs(10)));
    ensure!(
        own.contains("8192, 8193, 8194, 8195, 8196, 8197, 8198, 8199"),
        "the lab's comparison said {own}"
    );
    let found = lab.try_run(voter, &["two-node-ha", "verify"], SETTLE)?;
    ensure!(
        found.code == DIFFERENT && found.out.contains("32 KiB"),
        "32 KiB differ, and the comparison said {}: {}{}",
        found.code,
        found.out,
        found.err
    );
    // Each node has learned of the difference independently.
    for node in [voter, spare] {
        warned(lab, node, spare)?;
    }
    let moved = lab.try_run(voter, &["two-node-ha", "move", spare.name()], COMMAND)?;
    ensure!(
        moved.code != 0 && moved.err.contains("may lack"),
        "{spare} was to take over with a copy that differs: {}{}",
        moved.out,
        moved.err
    );
    lab.run(voter, &["two-node-ha", "verify", "--mend"], SETTLE)?;
    super::whole_again(lab, voter, &before, 0)?;
    if stage.length == Length::Whole {
        by_the_timer(lab, voter)?;
    }
    super::copies_are_verified(lab)?;
    stage.check_writes()
}

/// The monthly comparison runs only on the node with the volume. Both nodes record the result.
fn by_the_timer(lab: &Lab, voter: Node) -> Result<()> {
    let last = |node| anyhow::Ok(agent::status(lab, node)?.trust.verified.clone());
    for node in [voter.peer(), voter] {
        let before = last(node)?;
        lab.sh(
            node,
            "systemctl is-active two-node-ha-verify.timer
            systemctl start two-node-ha-verify.service",
            SETTLE,
        )?;
        let now = last(node)?;
        ensure!(
            (now != before) == (node == voter),
            "on {node} the comparison of before was {before:?}, and is {now:?}"
        );
        let found = now.and_then(|verified| verified.out_of_sync_kib);
        ensure!(
            node != voter || found == Some(0),
            "{found:?} KiB differ after they were mended"
        );
    }
    super::undoubted(lab, voter.peer())
}

fn warned(lab: &Lab, node: Node, of: Node) -> Result<()> {
    let status = agent::wait_for(lab, node, "the doubt", SETTLE, |status| {
        status.trust.doubt.is_some()
    })?;
    let warning = format!("{of} does not take over with it");
    let own = "this node does not take over with it";
    ensure!(
        status
            .warnings
            .iter()
            .any(|said| said.contains(&warning) || (node == of && said.contains(own))),
        "{node} does not warn of it: {:?}",
        status.warnings
    );
    Ok(())
}
