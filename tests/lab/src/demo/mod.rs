//! The demonstration: the primary loses its power under a stream of writes, and the survivor serves
//! every acknowledged one. With workloads, it ends when the application answers again.

mod away;
pub mod http;
mod kubectl;
pub mod watch;
pub mod writer;

use crate::agent;
use crate::application::api::each;
use crate::client::Lab;
use crate::cluster::Node;
use crate::journal::epoch;
use crate::snap::Datastore;
use anyhow::{Context as _, Result, bail, ensure};
use away::Away;
use serde_json::Value;
use std::time::{Duration, Instant, SystemTime};
use writer::{Ack, Writer};

/// Acknowledged writes before the cut.
const BEFORE: usize = 200;

/// Acknowledged writes after the failover, to show that the survivor goes on.
const AFTER: usize = 20;

/// From the cut to the first accepted write. Far above what it takes: a time-out, not a goal.
const FAILOVER_LIMIT: Duration = Duration::from_secs(420);

/// From then to the last word about it: the voter is confirmed after its first write at times.
const LAST_STEP: Duration = Duration::from_secs(60);

/// What one power cut did.
pub struct Outcome {
    /// The node that took over.
    pub survivor: Node,
    /// The moment of the cut.
    pub cut: SystemTime,
    /// Writes under way at the cut.
    pub in_flight: usize,
    /// All acknowledged writes.
    pub acks: Vec<Ack>,
    /// The first write that the survivor accepted.
    pub first: Ack,
    /// Keys of acknowledged writes that the survivor does not have.
    pub lost: Vec<String>,
    /// The application, in a lab with workloads.
    away: Option<Away>,
}

/// Cuts the power of the voter under writes, waits for the survivor, reads everything back.
///
/// # Errors
/// When there is no voter, or the survivor does not serve in time.
pub fn fail_over(lab: &Lab) -> Result<Outcome> {
    let supervisor = lab.status()?.supervisor;
    let voter = agent::voter(lab, Duration::from_secs(120))?;
    let survivor = voter.peer();
    let visitor = away::prepare(lab, voter)?;
    let now = SystemTime::now();
    let prefix = format!("w{:x}", epoch(now) as u64);
    let writer = Writer::start(supervisor, &prefix);
    writer.wait_count(BEFORE, Duration::from_secs(180))?;
    let before = kubectl::write(lab, voter, &format!("{prefix}-before"))?;
    let in_flight = in_flight(&writer)?;
    let cut = SystemTime::now();
    let dead = lab.cut(voter)?;
    eprintln!("the power of {voter}, the voter, is cut; {in_flight} writes are under way");
    // A write sent before the cut may be answered by nobody or by the dying node: neither shows the
    // survivor at work.
    let watcher = Writer::faithful(supervisor, &format!("{prefix}s"), survivor);
    let first = watcher.wait_after(dead, FAILOVER_LIMIT)?;
    let more = writer.count() + AFTER;
    writer.wait_count(more, Duration::from_secs(120))?;
    let mut acks = writer.stop();
    acks.extend(watcher.stop());
    let away = visitor
        .map(|visitor| Away::until_back(lab, visitor, survivor))
        .transpose()?;
    acks.extend(before);
    acks.extend(kubectl::write(lab, survivor, &format!("{prefix}-after"))?);
    let lost = writer::missing(supervisor, survivor, &acks)?;
    Ok(Outcome {
        survivor,
        cut,
        in_flight,
        acks,
        first,
        lost,
        away,
    })
}

/// Waits for a moment with writes under way: the interesting ones are those that a cut interrupts.
fn in_flight(writer: &Writer) -> Result<usize> {
    for _ in 0..10_000 {
        let now = writer.in_flight();
        if now > 0 {
            return Ok(now);
        }
        std::thread::sleep(Duration::from_micros(200));
    }
    bail!("the writers stand still")
}

/// What `two-node-ha timeline` has to know of a takeover after a power cut. It knows it by other people's
/// words, which they may change.
const TOLD: [&str; 6] = [
    "a membership without the peer",
    "the peer is fenced",
    "promoted",
    "the services that write the databases are stopped",
    "the volume is mounted",
    "the voter works",
];

/// The same in a lab with workloads. The leases are not among them: a slow takeover finds them expired.
const TOLD_OF_APPLICATION: [&str; 4] = [
    "the address is here",
    "the peer is marked out of service",
    "its pods are evicted, and deleted",
    "the last pod is ready",
];

/// The same for each datastore.
const fn told_of(datastore: Datastore) -> &'static [&'static str] {
    match datastore {
        Datastore::Etcd => &[
            "record that etcd belongs to this node",
            "has read its database",
            "takes requests",
        ],
        Datastore::K8sDqlite | Datastore::Microk8s => &[
            "recover k8s-dqlite with this node as only voter",
            "has read its database",
            "takes requests",
        ],
    }
}

/// The takeover, as the survivor's `two-node-ha timeline` has it. Its last moment may come after the first
/// write.
fn timeline(lab: &Lab, outcome: &Outcome) -> Result<Value> {
    let until = Instant::now() + LAST_STEP;
    loop {
        let argv = ["two-node-ha", "timeline", "--json"];
        let text = lab.run(outcome.survivor, &argv, LAST_STEP)?;
        let mut said: Value = serde_json::from_str(&text).context("the JSON of the timeline")?;
        let last = said["takeovers"][0].take();
        let untold = |what: &&&str| {
            let mut moments = each(&last["moments"]).chain(each(&last["workloads"]));
            !moments.any(|moment| moment["what"] == **what)
        };
        let missing: Vec<&&str> = TOLD
            .iter()
            .chain(told_of(lab.datastore()))
            .chain(TOLD_OF_APPLICATION.iter().filter(|_| lab.snap().workloads))
            .filter(untold)
            .collect();
        if last["works"] == true && missing.is_empty() {
            return Ok(last);
        }
        ensure!(
            Instant::now() < until,
            "the timeline lacks {missing:?}: {last:#}"
        );
        std::thread::sleep(Duration::from_millis(500));
    }
}

/// Prints the timeline and the verdict; the exit code.
///
/// # Errors
/// When the survivor's journal does not tell of the takeover.
pub fn report(lab: &Lab, outcome: &Outcome) -> Result<i32> {
    ensure!(
        outcome.first.by == outcome.survivor,
        "a dead node acknowledged a write"
    );
    let took = timeline(lab, outcome)?;
    let began = took["began"].as_f64().context("no beginning")?;
    let cut = epoch(outcome.cut);
    ensure!(
        (cut..epoch(outcome.first.acked)).contains(&began),
        "the power was cut at {cut}, and the timeline is of another takeover: {took:#}"
    );
    println!(
        "\nThe power was cut under {} writes, {:.1} s before the survivor's first word of it.",
        outcome.in_flight,
        began - cut
    );
    let text = lab.run(outcome.survivor, &["two-node-ha", "timeline"], LAST_STEP)?;
    println!("\n$ two-node-ha timeline\n{text}");
    let acknowledged = outcome.acks.len();
    let lost = outcome.lost.len();
    for key in outcome.lost.iter().take(20) {
        println!("LOST: {key}");
    }
    println!(
        "acknowledged {acknowledged}, surviving {}, lost {lost}, failover {:.1} s",
        acknowledged - lost,
        epoch(outcome.first.acked) - cut
    );
    if let Some(away) = &outcome.away {
        away.report(outcome.cut, outcome.first.acked);
    }
    Ok(i32::from(lost > 0 || acknowledged < BEFORE))
}
