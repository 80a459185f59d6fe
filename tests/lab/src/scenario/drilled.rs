//! An administrator drills the mechanisms that a failover needs.

use super::{COMMAND, SETTLE, Scenario, Stage, maintained};
use crate::agent;
use crate::cluster::Node;
use crate::demo::writer::Writer;
use crate::wait::{self, Seen};
use anyhow::{Result, ensure};
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "drilled",
    proves: "a drill cuts the spare off, another the voter, each comes back by itself, no write is lost, and status tells when it was",
    run,
};

pub const UNPLUGGED: Scenario = Scenario {
    name: "drill-unplugged",
    proves: "with a witness, drills have sbd reset the spare and the voter, and another one times the voter's pulled plug",
    run: with_witness,
};

fn with_witness(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let first = agent::voter(lab, SETTLE)?;
    let writer = super::witness_decides::start_writer(stage)?;
    lab.auto_boot(true)?;
    for (from, kind) in [(first, "fencing"), (first.peer(), "failover")] {
        let drill = ["two-node-ha", "drill", kind, "--yes"];
        eprint!("{}", lab.run(from, &drill, SETTLE * 2)?);
    }
    lab.auto_boot(false)?;
    let voter = first.peer();
    let until = |words| {
        lab.sh(
            voter.peer(),
            &format!("until grep '{words}' /run/drill; do sleep 0.2; done"),
            SETTLE,
        )
    };
    let said = std::thread::scope(|scope| {
        let hands = scope.spawn(|| {
            until("^Pull")?;
            lab.cut(voter)?;
            until("^Plug")?;
            super::switch_on(lab, voter)
        });
        let said = lab.sh(
            voter.peer(),
            "two-node-ha drill failover --unplug --yes >/run/drill; cat /run/drill; rm /run/drill",
            SETTLE * 2,
        );
        ensure!(
            matches!(hands.join(), Ok(Ok(()))),
            "nobody has pulled the plug: {said:?}"
        );
        said
    })?;
    eprint!("{said}");
    ensure!(
        said.contains("passed: ") && said.contains("took over"),
        "the drill has not passed"
    );
    stage.acks.extend(writer.stop());
    stage.check_writes()
}

fn run(stage: &mut Stage) -> Result<()> {
    let voter = agent::voter(&stage.lab, SETTLE)?;
    let held = hold(stage, voter);
    stage.lab.auto_boot(false)?;
    held?;
    stage.check_writes()
}

fn hold(stage: &mut Stage, voter: Node) -> Result<()> {
    let lab = &stage.lab;
    let spare = voter.peer();
    let before = lab.status()?;
    let writer = Writer::start(before.supervisor, "drill");
    writer.wait_count(20, COMMAND)?;
    // A drill that would cut off its own node is refused.
    let refused = lab.try_run(
        voter,
        &["two-node-ha", "drill", "failover", "--yes"],
        COMMAND,
    )?;
    ensure!(
        refused.code != 0 && refused.err.contains(&format!("Run it on {spare}")),
        "{voter} was to cut itself off: {}{}",
        refused.out,
        refused.err
    );
    for (from, kind) in [(voter, "fencing"), (spare, "failover")] {
        crate::progress::step(&format!("two-node-ha drill {kind}, on {from}"), || {
            // A lab's node boots within seconds. It stays off until the takeover, like a server during its self-test.
            lab.auto_boot(from == voter)?;
            let said = std::thread::scope(|scope| {
                if from == spare {
                    scope.spawn(|| {
                        agent::wait_for(lab, spare, "the voter", SETTLE, agent::Status::is_voter)?;
                        super::switch_on(lab, voter)
                    });
                }
                lab.run(from, &["two-node-ha", "drill", kind, "--yes"], SETTLE * 2)
            })?;
            ensure!(said.contains("passed: "), "the drill said {said}");
            eprintln!("{}", said.lines().last().unwrap_or_default());
            Ok(())
        })?;
        writer.wait_after(SystemTime::now(), COMMAND)?;
    }
    let fenced: Vec<String> = lab
        .status()?
        .fencings
        .split_off(before.fencings.len())
        .into_iter()
        .map(|fencing| fencing.target)
        .collect();
    ensure!(
        fenced == [spare.name(), voter.name()],
        "the drills were to fence {spare} and {voter}, and {fenced:?} were"
    );
    let well = format!("{spare} is the voter, and {voter} can take over.");
    maintained::says(lab, voter, 0, &well)?;
    // Each node records its own drills. The screen shows those of the nodes that answer in time.
    wait::quietly("both drills on the screen", COMMAND, || {
        let screen = lab.try_run(spare, &maintained::STATUS, COMMAND)?.out;
        let told = |line: &str| line.starts_with("drills") && !line.contains("never");
        Ok(match screen.lines().any(told) {
            true => Seen::Ready(()),
            false => Seen::NotYet(screen),
        })
    })?;
    stage.acks.extend(writer.stop());
    Ok(())
}
