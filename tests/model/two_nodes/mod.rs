//! Test bench, not in the product: explores two nodes together.
//!
//! The real [`Machine`](crate::machine::Machine) of both nodes runs with small models of what lies between them: DRBD,
//! Pacemaker, fence-peer, raft's logs, the executors and the messages.
//!
//! Each world is a plain value, and each event that may happen next gives another world. No reachable world may have
//! lost an acknowledged write, or move the pods of a node that runs them.

mod agents;
mod cluster;
mod effect;
mod executor;
mod explore;
mod failed_disks;
mod faults;
mod handler;
mod model;
mod observer;
mod pods;
mod regressions;
mod step;
mod trace;
mod witness;

use std::collections::{BTreeMap, HashMap};

use agents::{Agents, Driver, ModelInput, Mutant};
use explore::{Explored, Search, fair};
use model::*;
use step::Did;
use two_node_ha_config::Config;
use two_node_ha_planner::machine::PeerPorts;

const FAULTS: &[Did] = &[
    Did::PowerCut(0),
    Did::PowerCut(1),
    Did::AgentKilled(0),
    Did::AgentKilled(1),
    Did::AgentGone(0),
    Did::AgentGone(1),
    Did::Paused(0),
    Did::Paused(1),
    Did::LinkLost,
    Did::Partition,
    Did::Sigterm(0),
    Did::Sigterm(1),
    Did::Full(0),
    Did::Full(1),
    Did::Move(0),
    Did::Move(1),
    Did::Relieves(0),
    Did::Relieves(1),
    Did::HandlerReportsLoss(0),
    Did::HandlerReportsLoss(1),
    Did::AnswerIsLost(0),
    Did::AnswerIsLost(1),
    Did::RequestRepeated(0),
    Did::RequestRepeated(1),
    Did::SnapshotDamaged(0),
    Did::SnapshotDamaged(1),
];

/// haone is the voter of epoch 2, hatwo its spare, and both are settled.
fn settled(agents: &Agents, fencing: bool) -> World {
    let mut log = Log::default();
    log.push(Entry::Recovered, 0, 2);
    log.push(Entry::Write, 0, 2);
    let volume = Volume {
        log,
        epoch: 2,
        owner: 0,
        carries: [1; 2],
        done: [true; 2],
        damaged: false,
        tried: false,
        confirmed: 1,
        stray: None,
        taken: None,
        fetched: None,
    };
    let node = Node {
        on: true,
        agent: Agent::Dead,
        machine: 0,
        execution: Execution::Idle,
        pending_inputs: 0,
        handler_event: HandlerEvent::None,
        woken: false,
        report: 0,
        ask_peer: Question::None,
        ask_pacemaker: false,
        ask_promotion: None,
        stage: Stage::Secondary,
        connected: false,
        hold: 0,
        failed: false,
        wanted: false,
        peer_status: PeerStatus::Online,
        quorate: true,
        constraint: None,
        handler: handler::Handler::Quiet,
        suspended: false,
        partial: false,
        diskless: false,
        certain: true,
        volume,
        ahead: false,
        token: false,
        services: false,
        stuck: false,
        leads: [false; 2],
        spare_log: Log::default(),
        spare_made: false,
        spare_epoch: [1; 2],
        highest: 2,
        volume_seen: (2, 0),
        full: false,
        ports: PeerPorts::Open,
        answered: false,
        evidence: pods::Evidence::Spent,
    };
    let voter = Node {
        wanted: true,
        ..node
    };
    let spare = Node {
        spare_made: true,
        spare_epoch: [2; 2],
        volume_seen: (0, 0),
        ..node
    };
    let mut world = World {
        nodes: [voter, spare],
        cable: true,
        network: true,
        linked: true,
        syncing: None,
        split: false,
        acknowledged: log,
        writes: 0,
        faults: 0,
        delays: 0,
        marks: 2,
        tickets: 0,
        newer: None,
        fencing,
        witness: None,
    };
    let mut driver = Driver::new(agents);
    for n in [0, 1] {
        world.nodes[n].agent = Agent::Runs;
        driver.deliver(&mut world, n, ModelInput::Start(n));
    }
    let (mut last, mut way, start) = (HashMap::new(), Vec::new(), world);
    for turn in 1..200 {
        let Some(next) = fair(&mut driver, &world, &mut last, turn) else {
            return world;
        };
        way.push(next);
        assert_eq!(next.broken, None);
        world = next.world;
    }
    for next in way.iter().take(60) {
        println!("{:?}", next.did);
    }
    for n in [0, 1] {
        println!("{:?}", agents.machines.get(world.nodes[n].machine));
    }
    panic!(
        "it does not settle:\n{}",
        trace::render(agents, &start, &way)
    );
}

fn number(name: &str) -> Option<usize> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

fn print(what: &str, explored: &Explored) {
    let Explored {
        worlds,
        depth,
        all,
        machines,
        runs,
        took,
        ..
    } = explored;
    let rate = *worlds as f64 / took.as_secs_f64();
    println!(
        "{what}: {worlds} distinct worlds, {depth} steps deep{}, {machines} machines, {runs} fair runs, \
         {:.1} s, {rate:.0} worlds/s, {} MiB",
        if *all { " (all there are)" } else { "" },
        took.as_secs_f64(),
        memory()
    );
}

/// The peak memory use of this process, in MiB.
fn memory() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let kib = peak.and_then(|peak| peak.split_whitespace().next()?.parse::<usize>().ok());
    kib.unwrap_or(0) / 1024
}

/// Explores two faults, or as many as the environment sets, in every order or with each takeover followed to its end.
fn holds_with_fencing(what: &str, orderly: bool, config: Config) -> Agents {
    // etcd hands no role over, and the agent does not repair its files.
    let is_dqlite = config.k8s.datastore().is_dqlite();
    let mut faults = FAULTS.to_vec();
    faults.retain(|fault| is_dqlite || !matches!(fault, Did::Sigterm(_) | Did::SnapshotDamaged(_)));
    let agents = Agents::new(config, Mutant::None);
    let mut start = settled(&agents, true);
    start.faults = u8::try_from(number("TWO_NODE_HA_MODEL_FAULTS").unwrap_or(2)).unwrap();
    if orderly {
        start.delays = u8::try_from(number("TWO_NODE_HA_MODEL_DELAYS").unwrap_or(0)).unwrap();
    }
    start.writes = 2;
    let most = number("TWO_NODE_HA_MODEL_WORLDS").unwrap_or(1_500_000);
    let depth = number("TWO_NODE_HA_MODEL_DEPTH").unwrap_or(usize::MAX);
    let explored = Search {
        agents: &agents,
        start,
        faults: &faults,
        most,
        depth,
        sample: 16,
        orderly,
        boots: true,
    }
    .run();
    print(what, &explored);
    if let Some((broken, way)) = &explored.found {
        panic!("{broken:?}\n{}", trace::render(&agents, &start, way));
    }
    if !explored.all {
        let Explored {
            worlds,
            depth: steps,
            ..
        } = explored;
        // The last levels are thinned out by an estimate, which may leave the search a little short of its limit.
        assert!(
            worlds >= most / 2 || steps == depth,
            "{what}: only {worlds} worlds"
        );
        two_node_ha_sample::skip::report(&format!(
            "it stopped after {worlds} worlds, {steps} steps deep"
        ));
    }
    agents
}

/// The states that follow each state, one line each, as ARCHITECTURE.md has them.
fn drawn(agents: &Agents) -> String {
    let mut lines: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (from, to) in agents.ways.lock().unwrap().iter() {
        lines.entry(from).or_default().push(to);
    }
    let line = |(from, to): (&str, Vec<&str>)| format!("{from:<17} -> {}\n", to.join(", "));
    lines.into_iter().map(line).collect()
}

#[test]
fn with_fencing_no_order_of_faults_loses_a_write_or_makes_two_voters() {
    drop(holds_with_fencing(
        "with fencing",
        false,
        two_node_ha_planner::world::config(),
    ));
}

#[test]
fn with_fencing_every_takeover_goes_well_to_its_end_wherever_it_is_disturbed() {
    let agents = holds_with_fencing(
        "with fencing, to the end",
        true,
        two_node_ha_planner::world::config(),
    );
    // More faults lead to more changes of state.
    if std::env::vars().any(|(name, _)| name.starts_with("TWO_NODE_HA_MODEL_")) {
        return;
    }
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../ARCHITECTURE.md");
    let text = std::fs::read_to_string(page).unwrap();
    let (before, rest) = text.split_once("<!-- ways -->\n```\n").unwrap();
    let (ways, after) = rest.split_once("```\n").unwrap();
    let drawn = drawn(&agents);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        let text = format!("{before}<!-- ways -->\n```\n{drawn}```\n{after}");
        std::fs::write(page, text).unwrap();
    } else {
        assert_eq!(
            ways, drawn,
            "ARCHITECTURE.md; UPDATE_GOLDEN=1 writes it anew"
        );
    }
}

#[test]
fn with_fencing_every_move_of_etcd_keeps_all_writes_wherever_it_is_disturbed() {
    drop(holds_with_fencing(
        "etcd, to the end",
        true,
        two_node_ha_planner::world::etcd_config(),
    ));
}
