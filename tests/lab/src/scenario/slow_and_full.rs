//! A slow link and a full disk cause no failure.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::cluster::NODES;
use crate::demo::writer::Writer;
use crate::drbd;
use crate::trouble;
use anyhow::{Result, ensure};
use std::time::Duration;
use two_node_ha_drbd::DiskState;

pub const SCENARIO: Scenario = Scenario {
    name: "slow-and-full",
    proves: "a slow link and a full disk under the spare's backing file lose no write and move nothing",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "slow");
    trouble::slow(lab, spare, Some("50ms"), None)?;
    writer.wait_count(20, Duration::from_secs(120))?;
    trouble::slow(lab, spare, None, None)?;

    // The backing file was preallocated, so DRBD keeps writing to it.
    for node in NODES {
        let holes = lab.sh(
            node,
            "echo $(($(stat -c '%s - %b * %B' /opt/drbd0-backstore)))",
            COMMAND,
        )?;
        ensure!(
            holes.trim().parse::<i64>().is_ok_and(|holes| holes <= 0),
            "{node}: the backing file has holes of {} bytes",
            holes.trim()
        );
        // No block may be allocated but unwritten: a power cut can lose the first write to such a block.
        let unwritten = lab.sh(
            node,
            "extents=$(filefrag -v /opt/drbd0-backstore); echo \"$extents\" | grep unwritten || true",
            COMMAND,
        )?;
        ensure!(
            unwritten.trim().is_empty(),
            "{node}: the backing file was never written here:\n{unwritten}"
        );
    }
    trouble::fill(lab, spare, "/opt")?;
    let count = writer.count();
    writer.wait_count(count + 50, Duration::from_secs(120))?;
    let drbd = drbd::seen(lab, spare)?;
    trouble::unfill(lab, spare, "/opt")?;
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    ensure!(
        drbd.disks() == (DiskState::UpToDate, DiskState::UpToDate),
        "DRBD lost the disk under the full file system: {drbd}"
    );
    // A slow node is not a dead one.
    super::whole_again(lab, voter, &before, 0)?;
    stage.check_writes()
}
