//! Removes two-node-ha from both nodes, undoing `init`.

use super::{COMMAND, SETTLE, Scenario, Stage, switch_on};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::{agent, ending, etcd, progress};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "removed",
    proves: "two-node-ha is taken off both nodes, and the cluster of before goes on with every write, over a power cut too",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let writer = Writer::start(lab.status()?.supervisor, "removed");
    writer.wait_count(20, COMMAND)?;
    let refused = lab.try_run(voter, &["two-node-ha", "remove", "--yes"], COMMAND)?;
    ensure!(
        refused.code != 0 && refused.err.contains(&format!("First, on {spare}")),
        "{voter} was to leave before {spare}: {}{}",
        refused.out,
        refused.err
    );
    remove(lab, spare)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    remove(lab, voter)?;
    etcd::wait_for_members(lab, &NODES)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;

    // The snap alone brings Kubernetes up again.
    for node in NODES {
        lab.run(node, &["dpkg", "--purge", "two-node-ha"], SETTLE)?;
    }
    for node in NODES {
        lab.cut(node)?;
    }
    for node in NODES {
        switch_on(lab, node)?;
    }
    writer.wait_after(SystemTime::now(), SETTLE)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()?;
    // No other scenario can use this lab.
    ending::end(stage.lab.places())
}

fn remove(lab: &Lab, node: Node) -> Result<()> {
    progress::step(&format!("two-node-ha remove, on {node}"), || {
        let said = lab.run(node, &["two-node-ha", "remove", "--yes"], SETTLE)?;
        eprint!("{said}");
        Ok(())
    })
}
