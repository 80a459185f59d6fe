//! Both nodes of a pair with a witness lose their power, and one comes back.

use super::witness_decides::{Fault, start_writer, suffer};
use super::{SETTLE, Scenario, Stage, switch_on, whole_again};
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::missing;

use crate::{agent, witness};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const STALE: Scenario = Scenario {
    name: "stale-alone",
    proves: "a node with old data that starts alone does not ask the witness, and says why it waits; the one with the newest data goes on by itself",
    run: start_each_alone,
};

pub const LAST: Scenario = Scenario {
    name: "last-machine",
    proves: "a node that has lost its peer and the witness at once is reset, and goes on after `alone`",
    run: lose_both_others,
};

fn start_each_alone(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (stale, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let newest = stale.peer();
    let writer = start_writer(stage)?;
    writer.wait_after(lab.cut(stale)?, SETTLE)?;
    lab.cut(newest)?;
    let acks = writer.stop();

    switch_on(lab, stale)?;
    wait_without_quorum(lab, stale)?;
    lab.cut(stale)?;
    switch_on(lab, newest)?;
    agent::wait_for(lab, newest, "the voter", SETTLE, agent::Status::is_voter)?;
    ensure!(
        missing(before.supervisor, newest, &acks)?.is_empty(),
        "{newest} lacks writes"
    );

    // The node that waits is not reset when the other one takes the witness's vote.
    lab.cut(newest)?;
    switch_on(lab, stale)?;
    wait_without_quorum(lab, stale)?;
    switch_on(lab, newest)?;
    ensure!(lab.status()?.node(stale).on, "{stale} was reset");
    whole_again(lab, agent::voter(lab, SETTLE)?, &before, 0)?;
    stage.acks.extend(acks);
    stage.check_writes()
}

/// Waits until Pacemaker runs on a node that has started alone, and checks that it has no quorum and says what to type.
pub fn wait_without_quorum(lab: &Lab, node: Node) -> Result<()> {
    let waits = "until crm_mon -1 | grep 'Current DC: .*partition'; do sleep 1; done";
    let said = lab.sh(node, waits, SETTLE)?;
    ensure!(said.contains("WITHOUT quorum"), "{node} says: {said}");
    let said = super::cannot_take_over::wait_for_status(lab, node, 3, "NO NODE IS THE VOTER")?;
    eprint!("{said}");
    let words = said.split_whitespace().collect::<Vec<_>>().join(" ");
    ensure!(
        words.contains("two-node-ha alone"),
        "status does not say what to type on {node}"
    );
    Ok(())
}

fn lose_both_others(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let (last, before) = (agent::voter(lab, SETTLE)?, lab.status()?);
    let writer = start_writer(stage)?;
    lab.cut(Node::Witness)?;
    lab.cut(last.peer())?;
    lab.wait_off(last, SETTLE)?;
    switch_on(lab, last)?;
    wait_without_quorum(lab, last)?;
    let alone = [
        "two-node-ha",
        "alone",
        "--yes",
        "--give-up",
        last.peer().name(),
    ];
    eprint!("{}", lab.run(last, &alone, SETTLE)?);
    writer.wait_after(SystemTime::now(), SETTLE)?;
    let boots = lab.status()?.node(last).boots;
    switch_on(lab, last.peer())?;
    witness::switch_on(lab)?;
    let acks = writer.stop();
    whole_again(lab, last, &before, 0)?;
    super::cannot_take_over::wait_for_status(lab, last, 0, "can take over")?;
    ensure!(
        lab.status()?.node(last).boots == boots,
        "{last} was reset again"
    );
    stage.acks.extend(acks);
    // The second vote of `alone` is gone.
    suffer(stage, Fault::PlugOfVoter).map(drop)
}
