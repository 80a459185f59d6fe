//! The agent while nothing happens.

use super::{COMMAND, SETTLE, Scenario, Stage};
use crate::agent;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::wait::{self, Seen};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::time::Duration;

pub const SCENARIO: Scenario = Scenario {
    name: "idle-agent",
    proves: "a settled agent is woken in 60 s for nothing but the samples of its fitness, its images, its links, its score and k8sd's controllers, a read of its voter's datastore once per interval, and a probe of that datastore's writes after every third read",
    run,
};

/// The measured span. Only here does the lab wait for a fixed time.
const SPAN: Duration = Duration::from_secs(60);

/// The agent's thread that reads the datastore of a voter, and asks a spare's for its watches.
const READER: &str = "datastore";
/// How often that thread reads by default (`agent.health_interval`).
const INTERVAL: Duration = Duration::from_secs(10);
/// After so many reads, the same thread checks that the voter's datastore takes writes.
const READS_PER_PROBE: u64 = 3;
/// How often a spare is asked how its watches are.
const WATCHES: Duration = Duration::from_secs(60);
/// How long the services of a spare may take to start.
const ARRIVAL: Duration = Duration::from_secs(240);
/// An agent counts as idle after this long without an event: longer than the gap between two questions to a
/// starting k8sd.
const STILL: Duration = Duration::from_secs(35);
/// How often a thread may wait within one read: for its time, and for each of the few pieces in which
/// the answer comes.
const WAITS: u64 = 8;

fn run(stage: &mut Stage) -> Result<()> {
    let lab = &stage.lab;
    let mut before = BTreeMap::new();
    for node in NODES {
        // Each minute it asks both agents for their status.
        lab.sh(node, "systemctl stop two-node-ha-notify.timer", COMMAND)?;
        arrived(lab, node)?;
    }
    // A query wakes the agent.
    let voter = agent::voter(lab, SETTLE)?;
    for node in NODES {
        before.insert(node, quiet(lab, node)?);
    }
    crate::progress::step("leaving both agents alone for 60 s", || {
        std::thread::sleep(SPAN);
        Ok(())
    })?;
    let mut reading = Vec::new();
    for node in NODES {
        let interval = if node == voter { INTERVAL } else { WATCHES };
        let reads = SPAN.as_secs() / interval.as_secs() + 1;
        let probes = if node == voter {
            reads.div_ceil(READS_PER_PROBE)
        } else {
            0
        };
        let requests = reads + probes;
        let after = threads(lab, node)?;
        let mut woken = Vec::new();
        for (thread, count) in after {
            let times = count - before[&node].get(&thread).copied().unwrap_or(0).min(count);
            if times > 0 && is_reader(&thread) && times <= requests * WAITS {
                eprintln!(
                    "{node}: {thread} waited {times} times, for {requests} reads and probes at most"
                );
                reading.push(node);
            } else if times > 0 {
                woken.push(format!("{thread} {times} times"));
            }
        }
        ensure!(
            woken.is_empty(),
            "the agent on {node} was woken: {}",
            woken.join(", ")
        );
    }
    ensure!(
        reading.contains(&voter),
        "the datastore of the voter is read, and was not"
    );
    crate::both(|node| lab.sh(node, "systemctl start two-node-ha-notify.timer", COMMAND)).map(drop)
}

/// Waits until systemd has no jobs on a node and no service of the snap is starting. A spare settles earlier: the agent
/// starts its other services without waiting, and each of them wakes the agent later.
fn arrived(lab: &Lab, node: Node) -> Result<()> {
    let script = "systemctl list-jobs --no-legend
        systemctl list-units 'snap.*' --all --plain --no-legend \
            --state=activating,deactivating,reloading";
    wait::until(&format!("systemd on {node} to rest"), ARRIVAL, || {
        let busy = lab.sh(node, script, COMMAND)?;
        Ok(match busy.trim() {
            "" | "No jobs running." => Seen::Ready(()),
            busy => Seen::NotYet(busy.to_owned()),
        })
    })
}

/// The counts once they stop changing. An agent that is never idle fails here.
fn quiet(lab: &Lab, node: Node) -> Result<BTreeMap<String, u64>> {
    let mut last = threads(lab, node)?;
    wait::until(&format!("the agent on {node} to rest"), ARRIVAL, || {
        std::thread::sleep(STILL);
        let now = threads(lab, node)?;
        let woken: Vec<String> = now
            .iter()
            .filter(|(thread, count)| !is_reader(thread) && last.get(*thread) != Some(*count))
            .map(|(thread, _)| thread.clone())
            .collect();
        last = now;
        Ok(if woken.is_empty() {
            Seen::Ready(last.clone())
        } else {
            Seen::NotYet(format!("{} went on", woken.join(", ")))
        })
    })
}

fn is_reader(thread: &str) -> bool {
    thread.ends_with(&format!("({READER})"))
}

/// Voluntary context switches of each thread of the agent: each wake-up ends in one more
/// (proc_pid_status(5)). Threads are named by id and name.
fn threads(lab: &Lab, node: Node) -> Result<BTreeMap<String, u64>> {
    let mut all = count_waits(lab, node)?;
    // They sample the node, containerd's database, k8sd's lease, the links and the promotion score at an interval.
    // The last one serves their connections to the API server.
    all.retain(|thread, _| {
        ![
            "(fitness)",
            "(images)",
            "(controllers)",
            "(links)",
            "(score)",
            "(kubernetes)",
        ]
        .iter()
        .any(|name| thread.ends_with(name))
    });
    Ok(all)
}

fn count_waits(lab: &Lab, node: Node) -> Result<BTreeMap<String, u64>> {
    let script = "pid=$(systemctl show -P MainPID two-node-ha-k8s.service)
        test \"$pid\" -gt 0
        grep -H -E '^(Name|voluntary_ctxt_switches):' /proc/$pid/task/*/status";
    let text = lab.sh(node, script, COMMAND)?;
    let mut names = BTreeMap::new();
    let mut counts = BTreeMap::new();
    for line in text.lines() {
        let (file, rest) = line.split_once(":").context("an odd line of grep")?;
        let id = file
            .split('/')
            .nth(4)
            .context("an odd path in /proc")?
            .to_owned();
        match rest.split_once(':') {
            Some(("Name", name)) => drop(names.insert(id, name.trim().to_owned())),
            Some((_, count)) => drop(counts.insert(id, count.trim().parse::<u64>()?)),
            None => {}
        }
    }
    ensure!(!counts.is_empty(), "the agent on {node} has no threads");
    Ok(counts
        .into_iter()
        .map(|(id, n)| {
            (
                format!(
                    "thread {id} ({})",
                    names.get(&id).map_or("", String::as_str)
                ),
                n,
            )
        })
        .collect())
}
