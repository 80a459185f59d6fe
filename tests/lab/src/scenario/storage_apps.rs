//! Four applications on the storage at once.

use super::administrator::kubectl;
use super::{SETTLE, Scenario, Stage, switch_on};
use crate::application::api::{Api, until};
use crate::application::{Clerk, Store, shop, wait_for_scheduling};
use crate::cluster::NODES;
use crate::{agent, host, image};
use anyhow::{Result, ensure};
use std::process::Command;
use std::time::SystemTime;

pub const SCENARIO: Scenario = Scenario {
    name: "storage-apps",
    proves: "PostgreSQL, MariaDB, Redis and a program on a subPath, two with a budget, keep all that they have confirmed through moves, maintenance and cuts",
    run,
};

const MANIFEST: &str = include_str!("../application/others.yaml");

fn install(stage: &Stage) -> Result<()> {
    let (lab, places) = (&stage.lab, stage.lab.places());
    let base = image::base(places, stage.plan.suite)?;
    let debs = image::debs(
        places,
        &base,
        &["busybox-static", "mariadb-server-core", "redis-server"],
    )?;
    for node in NODES {
        host::run_long(
            Command::new(places.guest().join("applications/build.sh")).args([
                &debs,
                &base,
                &places.node(node.name()).join("host"),
            ]),
        )?;
        lab.sh(node, "ctr --namespace k8s.io images import /host/applications.tar; rm /host/applications.tar; sync", SETTLE)?;
    }
    let voter = agent::voter(lab, SETTLE)?;
    kubectl(lab, voter, "apply --validate=false", MANIFEST)?;
    let api = Api::of(lab, voter)?;
    for (claim, size) in [("mariadb", "100Mi"), ("redis", "8Mi"), ("ledger", "8Mi")] {
        shop::wait_for_size(api, claim, size)?;
        wait_for_scheduling(api, claim)?;
    }
    for sql in [
        "create database if not exists shop",
        "create table if not exists shop.sales (id text) engine=InnoDB",
    ] {
        until("MariaDB", || Store::MariaDb.query(lab, voter, sql))?;
    }
    Ok(())
}

fn run(stage: &mut Stage) -> Result<()> {
    install(stage)?;
    let (lab, mut voter) = (&stage.lab, agent::voter(&stage.lab, SETTLE)?);
    let stores = [Store::SHOP, Store::MariaDb, Store::Redis, Store::Ledger];
    let clerks = stores
        .iter()
        .map(|store| Clerk::start_in(lab, *store, voter, 6))
        .collect::<Result<Vec<_>>>()?;
    let (mut moves, mut maintenances) = (Vec::new(), Vec::new());
    let events = "move maintenance cut move cut move maintenance cut move cut move cut".split(' ');
    for event in events.take(stage.length.choose(3, 12) as usize) {
        let (from, to, fencings) = (voter, voter.peer(), lab.status()?.fencings.len());
        let command = |words: String| {
            lab.sh(to, &format!("two-node-ha {words} 2>&1"), 2 * SETTLE)
                .inspect(|said| eprint!("{said}"))
        };
        let hand_over = |words| {
            let began = SystemTime::now();
            let said = command(words)?;
            let seconds = began.elapsed()?.as_secs_f64();
            eprintln!("measured: {event}: {seconds:.1} s");
            ensure!(
                said.contains("the pods with claims run") && !said.contains("warning"),
                "{said}"
            );
            Store::MariaDb.query(lab, to, "select 1").map(|_| seconds)
        };
        match event {
            "move" => moves.push(hand_over(format!("move {to}"))?),
            "maintenance" => {
                maintenances.push(hand_over(format!("maintenance on {from}"))?);
                command(format!("maintenance off {from}"))?;
            }
            _ => drop(lab.cut(from)?),
        }
        let now = SystemTime::now();
        clerks
            .iter()
            .try_for_each(|clerk| clerk.wait_for_row(to, now).map(drop))?;
        ensure!(
            event == "cut" || lab.status()?.fencings.len() == fencings,
            "a node was fenced"
        );
        switch_on(lab, from)?;
        agent::spare(lab, from, SETTLE)?;
        shop::wait_for_replica(lab, to)?;
        crate::application::settle(lab)?;
        voter = to;
    }
    let mean = |all: Vec<f64>| all.iter().sum::<f64>() / all.len() as f64;
    eprintln!(
        "measured: `maintenance on` takes {:.2} times as long as `move`",
        mean(maintenances) / mean(moves)
    );
    clerks
        .into_iter()
        .try_for_each(|clerk| clerk.finish(lab).map(drop))?;
    kubectl(lab, voter, "delete", MANIFEST)
}
