//! The spare's clock is set back before it takes over.

use super::{COMMAND, SETTLE, Scenario, Stage, switch_on};
use crate::agent;
use anyhow::{Result, ensure};
use std::time::Instant;

pub const SCENARIO: Scenario = Scenario {
    name: "clock-set-back",
    proves: "`timeline` has the true duration of a takeover after the clock was set back by two hours",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let voter = agent::voter(lab, SETTLE)?;
    let spare = voter.peer();
    // Forward first, because the certificates may be younger than that.
    lab.sh(
        spare,
        "date -s '2 hours'; echo ahead >/dev/kmsg; journalctl --sync; date -s '2 hours ago'",
        COMMAND,
    )?;
    let began = Instant::now();
    lab.cut(voter)?;
    agent::wait_for(lab, spare, "the voter", SETTLE, agent::Status::is_voter)?;
    let measured = began.elapsed().as_secs_f64();
    eprint!(
        "{}",
        lab.sh(spare, "journalctl --sync; two-node-ha timeline", COMMAND)?
    );
    let all: serde_json::Value =
        serde_json::from_str(&lab.sh(spare, "two-node-ha timeline --json", COMMAND)?)?;
    let said = all["takeovers"][0]["seconds"].as_f64().unwrap_or_default();
    // The first sign of the loss comes some seconds after it.
    ensure!(
        (measured / 3.0..=measured).contains(&said),
        "it took {measured:.1} s, and timeline says {said} s"
    );
    switch_on(lab, voter)?;
    agent::spare(lab, voter, SETTLE).map(drop)
}
