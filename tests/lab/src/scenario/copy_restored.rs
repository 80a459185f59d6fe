//! A copy is put back: by one command, and by the manual's steps and the ones that `copies restore` prints.

use super::{COMMAND, SETTLE, Scenario, Stage, switch_on};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::drbd;
use crate::form;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "copy-restored",
    proves: "a copy that was current, and one from before a resync, are put back, by what restore prints and by one command, and both nodes follow it",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    // An operator's copy before a risky change: nothing writes, and the data is current because this node stops last.
    write(stage, "kept")?;
    let voter = agent::voter(&stage.lab, SETTLE)?;
    stop(&stage.lab)?;
    let made = stage
        .lab
        .run(voter, &["two-node-ha", "copies", "make"], SETTLE)?;
    let current = made.split(' ').next().unwrap_or_default().to_owned();
    start(&stage.lab)?;
    given_up(stage, "after")?;
    put_back(&stage.lab, voter, &current)?;
    stage.check_writes()?;

    // A resync's copy: the node was away, and its data is outdated.
    write(stage, "away")?;
    let spare = agent::voter(&stage.lab, SETTLE)?.peer();
    stage.lab.cut(spare)?;
    given_up(stage, "alone")?;
    switch_on(&stage.lab, spare)?;
    agent::spare(&stage.lab, spare, SETTLE)?;
    let outdated = newest_before_resync(&stage.lab, spare)?;
    form::log_in(&stage.lab, spare)?;
    let one = [
        "two-node-ha",
        "copies",
        "restore",
        "--both",
        "--yes",
        &outdated,
    ];
    let said = stage.lab.run(spare, &one, SETTLE * 2)?;
    form::log_out(&stage.lab)?;
    eprint!("{said}");
    stage.check_writes()
}

/// Writes that the copy has.
fn write(stage: &mut Stage, name: &str) -> Result<()> {
    let writer = Writer::start(stage.lab.status()?.supervisor, name);
    writer.wait_count(30, Duration::from_secs(120))?;
    stage.acks.extend(writer.stop());
    Ok(())
}

/// Writes that the copy lacks, and that the restore discards.
fn given_up(stage: &Stage, name: &str) -> Result<()> {
    let writer = Writer::start(stage.lab.status()?.supervisor, name);
    writer.wait_count(30, SETTLE)?;
    drop(writer.stop());
    Ok(())
}

fn stop(lab: &Lab) -> Result<()> {
    let voter = agent::voter(lab, SETTLE)?;
    for node in [voter.peer(), voter] {
        lab.sh(node, "systemctl stop pacemaker; drbdadm down r0", SETTLE)?;
    }
    Ok(())
}

fn start(lab: &Lab) -> Result<()> {
    crate::both(|node| {
        lab.run(node, &["systemctl", "start", "pacemaker"], SETTLE)
            .map(drop)
    })?;
    let voter = agent::voter(lab, SETTLE)?;
    agent::spare(lab, voter.peer(), SETTLE).map(drop)
}

fn newest_before_resync(lab: &Lab, node: Node) -> Result<String> {
    let list = lab.run(node, &["two-node-ha", "copies", "list", "--json"], COMMAND)?;
    let list: Value = serde_json::from_str(&list)?;
    let mut newest_first = list["copies"].as_array().into_iter().flatten().rev();
    let newest = newest_first.find(|copy| copy["why"] == "before-resync");
    let newest =
        newest.with_context(|| format!("{node} was overwritten without a copy: {list}"))?;
    ensure!(
        newest["generation"]["up_to_date"] == false,
        "a copy from before a resync is outdated: {newest}"
    );
    Ok(newest["name"].as_str().unwrap_or_default().to_owned())
}

/// PUTTING A COPY BACK in two-node-ha-copies(8).
fn put_back(lab: &Lab, node: Node, copy: &str) -> Result<()> {
    stop(lab)?;
    let said = lab.run(
        node,
        &["two-node-ha", "copies", "restore", "--yes", copy],
        SETTLE,
    )?;
    for (on, command) in steps(&said) {
        eprintln!("{on}: {command}");
        if command.starts_with("drbdadm status") {
            source(lab, on)?;
        } else {
            lab.sh(on, &command, SETTLE)?;
        }
    }
    super::in_sync(lab, node)?;
    next_epoch(lab, node)?;
    start(lab)
}

/// The commands that `restore` printed, each with its node.
fn steps(said: &str) -> Vec<(Node, String)> {
    let step = |line: &str| {
        let (name, command) = line.split_once(":  ")?;
        let node = NODES.into_iter().find(|node| node.name() == name)?;
        Some((node, command.trim().to_owned()))
    };
    said.lines().filter_map(step).collect()
}

fn source(lab: &Lab, node: Node) -> Result<()> {
    wait::until("the restored copy to be the source", COMMAND, || {
        let seen = drbd::seen(lab, node)?;
        Ok(
            if seen.to_string().contains("SyncSource") || seen.is_equal() {
                Seen::Ready(())
            } else {
                Seen::NotYet(seen.to_string())
            },
        )
    })
}

/// The databases are older than both nodes remember: a new epoch marks this as intended.
fn next_epoch(lab: &Lab, node: Node) -> Result<()> {
    let mut highest = 0;
    for node in NODES {
        let journal = lab.sh(node, "cat /var/lib/two-node-ha/journal.json", COMMAND)?;
        let journal: Value = serde_json::from_str(&journal)?;
        highest = highest.max(journal["highest_epoch"].as_u64().unwrap_or_default());
    }
    let epoch = lab.sh(
        node,
        "drbdadm primary r0
        mount /dev/drbd0 /mnt/drbd0
        cat /mnt/drbd0/epoch.json",
        COMMAND,
    )?;
    let mut epoch: Value = serde_json::from_str(&epoch)?;
    epoch["epoch"] = json!(highest + 1);
    for phase in epoch["databases"]
        .as_object_mut()
        .into_iter()
        .flat_map(|all| all.values_mut())
    {
        *phase = json!("pending");
    }
    lab.write(node, "/mnt/drbd0/epoch.json", epoch.to_string().as_bytes())?;
    // The agent may be reading the volume.
    let left = "until umount /mnt/drbd0; do sleep 0.2; done; drbdadm secondary r0";
    lab.sh(node, left, COMMAND).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_to_be_typed_is_found_in_what_restore_says() {
        let said = "copy is restored.\n\nhaone:  drbdadm up r0\n        (a word)\nhatwo:  a; b\nboth:   when\n";
        assert_eq!(
            steps(said),
            [
                (Node::One, "drbdadm up r0".to_owned()),
                (Node::Two, "a; b".to_owned())
            ]
        );
    }
}
