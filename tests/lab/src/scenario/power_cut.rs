//! The primary dies under a stream of writes.

use super::{SETTLE, Scenario, Stage, return_as_spare};
use crate::{agent, demo, etcd};
use anyhow::{Result, ensure};

pub const SCENARIO: Scenario = Scenario {
    name: "power-cut",
    proves: "after a power cut of the primary under writes the survivor has every acknowledged write, and the dead node comes back as the spare",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let before = agent::status(&stage.lab, agent::voter(&stage.lab, SETTLE)?)?.epoch;
    let outcome = demo::fail_over(&stage.lab)?;
    let verdict = demo::report(&stage.lab, &outcome)?;
    ensure!(
        outcome.lost.is_empty(),
        "{} acknowledged writes are lost",
        outcome.lost.len()
    );
    ensure!(verdict == 0, "too few writes were acknowledged");
    ensure!(outcome.in_flight > 0, "no write was under way at the cut");
    let fenced = stage
        .lab
        .status()?
        .fencings
        .last()
        .map(|f| f.target.clone());
    // With a witness no device is asked. The report has found the watchdog's fencing in the timeline.
    ensure!(
        stage.lab.snap().witness || fenced.as_deref() == Some(outcome.survivor.peer().name()),
        "the survivor went on without fencing its peer: {fenced:?}"
    );
    etcd::wait_for_members(&stage.lab, &[outcome.survivor])?;
    stage.acks.extend(outcome.acks);
    return_as_spare::after_takeover(&stage.lab, outcome.survivor.peer(), before)?;
    stage.check_writes()
}
