//! Measures idle writes, and a power cut at each size, on one datastore after the other.

use super::comparison::{Column, Comparison};
use super::takeover::{TIMELINE, bring_back, machine, patience};
use super::{Order, chosen, latency, phases};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{Writer, missing};
use crate::fill::{self, Filler};
use crate::form::Room;
use crate::journal::{epoch, journal};
use crate::places::Places;
use crate::scenario::{Length, SETTLE, Stage, in_sync};
use crate::snap::{ApiServer, Datastore};
use crate::{agent, artefacts, progress, up};
use anyhow::{Context, Result, ensure};
use std::time::SystemTime;

/// Writes that each node has acknowledged before a cut.
const BEFORE: usize = 20;

/// Prints the table whenever it has grown, and at the end. After a failure the other datastore is still measured.
pub fn run(places: &Places, plan: &up::Plan, order: &Order) -> Result<()> {
    let mut table = Comparison::default();
    let mut outcome = Ok(());
    for datastore in chosen(&order.only, &[Datastore::Etcd, Datastore::K8sDqlite]) {
        let mut plan = plan.clone();
        plan.snap.datastore = datastore;
        plan.room = Room::usual(datastore);
        order.make_room(&mut plan);
        let measured = Stage::raise(places, &plan, Length::Smoke).and_then(|mut stage| {
            measure(&mut stage, &order.sizes(), &mut table)
                .inspect_err(|_| artefacts::collect(&stage.lab, &format!("bench-{datastore}")))
        });
        let measured = measured.with_context(|| format!("measure {datastore}"));
        outcome = outcome.and(measured.inspect_err(|error| eprintln!("{error:#}")));
    }
    let server = match plan.snap.api_server {
        ApiServer::Real => "the real",
        ApiServer::StandIn => "the stand-in for",
    };
    println!("\n{table}\nthrough {server} kube-apiserver, {}", machine());
    outcome
}

fn measure(stage: &mut Stage, sizes: &[u32], table: &mut Comparison) -> Result<()> {
    stage.settle()?;
    let lab = &stage.lab;
    let voter = whole(lab)?;
    let corosync = lab.read(voter, "/etc/corosync/corosync.conf")?;
    let patience = patience(&corosync.unwrap_or_default()).context("Corosync has no token")?;
    println!(
        "{}: Corosync's token and consensus are {patience:.1} s together",
        lab.datastore()
    );
    let supervisor = lab.status()?.supervisor;
    let idle = progress::step("timing writes", || latency::measure(supervisor, voter))?;
    table.idle.push((lab.datastore(), idle));
    println!("\n{table}{}", machine());

    let mut filler = Filler::default();
    let mut dead = None;
    for &mb in sizes {
        if let Some(node) = dead {
            // Before the filling, which would otherwise have to be resynced. Its API server starts meanwhile.
            bring_back(&stage.lab, node)?;
            in_sync(&stage.lab, node.peer())?;
        }
        filler.fill(&stage.lab, mb)?;
        dead = Some(cut(stage, mb, table)?);
    }
    Ok(())
}

/// Waits for the spare, equal copies and two ready API servers. Returns the voter.
pub fn whole(lab: &Lab) -> Result<Node> {
    let voter = agent::voter(lab, SETTLE)?;
    agent::spare(lab, voter.peer(), SETTLE)?;
    in_sync(lab, voter)?;
    progress::step("waiting for both API servers", || {
        NODES.into_iter().try_for_each(|node| {
            lab.run(node, &["lab-cluster", "wait", "--timeout=5m"], SETTLE)
                .map(drop)
        })
    })?;
    Ok(voter)
}

/// Cuts the voter's power under one stream of writes to each node, and adds the column. Returns the dead node.
fn cut(stage: &mut Stage, filled: u32, table: &mut Comparison) -> Result<Node> {
    let lab = &stage.lab;
    let supervisor = lab.status()?.supervisor;
    let voter = whole(lab)?;
    let survivor = voter.peer();
    let size = fill::size(lab, voter)?;
    let [to_voter, to_survivor] = [voter, survivor]
        .map(|node| Writer::faithful(supervisor, &format!("cut{filled}-{node}"), node));
    to_voter.wait_count(BEFORE, SETTLE)?;
    to_survivor.wait_count(BEFORE, SETTLE)?;
    let cut = SystemTime::now();
    let dead = lab.cut(voter)?;
    stage.acks.extend(to_voter.stop());
    let first = to_survivor.wait_after(dead, SETTLE)?;
    stage.acks.extend(to_survivor.stop());

    agent::wait_for(lab, survivor, "the voter", SETTLE, agent::Status::is_voter)?;
    let records = journal(lab, survivor, cut)?;
    table.cuts.push(Column {
        datastore: lab.datastore(),
        filled,
        size,
        rows: phases::rows(&records, epoch(cut), epoch(first.acked)),
    });
    println!("\n{table}{}", machine());
    // The timeline explains the figures.
    eprint!(
        "{}",
        lab.try_run(survivor, &["two-node-ha", "timeline"], TIMELINE)?
            .out
    );
    let lost = missing(supervisor, survivor, &stage.acks)?;
    ensure!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");
    eprintln!("none of {} acknowledged writes is lost", stage.acks.len());
    Ok(voter)
}
