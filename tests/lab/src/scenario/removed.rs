//! Removes two-node-ha from both nodes, undoing `init`.

use super::administrator::{expect_api, expect_refusal, slow_down_api};
use super::{COMMAND, SETTLE, Scenario, Stage, runbook, switch_on};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::Writer;
use crate::{agent, ending, etcd, form, progress};
use anyhow::Result;
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "removed",
    proves: "two-node-ha is taken off both nodes, and the cluster of before goes on with every write, over a power cut too",
    run,
};

pub const AGAIN: Scenario = Scenario {
    name: "set-up-again",
    proves: "`remove --voter` refuses beside a peer that runs, and `init` after `remove` keeps the writes made in between",
    run: again,
};

fn again(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    agent::spare(lab, spare, SETTLE)?;
    let supervisor = lab.status()?.supervisor;
    let writer = Writer::start(supervisor, "set-up-again");
    writer.wait_count(20, COMMAND)?;
    let insisting = "two-node-ha remove --voter --yes";
    expect_refusal(lab, voter, insisting, &format!("First, on {spare}"))?;
    expect_refusal(lab, spare, insisting, "was the spare last")?;
    remove(lab, spare)?;
    remove(lab, voter)?;
    let between = Writer::start(supervisor, "in-between");
    between.wait_count(20, SETTLE)?;
    stage.acks.extend(between.stop());

    form::log_in(lab, voter)?;
    lab.sh(
        voter,
        "mv /etc/two-node-ha.toml-[0-9]* /etc/two-node-ha.toml",
        COMMAND,
    )?;
    let mut init = "two-node-ha init --yes".to_owned();
    for node in NODES {
        let option = format!(" --overwrite {node}:/opt/drbd0-backstore");
        expect_refusal(lab, voter, &init, &option)?;
        init += &option;
    }
    slow_down_api(lab, spare, true)?;
    eprint!("{}", runbook::typed(lab, voter, &init, 2 * SETTLE)?);
    NODES
        .into_iter()
        .try_for_each(|node| expect_api(lab, node))?;
    slow_down_api(lab, spare, false)?;
    form::log_out(lab)?;
    agent::spare(lab, spare, SETTLE)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    let writer = Writer::start(lab.status()?.supervisor, "removed");
    writer.wait_count(20, COMMAND)?;
    expect_refusal(
        lab,
        voter,
        "two-node-ha remove --yes",
        &format!("First, on {spare}"),
    )?;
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
