//! One node is gone for good, and the cluster does not start any more: the other is taken out by itself.

use super::{COMMAND, SETTLE, Scenario, Stage, switch_on};
use crate::demo::writer::{Writer, missing};
use crate::{agent, ending};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "last-one",
    proves: "a node that is alone, and whose cluster does not start, is taken out as the voter that it was, purged, and has every write",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let supervisor = lab.status()?.supervisor;
    let writer = Writer::start(supervisor, "last-one");
    writer.wait_count(20, COMMAND)?;
    lab.cut(voter.peer())?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    let spoil = "systemctl stop pacemaker corosync && rm /etc/corosync/corosync.conf";
    lab.sh(voter, spoil, SETTLE)?;

    let refused = lab.try_run(voter, &["two-node-ha", "remove", "--yes"], SETTLE)?;
    ensure!(
        refused.code != 0 && refused.err.contains("--voter"),
        "{voter} was to be asked what it had been: {}{}",
        refused.out,
        refused.err
    );
    let kept = lab.run(
        voter,
        &["two-node-ha", "remove", "--voter", "--yes"],
        SETTLE,
    )?;
    eprint!("{kept}");
    writer.wait_after(SystemTime::now(), SETTLE)?;
    let deleted = lab.run(voter, &["two-node-ha", "purge", "--yes"], SETTLE)?;
    eprint!("{deleted}");
    let left = "for path in /opt/drbd0-backstore /etc/two-node-ha.toml*; do [ ! -e \"$path\" ] || echo \"$path\"; done";
    let left = lab.sh(voter, left, COMMAND)?;
    ensure!(left.trim().is_empty(), "a purge has left {left}");

    lab.cut(voter)?;
    switch_on(lab, voter)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    let acks = writer.stop();
    let lost = missing(supervisor, voter, &acks)?;
    ensure!(
        lost.is_empty(),
        "{voter} lost {} of {} acknowledged writes",
        lost.len(),
        acks.len()
    );
    // No other scenario can use this lab.
    ending::end(stage.lab.places())
}
