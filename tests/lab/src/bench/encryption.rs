//! Measures one pair with an encrypted replication and in clear text, in turns.

use super::clients::{self, Fault};
use super::takeover::{bring_back, machine};
use crate::application::{self, Store};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::places::Places;
use crate::scenario::cannot_take_over::wait_for_status;
use crate::scenario::{COMMAND, Length, SETTLE, Stage, copies_are_trusted};
use crate::{artefacts, encryption, net, up};
use anyhow::{Result, anyhow};
use std::time::{Duration, Instant};

const FIGURES: [&str; 5] = [
    "commits a second, one session",
    "commits a second, eight sessions",
    "resync of the storage, s",
    "the voter's plug: s without the API",
    "the voter's plug: s without a row",
];
const COMMITTING: Duration = Duration::from_secs(15);

pub fn run(places: &Places, plan: &up::Plan, runs: u32) -> Result<()> {
    let mut stage = Stage::raise(places, plan, Length::Smoke)?;
    compare(&mut stage, runs).inspect_err(|_| artefacts::collect(&stage.lab, "bench"))
}

fn compare(stage: &mut Stage, runs: u32) -> Result<()> {
    stage.settle()?;
    // In clear text, and encrypted.
    let mut all: [[Vec<f64>; FIGURES.len()]; 2] = Default::default();
    // Each side has both nodes as its voter, and is the first as often as the second.
    for is_encrypted in (0..runs).flat_map(|run| [run % 2 == 0, run % 2 == 1]) {
        encryption::switch(&stage.lab, is_encrypted)?;
        let figures = measure(stage)?;
        eprintln!("measured: encrypted {is_encrypted} {figures:.1?}");
        (all[usize::from(is_encrypted)].iter_mut().zip(figures))
            .for_each(|(runs, figure)| runs.push(figure));
    }
    println!(
        "\n{:<40}{:>12}{:>12}{:>7}",
        "medians", "clear text", "encrypted", "ratio"
    );
    for (row, name) in FIGURES.iter().enumerate() {
        let [clear, encrypted] = all.each_mut().map(|side| {
            side[row].sort_by(f64::total_cmp);
            side[row]
                .get(side[row].len() / 2)
                .copied()
                .unwrap_or_default()
        });
        println!(
            "{name:<40}{clear:>12.1}{encrypted:>12.1}{:>7.2}",
            encrypted / clear
        );
    }
    let cipher = stage.lab.sh(
        Node::One,
        "grep -E '^driver.*seqiv' /proc/crypto | cut -d : -f 2",
        COMMAND,
    )?;
    println!(
        "the nodes' ciphers; one that uses AES instructions has aesni in its name:\n{cipher}{}",
        machine()
    );
    Ok(())
}

fn measure(stage: &mut Stage) -> Result<[f64; FIGURES.len()]> {
    let lab = &stage.lab;
    let voter = copies_are_trusted(lab)?;
    application::lead(lab, voter)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    // The lab's link would pass clear text in larger frames than a wire does, and ESP in a wire's.
    for node in NODES {
        lab.sh(node, "ip link set vec0 gso_max_segs 1", COMMAND)?;
    }
    let commits = [count_commits(lab, voter, 1)?, count_commits(lab, voter, 8)?];
    let began = Instant::now();
    lab.sh(
        voter.peer(),
        "drbdadm invalidate r1; until grep -q SyncTarget /proc/drbd; do sleep 0.2; done
        while grep -q Inconsistent /proc/drbd; do sleep 0.5; done",
        SETTLE,
    )?;
    let resync = began.elapsed().as_secs_f64();
    copies_are_trusted(lab)?;
    wait_for_status(lab, voter, 0, "can take over")?;
    let plug = clients::measure(stage, Fault::VoterPlug, voter)?;
    bring_back(&stage.lab, voter)?;
    stage.settle()?;
    copies_are_trusted(&stage.lab)?;
    Ok([commits[0], commits[1], resync, plug[0], plug[1]])
}

/// Each session inserts one row after the other. Returns the commits a second.
fn count_commits(lab: &Lab, voter: Node, sessions: usize) -> Result<f64> {
    Store::SHOP.query(
        lab,
        voter,
        "drop table if exists bench; create table bench (id text)",
    )?;
    let (supervisor, began) = (lab.status()?.supervisor, Instant::now());
    let commit = || -> Result<u32> {
        net::enter(supervisor)?;
        let (mut session, mut count) = (Store::SHOP.open(voter)?, 0);
        while began.elapsed() < COMMITTING {
            session("insert into bench values ('a row')")?;
            count += 1;
        }
        Ok(count)
    };
    let count = std::thread::scope(|scope| {
        let all = Vec::from_iter((0..sessions).map(|_| scope.spawn(commit)));
        all.into_iter()
            .map(|one| one.join().map_err(|_| anyhow!("a session has panicked"))?)
            .sum::<Result<u32>>()
    })?;
    Ok(f64::from(count) / began.elapsed().as_secs_f64())
}
