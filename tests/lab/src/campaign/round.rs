//! One round: continuous writes and random faults. The only intervention is to switch nodes on.

use super::draw::{self, Blow};
use super::judge::onlookers::Onlookers;
use super::judge::{history, leftovers};
use super::kind::Kind;
use super::leases::{self, Change, Leases};
use super::record::{Record, Verdict};
use super::scene::{Scene, Story, strike};
use super::whole::whole_twice;
use crate::application::{self, Clerk, pod_log};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::writer::{self, Ack, Writer};
use crate::fill::Filler;
use crate::journal::epoch;
use crate::scenario::{COMMAND, Stage, copies_are_verified};
use crate::wait::{self, Seen};
use crate::{agent, interrupt, released};
use anyhow::{Context, Result, anyhow, bail, ensure};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

/// The pause after each acknowledged write. Writes must be frequent enough to reveal a second's outage, and few enough
/// to list them all after each round.
const PACE: Duration = Duration::from_millis(150);

/// After so many rounds, and after each upgrade, DRBD compares both copies of the volume, block by block.
const COMPARED: u32 = 5;

/// A round to be played, as a lane receives it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Order {
    /// The campaign's seed.
    pub seed: u64,
    /// The round's number.
    pub round: u32,
    /// What the faults are drawn by: a seed, and the round's number among those of its kind of cluster.
    pub draw: (u64, u32),
    /// The faults to draw from.
    pub faults: Vec<String>,
    /// Whether a second fault may be drawn.
    pub second_fault: bool,
    /// Whether the first fault stays unrepaired while a second one strikes.
    pub overlaps: bool,
    /// MB in the datastore before the first round.
    pub size: u32,
    /// The directory for the round's record.
    pub dir: PathBuf,
    /// Digest of the package.
    pub package: String,
}

impl Order {
    /// The round's faults.
    pub(super) fn blows(&self) -> Result<Vec<Blow>> {
        if self.overlaps {
            return draw::overlap(self.draw.0, self.draw.1);
        }
        let mut blows = draw::round(self.draw.0, self.draw.1, &self.faults)?;
        if !self.second_fault {
            blows.truncate(1);
        }
        Ok(blows)
    }
}

/// Plays the round and saves its record. Fails on any flaw, or without a cluster to begin with.
pub fn play(order: &Order, stage: &mut Stage) -> Result<()> {
    let blows = order.blows()?;
    if stage.plan.from.is_none() {
        stage.settle().context("before the round itself")?;
        if stage.usual.is_none() {
            if order.size > 1 {
                Filler::default().fill(&stage.lab, order.size)?;
                stage.settle()?;
            }
            stage.usual = Some(leftovers::list(&stage.lab)?);
        }
    }
    let mut record = Record {
        round: order.round,
        seed: order.seed,
        kind: Kind {
            from: stage.plan.from,
            ..Kind::of(stage.plan.suite, stage.plan.snap)
        },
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
    if lab.snap().workloads {
        // Each node has the pods in every other round.
        let node = NODES[usize::from(record.round % 2 == 0)];
        application::gather(lab, node)?;
        story.say(format!("{node} has the pods"));
    }
    lab.auto_boot(true)?;
    let slower = lab.snap().write_cost();
    let prefix = format!("r{:04}", record.round);
    let writer = Writer::paced(supervisor, &prefix, PACE * slower);
    let first = writer.wait_after(SystemTime::UNIX_EPOCH, COMMAND)?;
    let onlookers = Onlookers::start(lab, &prefix, first.revision)?;
    let clerk = lab.snap().storage.then(|| Clerk::start(lab)).transpose()?;
    let leases = Leases::start(supervisor, &prefix, slower);
    writer.wait_count(10, COMMAND)?;
    let began = SystemTime::now();
    if stage.plan.from.is_some() {
        stage.usual = Some(leftovers::list_before_upgrade(lab)?);
        upgrade(stage, &writer, story).context("the upgrade")?;
    }
    let voter = agent::voter(lab, COMMAND)?;
    let is_harmless = blows.iter().all(|blow| blow.fault.is_harmless());
    let tenure = is_harmless.then(|| read_tenure(lab, voter)).transpose()?;
    let start = Instant::now();
    story.say(format!("{voter} is the voter"));
    let package = stage.plan.package.as_deref().context("no package")?;
    story
        .striking
        .store(blows.len(), std::sync::atomic::Ordering::SeqCst);
    let struck: Vec<Result<()>> = std::thread::scope(|scope| {
        let begin = |blow: Blow| {
            let scene = Scene {
                lab,
                package,
                voter,
                dice: blow.dice,
                story,
                repair: None,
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
    if let Some(before) = tenure {
        let now = read_tenure(lab, voter).unwrap_or_else(|error| format!("{error:#}"));
        (record.verdict.harmed)
            .extend((now != before).then(|| format!("{voter} was {before}, and is {now}")));
    }
    onlookers.report(
        lab,
        &changes,
        story.compacted.get().copied(),
        &mut record.verdict,
    );
    if let Some(clerk) = clerk.filter(|_| record.verdict.manual.is_none()) {
        let (rows, lost) = clerk.count(lab)?;
        story.say(format!("PostgreSQL has committed {rows} rows"));
        record
            .verdict
            .lost
            .extend(lost.iter().map(|row| format!("the row {row}")));
    }
    stage.acks.extend(acks);
    judge(stage, &changes, story, record)?;
    struck.into_iter().collect()
}

/// Changes if the node is reset, loses the role even for a moment, or starts its datastore anew.
fn read_tenure(lab: &Lab, node: Node) -> Result<String> {
    let status = agent::status(lab, node)?;
    let role = if status.is_voter() {
        "voter"
    } else {
        "no voter"
    };
    let boot = lab.status()?.node(node).boot_id.clone().unwrap_or_default();
    let show = ["systemctl", "show", "-P", "MainPID", lab.datastore().unit()];
    let process = lab.run(node, &show, crate::scenario::COMMAND)?;
    Ok(format!(
        "{role} at epoch {} in boot {boot}, with the datastore's process {}",
        status.epoch,
        process.trim()
    ))
}

/// From the released version to the campaign's package, under the round's writes.
fn upgrade(stage: &Stage, writer: &Writer, story: &Story) -> Result<()> {
    let path = stage.plan.package.as_ref().context("no package")?;
    let package = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    released::one_at_a_time(&stage.lab, writer, |node| {
        story.say(format!("{node} is upgraded"));
        released::install_package(&stage.lab, node, &package)
    })?;
    story.say("two-node-ha apply, on both nodes, and init");
    released::finish_upgrade(&stage.lab)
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
    verdict.unfenced = history::unfenced(&acks, &story.standstills());
    verdict.twice.extend(pod_log::twice(&pod_log::runs(lab)?));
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
    if record.round % COMPARED == 0 || stage.plan.from.is_some() {
        copies_are_verified(lab).context("compare both copies of the volume")?;
    }
    Ok(())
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
