//! Both nodes lose their power under writes, and only one comes back: the reason for having two machines.

use super::{COMMAND, SETTLE, Scenario, Stage, return_as_spare};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::demo::writer::{Writer, missing};
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "left-alone",
    proves: "after a power cut of both nodes the one that is switched on alone is made to go on by `alone`, and nothing is lost",
    run,
};

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    left(stage, voter, "voter-back")?;
    if stage.length.choose(0, 1) == 1 {
        // The node that returned last is the spare now.
        left(stage, voter.peer(), "spare-back")?;
    }
    Ok(())
}

/// Cuts both nodes' power, and switches `alone` on.
fn left(stage: &mut Stage, alone: Node, name: &str) -> Result<()> {
    let lab = &stage.lab;
    let away = alone.peer();
    let voter = agent::voter(lab, SETTLE)?;
    agent::spare(lab, voter.peer(), SETTLE)?;
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, name);
    writer.wait_count(50, Duration::from_secs(120))?;
    std::thread::scope(|scope| {
        let other = scope.spawn(|| lab.cut(away));
        let one = lab.cut(alone);
        let other = other
            .join()
            .unwrap_or_else(|_| anyhow::bail!("the cut of {away} panicked"));
        one.and(other)
    })?;
    return_as_spare::switch_on(lab, alone)?;
    says_what_to_type(lab, alone)?;
    let went_on = goes_on(lab, alone)?;
    let first = writer.wait_after(went_on, SETTLE)?;
    ensure!(first.by == alone, "{} took the first write", first.by);
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    let lost = missing(before.supervisor, alone, &stage.acks)?;
    ensure!(
        lost.is_empty(),
        "{alone} lost {} of {} acknowledged writes, {} the first",
        lost.len(),
        stage.acks.len(),
        lost[0]
    );
    // Writes made during the peer's return must survive too.
    let writer = Writer::start(before.supervisor, &format!("{name}-both"));
    return_as_spare::switch_on(lab, away)?;
    agent::spare(lab, away, SETTLE)?;
    stage.acks.extend(writer.stop());
    let lab = &stage.lab;
    let words = "journalctl -k --no-pager | grep -ci 'split-brain detected' || true";
    for node in [alone, away] {
        let found = lab.sh(node, words, COMMAND)?;
        ensure!(
            found.trim() == "0",
            "{node} has a split brain, and neither has written by itself"
        );
    }
    super::whole_again(lab, alone, &before, 0)?;
    stage.check_writes()
}

/// A node without quorum says why nobody serves, and what to type.
fn says_what_to_type(lab: &Lab, alone: Node) -> Result<()> {
    wait::until(
        "status to say that both nodes are waited for",
        SETTLE,
        || {
            let said = lab.try_run(alone, &["two-node-ha", "status"], COMMAND)?;
            let out = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
            let named = ["waits for both nodes", "`two-node-ha alone`"];
            Ok(match named.iter().all(|words| out.contains(words)) {
                true => Seen::Ready(()),
                false => Seen::NotYet(said.out),
            })
        },
    )
}

/// The command refuses to decide on a possible loss, and completes once that is confirmed. Returns the time of the
/// command.
fn goes_on(lab: &Lab, alone: Node) -> Result<SystemTime> {
    let away = alone.peer().name();
    let command = ["two-node-ha", "alone", "--yes"];
    let refused = lab.try_run(alone, &command, SETTLE)?;
    ensure!(
        refused.code == 1 && refused.err.contains("--give-up"),
        "{alone} was to be told whose writes may be lost: {}{}",
        refused.out,
        refused.err
    );
    let given = SystemTime::now();
    let said = lab.run(
        alone,
        &[&command[..], &["--give-up", away]].concat(),
        SETTLE,
    )?;
    eprint!("{said}");
    Ok(given)
}
