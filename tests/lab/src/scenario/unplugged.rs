//! A node loses its power, and its fence device with it, as a management controller does.

use super::{SETTLE, Scenario, Stage, cannot_take_over, return_as_spare, two_outlets};
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::{agent, witness};
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "unplugged",
    proves: "if a node and its fence device lose their power, nothing is written, status begins with `alone`, and after that command nothing is lost",
    run,
};

/// Fence devices that have the power of their nodes.
pub const CONTROLLERS: &str = r#"[fencing]
device = [
    { agent = "fence_lab", node = "haone", params = { port = "haone" }, delay = "1s" },
    { agent = "fence_lab", node = "hatwo", params = { port = "hatwo" } },
]
"#;

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    let usual = stage.lab.read(voter, witness::TOML)?.unwrap_or_default();
    two_outlets::apply(&stage.lab, &witness::with_fencing(&usual, CONTROLLERS)?)?;
    unplug(stage, voter, "voter-unplugged")?;
    if stage.length.choose(0, 1) == 1 {
        // It has returned as the spare.
        unplug(stage, voter, "spare-unplugged")?;
    }
    two_outlets::apply(&stage.lab, &usual)
}

fn unplug(stage: &mut Stage, dead: Node, name: &str) -> Result<()> {
    let (lab, left) = (&stage.lab, dead.peer());
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, name);
    writer.wait_count(20, Duration::from_secs(120))?;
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
    return_as_spare::switch_on(lab, dead)?;
    agent::spare(lab, dead, SETTLE)?;
    super::whole_again(lab, left, &before, 0)?;
    stage.check_writes()
}
