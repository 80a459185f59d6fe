//! An administrator takes a node out of service, and puts it back.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "maintained",
    proves: "the voter's node is taken out of service under writes and put back, and both screens say how it stands",
    run,
};

/// The exit code of `two-node-ha status` while the cluster could not survive another failure.
const UNSETTLED: i32 = 4;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let other = voter.peer();
    let well = |voter: Node| format!("{voter} is the voter, and {} can take over.", voter.peer());
    for node in NODES {
        says(lab, node, 0, &well(voter))?;
    }
    let writer = Writer::start(lab.status()?.supervisor, "kept");
    writer.wait_count(20, COMMAND)?;

    // During maintenance no node takes over, and running services continue.
    typed(lab, voter, "maintenance on")?;
    let away =
        format!("{voter} is the voter. {other} CANNOT TAKE OVER: the cluster is in maintenance.");
    says(lab, other, UNSETTLED, &away)?;
    typed(lab, other, "maintenance off")?;
    writer.wait_after(SystemTime::now(), COMMAND)?;

    typed(lab, voter, &format!("maintenance on {voter}"))?;
    writer.wait_after(SystemTime::now(), COMMAND)?;
    let up = lab.sh(
        voter,
        "drbdsetup events2 --now r0 | grep -c resource || true",
        COMMAND,
    )?;
    ensure!(
        up.trim() == "0",
        "DRBD is still up on {voter}, which is out of service"
    );
    let alone = format!("{other} is the voter. {voter} CANNOT TAKE OVER: it is on standby.");
    says(lab, other, UNSETTLED, &alone)?;
    // The other node has no peer to give the role to.
    let refused = lab.try_run(
        other,
        &["two-node-ha", "maintenance", "on", other.name()],
        SETTLE,
    )?;
    ensure!(
        refused.code != 0 && refused.err.contains("nothing was changed"),
        "both nodes were to be out of service: {}{}",
        refused.out,
        refused.err
    );
    typed(lab, voter, &format!("maintenance off {voter}"))?;
    for node in NODES {
        says(lab, node, 0, &well(other))?;
    }
    writer.wait_after(SystemTime::now(), COMMAND)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn typed(lab: &Lab, node: Node, command: &str) -> Result<()> {
    crate::progress::step(&format!("two-node-ha {command}, on {node}"), || {
        lab.sh(node, &format!("two-node-ha {command}"), SETTLE)
            .map(drop)
    })
}

/// A login alone takes these nodes two seconds and more.
pub const STATUS: [&str; 4] = ["two-node-ha", "status", "--within", "20"];

/// Checks the screen's first line and the exit code.
pub fn says(lab: &Lab, node: Node, code: i32, first: &str) -> Result<()> {
    wait::quietly(&format!("{node} to say `{first}`"), COMMAND, || {
        let screen = lab.try_run(node, &STATUS, COMMAND)?;
        let said = screen.code == code && screen.out.lines().next() == Some(first);
        Ok(match said {
            true => Seen::Ready(()),
            false => Seen::NotYet(format!(
                "it ends with {}, and says\n{}{}",
                screen.code, screen.out, screen.err
            )),
        })
    })
}
