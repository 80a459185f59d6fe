//! Measures what a reboot of the spare, a planned move and a takeover cost, beside the last release.

use super::datastores::whole;
use super::ratios::{Figure, Ratios, Side};
use super::takeover::{TIMELINE, bring_back, machine};
use super::{Order, chosen};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, missing, outage};
use crate::form::Room;
use crate::journal::{Said, epoch, first, journal};
use crate::places::Places;
use crate::release::Release;
use crate::scenario::{COMMAND, Length, SETTLE, Stage, in_sync, move_back};
use crate::{agent, artefacts, fill, progress, up};
use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use std::time::SystemTime;

/// The product's default for etcd, in MiB.
const VOLUME: u32 = 4096;
const KEYS: u32 = 100_000;
const VALUE: u32 = 2500;

/// Measures one side after the other, each in a new lab, and prints the table whenever it has grown.
pub fn run(places: &Places, plan: &up::Plan, order: &Order) -> Result<()> {
    let mut table = Ratios::default();
    let mut outcome = Ok(());
    for side in chosen(&order.side, Side::value_variants()) {
        let mut plan = plan.clone();
        plan.room = Room::around(VOLUME * if side == Side::Larger { 4 } else { 1 });
        plan.memory += 1024;
        if side == Side::Released {
            plan.package = Some(Release::Last.package(places)?);
        }
        let mut note = |figure, value| table.add(side, figure, value);
        let measured = Stage::raise(places, &plan, Length::Smoke).and_then(|mut stage| {
            measure(&mut stage, side, order, &mut note)
                .inspect_err(|_| artefacts::collect(&stage.lab, "bench"))
        });
        outcome = outcome.and(measured.inspect_err(|error| eprintln!("{side:?}: {error:#}")));
        println!("\n{table}{}", machine());
    }
    outcome
}

fn measure(
    stage: &mut Stage,
    side: Side,
    order: &Order,
    note: &mut dyn FnMut(Figure, f64),
) -> Result<()> {
    stage.settle()?;
    let runs = order.runs.unwrap_or(5);
    for run in (0..runs).filter(|_| side != Side::Larger) {
        let voter = whole(&stage.lab)?;
        let cost = move_back::move_under_writes(stage, voter, &format!("move{run}"))?;
        note(Figure::Move, cost.outage.as_secs_f64());
        note(Figure::Failed, cost.failed.len() as f64);
        note(Figure::Missed, cost.missed.len() as f64);
        note(Figure::Restarted, cost.restarted.len() as f64);
    }
    if !order.case.is_empty() {
        return stage.check_writes();
    }
    let mut voter = whole(&stage.lab)?;
    for run in 0..runs {
        note(Figure::Reboot, reboot(stage, voter, run)?);
    }
    if side == Side::Larger {
        return stage.check_writes();
    }
    // The returns are not measured from here on.
    for node in NODES {
        stage.lab.sh(
            node,
            "printf '[hooks]\\ncopies = 0\\n' >>/etc/two-node-ha.toml; sync",
            COMMAND,
        )?;
    }
    progress::step(&format!("writing {KEYS} keys"), || {
        fill::write(&stage.lab, voter, VALUE, KEYS)
    })?;
    for run in 0..runs {
        bring_back(&stage.lab, voter.peer())?;
        voter = whole(&stage.lab)?.peer();
        let (whole, mounted) = cut(stage, voter, run)?;
        note(Figure::Cut, whole);
        note(Figure::Mounted, mounted);
    }
    let lost = missing(stage.lab.status()?.supervisor, voter, &stage.acks)?;
    ensure!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");
    for seconds in start_by_hand(&stage.lab, voter, runs)? {
        note(Figure::Floor, seconds);
    }
    Ok(())
}

/// Returns the longest time without a write, from the spare's shutdown until both copies are equal.
fn reboot(stage: &mut Stage, voter: Node, run: u32) -> Result<f64> {
    let (lab, spare) = (&stage.lab, voter.peer());
    let writer = Writer::patient(lab.status()?.supervisor, &format!("reboot{run}"), voter);
    writer.wait_count(10, SETTLE)?;
    lab.sh(spare, "systemctl poweroff --no-block", COMMAND)?;
    lab.wait_off(spare, SETTLE)?;
    bring_back(lab, spare)?;
    agent::spare(lab, spare, SETTLE)?;
    in_sync(lab, voter)?;
    writer.wait_after(SystemTime::now(), SETTLE)?;
    let acks = writer.stop();
    let longest = outage(&acks).as_secs_f64();
    stage.acks.extend(acks);
    Ok(longest)
}

/// Cuts the power of the survivor's peer. Returns the seconds to the first write: from the cut, and from the mount.
fn cut(stage: &mut Stage, survivor: Node, run: u32) -> Result<(f64, f64)> {
    let lab = &stage.lab;
    let writer = Writer::faithful(lab.status()?.supervisor, &format!("cut{run}"), survivor);
    writer.wait_count(10, SETTLE)?;
    let cut = SystemTime::now();
    let written = epoch(writer.wait_after(lab.cut(survivor.peer())?, SETTLE)?.acked);
    stage.acks.extend(writer.stop());
    agent::wait_for(lab, survivor, "the voter", SETTLE, agent::Status::is_voter)?;
    let mounted = first(&journal(lab, survivor, cut)?, epoch(cut), Said::mounted)
        .context("the journal has no mount of the volume")?;
    if run == 0 {
        eprint!(
            "{}",
            lab.try_run(survivor, &["two-node-ha", "timeline"], TIMELINE)?
                .out
        );
    }
    Ok((written - epoch(cut), written - mounted))
}

/// Takes the volume from the cluster for good. Returns the seconds that etcd takes there by itself.
fn start_by_hand(lab: &Lab, voter: Node, runs: u32) -> Result<Vec<f64>> {
    let script = [
        "bash",
        "-c",
        include_str!("floor.sh"),
        "floor",
        &runs.to_string(),
    ];
    let said = lab.run(voter, &script, SETTLE)?;
    said.lines()
        .map(|micros| Ok(micros.parse::<f64>()? / 1e6))
        .collect()
}
