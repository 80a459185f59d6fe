//! There is no room for the copy that is to be made before a resync.

use super::{COMMAND, SETTLE, Scenario, Stage, hooks, link};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::drbd;
use crate::trouble;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::Duration;
use two_node_ha_drbd::{ConnectionState, DiskState};

pub const SCENARIO: Scenario = Scenario {
    name: "copy-refused",
    proves: "with no_copy = \"refuse\" a resync waits until there is room for a copy of what it overwrites",
    run,
};

const REFUSE: &str = "no_copy = \"refuse\"";

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    let spare = voter.peer();
    let before = stage.lab.status()?;
    let writer = Writer::start(before.supervisor, "refused");
    hooks::with(stage, spare, REFUSE, |stage| {
        let result = resync(&stage.lab, voter, &writer);
        trouble::unfill(&stage.lab, spare, "/opt")?;
        result
    })?;
    stage.acks.extend(writer.stop());
    super::whole_again(&stage.lab, voter, &before, 0)?;
    stage.check_writes()
}

fn resync(lab: &Lab, voter: Node, writer: &Writer) -> Result<()> {
    let spare = voter.peer();
    drop_copies(lab, spare)?;
    trouble::fill(lab, spare, "/opt")?;
    link::cut(lab, spare)?;
    wait::until("the voter to go on alone", SETTLE, || {
        state(
            lab,
            voter,
            (ConnectionState::Connecting, DiskState::UpToDate),
            Some(DiskState::Outdated),
        )
    })?;
    let count = writer.count();
    writer.wait_count(count + 20, Duration::from_secs(120))?;
    let refusals = count_refusals(lab, spare)?;
    link::heal(lab, spare)?;
    // Ask the kernel, since the disk has no room for a record. The first refusal only leaves the copy to the agent.
    wait::until("the spare to refuse the resync", SETTLE, || {
        let count = count_refusals(lab, spare)? - refusals;
        Ok(if count >= 2 {
            Seen::Ready(())
        } else {
            Seen::NotYet(format!("{count} refusals"))
        })
    })?;
    wait::until("the spare to stand alone", SETTLE, || {
        state(
            lab,
            spare,
            (ConnectionState::StandAlone, DiskState::Outdated),
            None,
        )
    })?;

    trouble::unfill(lab, spare, "/opt")?;
    lab.run(spare, &["drbdadm", "connect", "r0"], COMMAND)?;
    super::in_sync(lab, voter)?;
    let copies = lab.run(spare, &["two-node-ha", "copies", "list", "--json"], COMMAND)?;
    let copies: serde_json::Value = serde_json::from_str(&copies)?;
    ensure!(
        copies["copies"][0]["consistent"] == true && copies["copies"][0]["why"] == "before-resync",
        "the resync that was let begin has no copy: {copies}"
    );
    Ok(())
}

fn count_refusals(lab: &Lab, node: Node) -> Result<i64> {
    let log = lab.run(node, &["dmesg"], COMMAND)?;
    Ok(log
        .matches("before-resync-target minor-0 exit code 1 ")
        .count()
        .try_into()?)
}

/// Drops the old copies, so that none can be deleted to make room or be mistaken for the new one.
fn drop_copies(lab: &Lab, node: Node) -> Result<()> {
    lab.run(
        node,
        &["two-node-ha", "copies", "drop", "--all", "--yes"],
        COMMAND,
    )
    .map(drop)
}

/// Checks the state of the link, of the local disk and optionally of the peer's disk.
fn state(
    lab: &Lab,
    node: Node,
    (link, here): (ConnectionState, DiskState),
    there: Option<DiskState>,
) -> Result<Seen<()>> {
    let seen = drbd::seen(lab, node)?;
    let disks = seen.disks();
    let is = seen.connection() == link && disks.0 == here && there.is_none_or(|d| d == disks.1);
    Ok(if is {
        Seen::Ready(())
    } else {
        Seen::NotYet(seen.to_string())
    })
}
