//! A node loses its power, and its fence device with it, as a management controller does.

use super::{COMMAND, SETTLE, Scenario, Stage, cannot_take_over, return_as_spare};
use crate::agent;
use crate::cluster::Node;
use crate::control::fence::DEAD_OUTLETS;
use crate::demo::writer::Writer;
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "unplugged",
    proves: "if a node and its fence device lose their power, nothing is written, status begins with `alone`, and after that command nothing is lost",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    unplug(stage, voter, "voter-unplugged")?;
    if stage.length.choose(0, 1) == 1 {
        // It has returned as the spare.
        unplug(stage, voter, "spare-unplugged")?;
    }
    Ok(())
}

fn unplug(stage: &mut Stage, dead: Node, name: &str) -> Result<()> {
    let (lab, left) = (&stage.lab, dead.peer());
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, name);
    writer.wait_count(20, Duration::from_secs(120))?;
    lab.write(left, DEAD_OUTLETS, dead.name().as_bytes())?;
    let cut = lab.cut(dead)?;
    let alone = format!("`two-node-ha alone` goes on without {dead}");
    eprint!(
        "{}",
        cannot_take_over::wait_for_status(lab, left, 3, &alone)?
    );
    let early = writer.first_after(cut);
    ensure!(
        early.is_none(),
        "a write was acknowledged although {dead} was not fenced"
    );

    eprint!(
        "{}",
        lab.run(left, &["two-node-ha", "alone", "--yes"], SETTLE)?
    );
    writer.wait_after(SystemTime::now(), SETTLE)?;
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    lab.run(left, &["rm", DEAD_OUTLETS], COMMAND)?;
    return_as_spare::switch_on(lab, dead)?;
    agent::spare(lab, dead, SETTLE)?;
    super::whole_again(lab, left, &before, 0)?;
    stage.check_writes()
}
