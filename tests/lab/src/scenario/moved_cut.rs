//! The voter hands its role over and loses its power while the other node starts. The new voter's writes are suspended
//! until the dead node is fenced, and Pacemaker would fence it only when the start has ended.

use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare};
use crate::agent;
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "moved-cut",
    proves: "a node that dies while the other one takes its role over is fenced before that start has failed",
    run,
};

/// Waits until Pacemaker mounts the volume here: less than a second later the datastore starts.
const MOUNTS: &str = "until pgrep -f '[F]ilesystem start' >/dev/null; do sleep 0.05; done";

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let mut from = agent::voter(lab, SETTLE)?;
    let mut to = from.peer();
    agent::spare(lab, to, SETTLE)?;
    // If the dead node was the DC, the new DC starts over and fences first.
    let dc = lab.run(to, &["crmadmin", "--dc_lookup"], COMMAND)?;
    if dc.contains(from.name()) {
        lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)?;
        agent::spare(lab, from, SETTLE)?;
        (from, to) = (to, from);
    }
    let moves = format!("systemd-run --quiet two-node-ha move {to}");
    lab.sh(to, &moves, COMMAND)?;
    lab.sh(to, MOUNTS, SETTLE)?;
    lab.cut(from)?;
    agent::wait_for(lab, to, "the voter", SETTLE, agent::Status::is_voter)?;
    let failed = lab.run(to, &["crm_mon", "--one-shot", "--failcounts"], COMMAND)?;
    ensure!(
        !failed.contains("fail-count="),
        "something has failed on {to} before {from} was fenced:\n{failed}"
    );
    return_as_spare::switch_on(lab, from)?;
    agent::spare(lab, from, SETTLE)?;
    return_as_spare::in_sync(lab, to)?;
    stage.check_writes()
}
