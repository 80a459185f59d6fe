//! One round: continuous writes and random faults. The only intervention is to switch nodes on.

use super::draw::{self, Blow};
use super::judge::{history, leftovers};
use super::leases::{self, Change, Leases};
use super::record::{Record, Verdict};
use super::scene::{Scene, Story, strike};
use crate::application::{self, pod_log};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{self, Ack, Writer};
use crate::fill::Filler;
use crate::journal::epoch;
use crate::scenario::{COMMAND, SETTLE, Stage, copies_are_the_same};
use crate::snap::ApiServer;
use crate::wait::{self, Seen};
use crate::{agent, drbd, interrupt, members};
use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

/// The pause after each acknowledged write. Writes must be frequent enough to reveal a second's outage, and few enough
/// to list them all after each round.
const PACE: Duration = Duration::from_millis(150);

/// A write through the real API server takes so many times as much of a node's processor, so the pauses are longer.
const REAL_API_COST: u32 = 6;

/// A healthy cluster must still be healthy after this time, because a fault's effects may show late.
const AGAIN: Duration = Duration::from_secs(4);

/// The pause between two checks of an unhealthy cluster.
const LOOK: Duration = Duration::from_secs(1);

/// After so many rounds DRBD compares both copies of the volume, block by block.
const COMPARED: u32 = 5;

/// A round to be played, as a lane receives it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// The campaign's seed.
    pub seed: u64,
    /// The round's number.
    pub round: u32,
    /// The faults to draw from; empty means all.
    pub faults: Vec<String>,
    /// MB in the datastore before the first round.
    pub size: u32,
    /// The directory for the round's record.
    pub dir: PathBuf,
    /// Digest of the package.
    pub package: String,
}

/// Plays the round and saves its record. Fails on any flaw, or without a cluster to begin with.
pub fn play(order: &Order, stage: &mut Stage) -> Result<()> {
    let blows = draw::round(order.seed, order.round, &order.faults)?;
    stage.settle().context("before the round itself")?;
    if stage.usual.is_none() {
        if order.size > 1 {
            Filler::default().fill(&stage.lab, order.size)?;
            stage.settle()?;
        }
        stage.usual = Some(leftovers::list(&stage.lab)?);
    }
    let mut record = Record {
        round: order.round,
        seed: order.seed,
        package: order.package.clone(),
        began: epoch(SystemTime::now()),
        faults: blows
            .iter()
            .map(|blow| blow.fault.name.to_owned())
            .collect(),
        ..Record::default()
    };
    let story = Story::begin();
    if let Err(error) = struck(blows, stage, &story, &mut record) {
        story.say(format!("{error:#}"));
        record.verdict.broken = Some(format!("{error:#}"));
    }
    // An interrupted round proves nothing, and is played again.
    interrupt::give_way();
    record.story = story.told();
    record.keep(&order.dir)?;
    let flaws = record.verdict.flaws();
    ensure!(flaws.is_empty(), flaws.join("\n"));
    Ok(())
}

fn struck(blows: Vec<Blow>, stage: &mut Stage, story: &Story, record: &mut Record) -> Result<()> {
    let lab = &stage.lab;
    let supervisor = lab.status()?.supervisor;
    let voter = agent::voter(lab, COMMAND)?;
    if lab.snap().workloads {
        // Each node has the pods in every other round.
        application::gather(lab, NODES[usize::from(record.round % 2 == 0)])?;
    }
    lab.auto_boot(true)?;
    let slower = match lab.snap().api_server {
        ApiServer::Real => REAL_API_COST,
        ApiServer::StandIn => 1,
    };
    let prefix = format!("r{:04}", record.round);
    let writer = Writer::paced(supervisor, &prefix, PACE * slower);
    let leases = Leases::start(supervisor, &prefix, slower);
    writer.wait_count(10, COMMAND)?;
    let began = SystemTime::now();
    let start = Instant::now();
    story.say(format!("{voter} is the voter"));
    let struck: Vec<Result<()>> = std::thread::scope(|scope| {
        let begin = |blow: Blow| {
            let scene = Scene {
                lab,
                voter,
                dice: blow.dice,
                story,
            };
            scope.spawn(move || strike(blow.fault, blow.after, scene))
        };
        // Start all faults before waiting for the first.
        let blows: Vec<_> = blows.into_iter().map(begin).collect();
        let ended = blows.into_iter().map(std::thread::ScopedJoinHandle::join);
        ended
            .map(|blow| blow.unwrap_or_else(|_| bail!("a fault panicked")))
            .collect()
    });
    let whole = whole_twice(lab, story);
    let whole_after = start.elapsed().as_secs_f64();
    let served = match &whole {
        Ok(_) => writer.wait_after(SystemTime::now(), COMMAND).map(drop),
        Err(error) => Err(anyhow!("{error:#}")),
    };
    if let Err(error) = &served {
        story.say(format!("{error:#}"));
    }
    lab.auto_boot(false)?;
    let changes = leases.stop();
    let acks = writer.stop();
    record.writes = by_second(&acks, began);
    record.verdict = Verdict {
        acknowledged: acks.len(),
        outage: writer::outage(&acks).as_secs_f64(),
        whole_after,
        manual: served.err().map(|error| format!("{error:#}")),
        ..Verdict::default()
    };
    stage.acks.extend(acks);
    judge(stage, &changes, story, record)?;
    struck.into_iter().collect()
}

/// Asks both nodes, whatever became of them.
fn judge(stage: &Stage, changes: &[Change], story: &Story, record: &mut Record) -> Result<()> {
    let (lab, verdict) = (&stage.lab, &mut record.verdict);
    let mut acks = stage.acks.clone();
    acks.extend(changes.iter().map(|change| change.ack.clone()));
    verdict.changed = changes.len();
    verdict.forked = history::forked(&acks);
    verdict.disordered = history::disordered(&acks);
    verdict.disordered.extend(leases::parted(changes));
    verdict.twice = pod_log::twice(&pod_log::runs(lab)?);
    let supervisor = lab.status()?.supervisor;
    for node in NODES {
        let missing = writer::missing(supervisor, node, &stage.acks).and_then(|mut keys| {
            keys.extend(leases::missing(lab, node, changes)?);
            Ok(keys)
        });
        match missing {
            Ok(lost) => verdict
                .lost
                .extend(lost.into_iter().map(|key| format!("{key} on {node}"))),
            // A cluster that needs an administrator may be unable to answer.
            Err(_) if verdict.manual.is_some() => {
                story.say(format!("{node} does not list its keys"))
            }
            Err(error) => return Err(error),
        }
    }
    if verdict.manual.is_some() {
        return Ok(());
    }
    let usual = stage.usual.as_ref().context("nothing to compare with")?;
    let mut left = Vec::new();
    // A takeover's leftovers go when the peer is back, which the agents may learn a little later.
    let gone = wait::quietly("nothing to be left behind", COMMAND, || {
        // Leftovers do not count as gone while a node does not answer.
        left = match leftovers::list(lab) {
            Ok(now) => leftovers::new(usual, &now),
            Err(error) => vec![format!("{error:#}")],
        };
        Ok(match left.is_empty() {
            true => Seen::Ready(()),
            false => Seen::NotYet(left.join("; ")),
        })
    });
    if gone.is_err() {
        verdict.leftovers = left;
    }
    record.agents = leftovers::agents(lab)?;
    if record.round % COMPARED == 0 {
        copies_are_the_same(lab).context("compare both copies of the volume")?;
    }
    Ok(())
}

/// Waits until the cluster is healthy, and still is a little later.
fn whole_twice(lab: &Lab, story: &Story) -> Result<Node> {
    let mut since: Option<Instant> = None;
    let mut told = String::new();
    wait::quietly("the cluster to be whole without a person", SETTLE, || {
        // Each check costs the nodes a tenth of a second that they need to recover.
        std::thread::sleep(LOOK);
        let seen = whole(lab, story)?;
        let words = match &seen {
            Seen::Ready(voter) => {
                format!("whole: {voter} is the voter, {} the spare", voter.peer())
            }
            Seen::NotYet(words) => words.clone(),
        };
        // The reasons change with each step, so only a failed wait reports them.
        let states = words.split(": ").take(2).collect::<Vec<_>>().join(": ");
        if states != told {
            story.say(states.clone());
            told = states;
        }
        Ok(match seen {
            Seen::Ready(voter) if since.get_or_insert_with(Instant::now).elapsed() > AGAIN => {
                Seen::Ready(voter)
            }
            Seen::Ready(_) => Seen::NotYet(words),
            Seen::NotYet(words) => {
                since = None;
                Seen::NotYet(words)
            }
        })
    })
}

/// Checks the cluster's health once, and switches on nodes that are off.
fn whole(lab: &Lab, story: &Story) -> Result<Seen<Node>> {
    for node in lab.status()?.nodes {
        if !node.on {
            let why = node.off_because.unwrap_or_default();
            // A kernel panic fails the round: no fault asks for one.
            ensure!(!why.contains("its kernel ended"), "{}: {why}", node.name);
            story.say(format!("{} is off ({why}), and switched on", node.name));
            let _ = lab.boot(Node::parse(&node.name)?, &[]);
        }
    }
    if !story.settle_debts(lab) {
        return Ok(Seen::NotYet(
            "what was done to a node is to be taken back".to_owned(),
        ));
    }
    let mut states = Vec::new();
    for node in NODES {
        match agent::status(lab, node) {
            Ok(status) => states.push((node, status)),
            Err(_) => return Ok(Seen::NotYet(format!("{node} does not answer"))),
        }
    }
    let voter = states
        .iter()
        .find(|(_, status)| status.is_voter())
        .map(|(node, _)| *node);
    let Some(voter) = voter.filter(|_| states.iter().any(|(_, status)| status.is_spare())) else {
        let names = states
            .iter()
            .map(|(node, status)| format!("{node} is {}", status.state));
        let words = states.iter().map(|(_, status)| status.words());
        let (names, words): (Vec<_>, Vec<_>) = (names.collect(), words.collect());
        return Ok(Seen::NotYet(format!(
            "{}: {}",
            names.join(", "),
            words.join(" | ")
        )));
    };
    // A node may be fenced during the query. The check is then repeated.
    let apart = drbd::seen(lab, voter).and_then(|copies| match copies.is_equal() {
        true => members::apart_now(lab),
        false => Ok(Some(format!("the copies of the volume: {copies}"))),
    });
    let apart = apart.and_then(|apart| match apart {
        None if lab.snap().workloads => application::is_whole(lab, voter)
            .context("the application")
            .map(|()| None),
        apart => Ok(apart),
    });
    Ok(match apart {
        Ok(None) => Seen::Ready(voter),
        Ok(Some(why)) => Seen::NotYet(why),
        Err(error) => Seen::NotYet(format!("{error:#}")),
    })
}

/// Acknowledged writes in each second since then.
fn by_second(acks: &[Ack], since: SystemTime) -> Vec<u32> {
    let mut seconds = Vec::new();
    for ack in acks {
        let Ok(after) = ack.acked.duration_since(since) else {
            continue;
        };
        let second = usize::try_from(after.as_secs()).unwrap_or_default();
        if seconds.len() <= second {
            seconds.resize(second + 1, 0);
        }
        seconds[second] += 1;
    }
    seconds
}
