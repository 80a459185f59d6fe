//! The administrator moves the voter.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::watch::Watch;
use crate::demo::writer::{Ack, Writer, outage};
use crate::snap::Datastore;
use crate::wait::{self, Seen};
use crate::{agent, progress};
use anyhow::{Result, bail, ensure};
use std::time::{Duration, SystemTime};

pub const SCENARIO: Scenario = Scenario {
    name: "planned-move",
    proves: "a planned move loses no write and restarts only the databases; on etcd no later request fails, and no watch misses an event",
    run,
};

/// What the cluster's users have noticed of a move.
#[derive(Debug)]
pub struct Cost {
    pub outage: Duration,
    /// A line for each failed write, except one through each node, which was under way at the stop.
    pub failed: Vec<String>,
    /// A line for each watch that has missed events.
    pub missed: Vec<String>,
    pub restarted: Vec<String>,
}

/// Moves the role away from a node, with a writer and a watch on each.
pub fn move_under_writes(stage: &mut Stage, from: Node, prefix: &str) -> Result<Cost> {
    let (lab, to) = (&stage.lab, from.peer());
    let supervisor = lab.status()?.supervisor;
    let writers = NODES.map(|node| Writer::patient(supervisor, &format!("{prefix}-{node}"), node));
    let write_through_both = || {
        writers[0].wait_after(SystemTime::now(), SETTLE)?;
        writers[1].wait_after(SystemTime::now(), SETTLE)
    };
    let since = write_through_both()?.revision;
    let refused = writers.each_ref().map(Writer::refused);
    let watches = NODES.map(|node| Watch::start(supervisor, node, prefix.into(), since));
    let mut restarted = list_services(lab)?;
    progress::step(&format!("moving the voter to {to}"), || {
        lab.run(to, &["two-node-ha", "move", to.name()], SETTLE)
    })?;
    agent::wait_for(lab, to, "the voter", SETTLE, agent::Status::is_voter)?;
    agent::spare(lab, from, SETTLE)?;
    write_through_both()?;
    let failures = |(writer, before): (&Writer, usize)| {
        vec![writer.refusal(); writer.refused().saturating_sub(before + 1)]
    };
    let failed = writers.iter().zip(refused).flat_map(failures).collect();
    let acks: Vec<Ack> = writers.into_iter().flat_map(Writer::stop).collect();
    let events: Vec<u64> = acks
        .iter()
        .map(|ack| ack.revision)
        .filter(|one| *one > since)
        .collect();
    let wait_for_events = |watch: &Watch| {
        wait::quietly("all events", Duration::from_secs(10), || {
            Ok(watch.flaw(&events).map_or(Seen::Ready(()), Seen::NotYet))
        })
    };
    let missed = watches
        .iter()
        .filter_map(|watch| Some(wait_for_events(watch).err()?.to_string()))
        .collect();
    let after = list_services(lab)?;
    restarted.retain(|one| !after.contains(one));
    let cost = Cost {
        outage: outage(&acks),
        failed,
        missed,
        restarted,
    };
    stage.acks.extend(acks);
    Ok(cost)
}

/// Node, unit and process of each API server, kubelet and containerd.
fn list_services(lab: &Lab) -> Result<Vec<String>> {
    let show = [
        "systemctl",
        "show",
        "--property=Id,MainPID",
        "snap.*kube-apiserver.service",
        "snap.*kubel*.service",
        "snap.*containerd.service",
    ];
    let mut all = Vec::new();
    for node in NODES {
        let said = lab.run(node, &show, COMMAND)?;
        ensure!(said.contains("kubel"), "{node} has no kubelet: {said}");
        all.extend(
            said.trim()
                .split("\n\n")
                .map(|unit| format!("{node} {}", unit.replace('\n', " "))),
        );
    }
    all.retain(|unit| !unit.contains("MainPID=0"));
    Ok(all)
}

fn run(stage: &mut Stage) -> Result<()> {
    let from = agent::voter(&stage.lab, SETTLE)?;
    let cost = move_under_writes(stage, from, "move")?;
    let (lab, to) = (&stage.lab, from.peer());
    let is_unnoticed = cost.failed.is_empty() && cost.missed.is_empty();
    if !cost.restarted.is_empty() {
        let why = "journalctl -b -u two-node-ha-k8s | grep -B2 'stopped too' | tail -n 3";
        let why = lab.sh(from, why, COMMAND).unwrap_or_default();
        bail!("the move has restarted {:#?}\n{why}", cost.restarted);
    }
    ensure!(
        is_unnoticed || lab.datastore() != Datastore::Etcd,
        "{cost:#?}"
    );
    if lab.datastore() == Datastore::Etcd {
        // The old voter's forwarder has had the port before there was an etcd to forward to.
        let held = "journalctl -b -u two-node-ha-forwarder -o cat | tac | sed '/^listening on/q' | grep 'kept waiting'";
        lab.sh(from, held, COMMAND)?;
        lab.sh(
            to,
            "grep -qzx ETCD_MAX_WALS=1 /proc/$(systemctl show -P MainPID snap.k8s.etcd)/environ",
            COMMAND,
        )?;
    }
    let fenced = lab
        .status()?
        .fencings
        .iter()
        .filter(|f| f.target == from.name())
        .count();
    let booted = lab.status()?.node(from).on;
    ensure!(
        booted,
        "{from} was powered off by a planned move ({fenced} fencings so far)"
    );
    // The constraint of the move is gone: nothing keeps the voter from moving again.
    let rules = lab.run(to, &["cibadmin", "-Q", "-o", "constraints"], COMMAND)?;
    ensure!(
        !rules.contains("cli-"),
        "a constraint of the move is left behind:\n{rules}"
    );
    stage.check_writes()
}
