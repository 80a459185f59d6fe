//! A breadth-first search over every order of events, until the allowed faults have been tried at every point.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::agents::{Agents, Driver, fingerprint};
use super::model::*;
use super::step::{Broken, Did, Next};

/// The parameters of a search.
#[derive(Debug)]
pub struct Search<'a> {
    pub agents: &'a Agents,
    pub start: World,
    pub faults: &'a [Did],
    /// The limit of distinct worlds.
    pub most: usize,
    pub depth: usize,
    /// One in this many worlds has to lead to a voter without a person's help; 0 checks none.
    pub sample: u64,
    /// Events happen in their usual order only, apart from the faults and as many exceptions as the start allows. Each
    /// takeover is then followed to its end.
    pub orderly: bool,
    /// A node may boot at any moment of a takeover, and not only once nothing else happens. The duration of a boot is
    /// unknown.
    pub boots: bool,
}

/// The result of a search.
#[derive(Debug)]
pub struct Explored {
    pub worlds: usize,
    pub depth: usize,
    /// Whether no reachable world is left out.
    pub all: bool,
    pub machines: usize,
    pub runs: usize,
    pub took: Duration,
    /// The first violation, and the events that led to it.
    pub found: Option<(Broken, Vec<Next>)>,
}

/// The next event of a fair run without faults: the one that has waited longest. Time passes only if nothing else can
/// happen. `None` if nothing changes any more.
pub fn fair(
    driver: &mut Driver<'_>,
    world: &World,
    last: &mut HashMap<Did, usize>,
    turn: usize,
) -> Option<Next> {
    let next = driver
        .successors(world, &[])
        .into_iter()
        .filter(|next| !matches!(next.did, Did::Writes(_)) && next.world != *world)
        .min_by_key(|next| {
            let late = is_late(next.did);
            (late, last.get(&next.did).copied().unwrap_or(0))
        })?;
    last.insert(next.did, turn);
    Some(next)
}

/// Whether the event takes so long that everything else happens first.
fn is_late(did: Did) -> bool {
    matches!(
        did,
        Did::ObservesAgain(_)
            | Did::Boots(_)
            | Did::HandlerTimesOut(_)
            | Did::HandlerUnanswered(..)
            | Did::FailureForgotten(_)
            | Did::SilenceTimesOut(_)
            | Did::StartTimesOut(_)
            | Did::Resumes(_)
            | Did::CablesBack
            | Did::DiskFreed(_)
            | Did::GetsVote(_)
            | Did::WaitBegins(_)
            | Did::WaitEnds(_)
            | Did::ClusterStarts(_)
            | Did::WitnessBack
            | Did::Wakes(_)
            | Did::WatchdogFires(_)
    )
}

/// The event's place in the usual order. Agents act on their inputs first, and the cluster acts after the agents.
fn turn(did: Did) -> (u8, u64) {
    let turn = match did {
        Did::InputArrives(_) | Did::Woken(_) | Did::ReportArrives(_) | Did::NoReportArrives(_) => 0,
        Did::HandlerEventRead(_) => 0,
        Did::QuestionArrives(_) | Did::QuestionIsLost(_) | Did::CopyConfirmed(_) => 1,
        Did::PacemakerAnswers(_) | Did::PromotionAnswered(_) | Did::AgentStarts(_) => 1,
        Did::Connects(_) | Did::Began(..) | Did::Done(..) | Did::Failed(..) => 2,
        Did::EndedEarly(..) | Did::AskedToStop(_) => 2,
        Did::HandlerObserves(_) | Did::Handler(..) => 2,
        Did::LosesPeer(_) | Did::Fences(_) | Did::Linked | Did::Synced => 3,
        Did::Returns(_) | Did::Joined => 3,
        Did::MetadataWritten(_) | Did::CibWritten | Did::Resets(_) => 3,
        Did::Left(_) | Did::TakesSecondVote(_) => 4,
        Did::WayDown(_) | Did::UnitFails(_) | Did::StopTimesOut(_) => 4,
        Did::Promotes(_)
        | Did::Promoted(_)
        | Did::Mounted(_)
        | Did::UnitStarts(_)
        | Did::UnitStops(_) => 4,
        Did::Unmounted(_) | Did::Demoted(_) | Did::Wanted(_) => 4,
        Did::ObservesAgain(_)
        | Did::Boots(_)
        | Did::HandlerTimesOut(_)
        | Did::HandlerUnanswered(..)
        | Did::FailureForgotten(_)
        | Did::SilenceTimesOut(_)
        | Did::StartTimesOut(_)
        | Did::Resumes(_)
        | Did::CablesBack
        | Did::DiskFreed(_) => 5,
        Did::GetsVote(_) | Did::WaitBegins(_) | Did::WaitEnds(_) => 5,
        Did::ClusterStarts(_) | Did::WitnessBack | Did::Wakes(_) | Did::WatchdogFires(_) => 5,
        Did::Writes(_) => 6,
        Did::Stalls(_)
        | Did::CutOff(_)
        | Did::WitnessFails
        | Did::WitnessRestarts
        | Did::Leaves(_) => 7,
        Did::PowerCut(_) | Did::AgentKilled(_) | Did::AgentGone(_) | Did::Paused(_) => 7,
        Did::LinkLost
        | Did::Partition
        | Did::Sigterm(_)
        | Did::Full(_)
        | Did::Move(_)
        | Did::Relieves(_) => 7,
        Did::HandlerReportsLoss(_) | Did::AnswerIsLost(_) | Did::RequestRepeated(_) => 7,
        Did::SnapshotDamaged(_) | Did::DiskFails(_) => 7,
    };
    (turn, fingerprint(&did))
}

/// Whether only a person can help, while the agent of a node is gone for good. One case is a constraint that allows
/// only this node's promotion. Its agent would have removed it, and the other node leaves it alone, since it cannot
/// know what the allowed node relies on. The other case is an acknowledged write that is only on this node's own disk.
fn needs_a_person(world: &World) -> bool {
    (0..2).any(|n| {
        let node = &world.nodes[n];
        let allowed = node.constraint.is_some_and(|c| c.allows == n);
        node.agent == Agent::Gone && (allowed || node.spare_log.votes()[n])
    })
}

/// A hasher for fingerprints, which are hashes already.
#[derive(Debug, Default)]
pub struct Plain(u64);

impl Hasher for Plain {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {
        unreachable!("only numbers are kept")
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = number;
    }
}

/// Maps a world's fingerprint to that of the world before it.
type Seen = HashMap<u64, u64, BuildHasherDefault<Plain>>;

const SHARDS: usize = 64;

/// The results of a thread for its part of a level.
type Level = (Vec<World>, Vec<(u64, Next, Vec<Next>)>, usize);

impl Search<'_> {
    pub fn run(&self) -> Explored {
        let began = Instant::now();
        let shards: Vec<Mutex<Seen>> = (0..SHARDS).map(|_| Mutex::default()).collect();
        let shard = |id: u64| &shards[(id >> 32) as usize % SHARDS];
        let count = || {
            shards
                .iter()
                .map(|s| s.lock().unwrap().len())
                .sum::<usize>()
        };
        let first = self.start.canonical();
        shard(fingerprint(&first))
            .lock()
            .unwrap()
            .insert(fingerprint(&first), 0);
        let threads = std::thread::available_parallelism().map_or(1, |n| n.get().min(4));
        let mut drivers: Vec<_> = (0..threads).map(|_| Driver::new(self.agents)).collect();
        let mut level = vec![first];
        let (mut depth, mut runs, mut before, mut thinned) = (0, 0, 0, false);
        let mut found = None;
        while !level.is_empty() && depth < self.depth && found.is_none() && count() < self.most {
            let grown = level.len() as f64 / before.max(1) as f64;
            before = level.len();
            thinned |= self.thin(&mut level, count(), grown);
            let part = level.len().div_ceil(threads).max(1);
            let parts: Vec<Level> = std::thread::scope(|scope| {
                let work = drivers
                    .iter_mut()
                    .zip(level.chunks(part))
                    .map(|(driver, part)| scope.spawn(|| self.part(driver, part, &shard)));
                let work: Vec<_> = work.collect();
                work.into_iter().map(|w| w.join().unwrap()).collect()
            });
            level = Vec::new();
            depth += 1;
            for (worlds, broken, ran) in parts {
                level.extend(worlds);
                runs += ran;
                // Each run has to report the same violation, whichever thread was faster.
                found = broken
                    .into_iter()
                    .chain(found)
                    .min_by_key(|(id, next, _)| (*id, fingerprint(&next.world)));
            }
        }
        let found = found.map(|(parent, next, after)| {
            let mut way = vec![parent];
            while let Some(before) = way
                .last()
                .and_then(|id| shard(*id).lock().unwrap().get(id).copied())
                .filter(|before| *before != 0)
            {
                way.push(before);
            }
            way.reverse();
            let mut story = self.replay(&mut drivers[0], &way);
            let broken = next.broken.unwrap_or(Broken::NoVoter);
            if next.broken.is_some() {
                story.push(next);
            }
            story.extend(after);
            (broken, story)
        });
        Explored {
            worlds: count(),
            depth,
            all: level.is_empty() && !thinned,
            machines: self.agents.machines.len(),
            runs,
            took: began.elapsed(),
            found,
        }
    }

    /// Thins a level out if its successors would exceed the worlds that are still to be explored. Returns whether it
    /// did. The choice depends on the fingerprints, so each run keeps the same worlds. A level is several times as
    /// large as the one before, and a complete last one would need more memory than there is.
    fn thin(&self, level: &mut Vec<World>, explored: usize, grown: f64) -> bool {
        const PARTS: u64 = 1000;
        let left = self.most.saturating_sub(explored) as f64;
        let expected = level.len() as f64 * grown.max(1.0);
        if expected <= left * 1.5 {
            return false;
        }
        let keep = (left / expected * PARTS as f64).ceil() as u64;
        level.retain(|world| fingerprint(world) / PARTS % PARTS < keep);
        true
    }

    /// The events that may happen next in this search.
    fn next(&self, driver: &mut Driver<'_>, world: &World) -> Vec<Next> {
        let mut all = driver.successors(world, self.faults);
        all.retain(|next| next.world != *world || next.broken.is_some());
        if !self.orderly {
            return all;
        }
        let rank = |next: &Next| (is_late(next.did), turn(next.did));
        let anytime = |did| match did {
            Did::Boots(_) | Did::Returns(_) => self.boots,
            did => matches!(did, Did::Writes(_) | Did::Resets(_)),
        };
        let free = |next: &Next| next.did.is_fault() || anytime(next.did);
        let first = all.iter().filter(|next| !free(next)).map(rank).min();
        all.retain_mut(|next| {
            // Each of the events that take long may be the first.
            let mine = Some(rank(next));
            let usual = mine == first || (first.is_some_and(|f| f.0) && !free(next));
            if usual || free(next) {
                return true;
            }
            next.world.delays = match next.world.delays.checked_sub(1) {
                Some(left) => left,
                None => return false,
            };
            true
        });
        all
    }

    /// Explores one thread's part of a level.
    fn part<'s>(
        &self,
        driver: &mut Driver<'_>,
        part: &[World],
        shard: &(impl Fn(u64) -> &'s Mutex<Seen> + Sync),
    ) -> Level {
        let (mut worlds, mut broken, mut runs) = (Vec::new(), Vec::new(), 0);
        for world in part {
            let parent = fingerprint(world);
            for next in self.next(driver, world) {
                if next.broken.is_some() {
                    broken.push((parent, next, Vec::new()));
                    continue;
                }
                let id = fingerprint(&next.world);
                let new = {
                    let mut seen = shard(id).lock().unwrap();
                    let new = !seen.contains_key(&id);
                    if new {
                        seen.insert(id, parent);
                    }
                    new
                };
                if !new {
                    continue;
                }
                if self.sample > 0 && id % self.sample == 0 {
                    for world in next.world.breakdowns().chain([next.world]) {
                        runs += 1;
                        if let Err(way) = self.reaches_voter(driver, &world) {
                            broken.push((id, next, way));
                        }
                    }
                }
                worlds.push(next.world);
            }
        }
        (worlds, broken, runs)
    }

    /// Checks that a voter appears without a person's help, if no more faults happen and everything possible is done.
    /// The error has the events that led to no voter.
    pub fn reaches_voter(&self, driver: &mut Driver<'_>, world: &World) -> Result<(), Vec<Next>> {
        let mut world = *world;
        world.faults = 0;
        let mut way: Vec<Next> = Vec::new();
        let mut last: HashMap<Did, usize> = HashMap::new();
        for turn in 1..400 {
            let voter = |n: N| {
                world.nodes[n].stage == Stage::Up
                    && world.serves(n).is_some()
                    && self.agents.report(&world, n).is_some_and(|r| r.voter)
            };
            if voter(0) || voter(1) || world.lacks_proof() {
                return Ok(());
            }
            let next = fair(driver, &world, &mut last, turn);
            let Some(next) = next else { break };
            world = next.world;
            way.push(next);
            if next.broken.is_some() {
                break;
            }
        }
        if needs_a_person(&world) {
            return Ok(());
        }
        Err(way)
    }

    /// Repeats the events that lead through these fingerprints.
    fn replay(&self, driver: &mut Driver<'_>, way: &[u64]) -> Vec<Next> {
        let mut world = self.start.canonical();
        let mut story = Vec::new();
        for id in way.iter().skip(1) {
            let next = self
                .next(driver, &world)
                .into_iter()
                .find(|next| fingerprint(&next.world) == *id)
                .expect("the same input gives the same output");
            world = next.world;
            story.push(next);
        }
        story
    }
}
