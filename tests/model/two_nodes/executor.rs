//! The executor of a node. The guard and the effect of each task are two separate events. Anything may happen between
//! them, as if the agent were paused.

use two_node_ha_planner::Database;
use two_node_ha_planner::machine::{FailureKind, Outcome, may_stop_for};
use two_node_ha_planner::observation::{LogRelation, Request};

use super::agents::{Driver, ModelInput, Mutant};
use super::handler::Handler;
use super::model::*;
use super::observer::{log_relation, record};
use super::step::{Broken, Did, Next};

impl Driver<'_> {
    /// The next possible events of a node's executor.
    pub fn executor(&mut self, world: &World, n: N, next: &mut Vec<Next>) {
        let node = &world.nodes[n];
        if !node.is_alive() {
            return;
        }
        match node.execution {
            Execution::Idle => {}
            Execution::Requested(effect) => {
                let mut then = *world;
                // The journal says what is about to be done, before anything else happens.
                let first = self.agents.mutant == Mutant::JournalFirst;
                if node.full && (first || effect.needs_the_journal()) {
                    self.fail(&mut then, n, FailureKind::Disk);
                    next.push(Next::of(Did::Failed(n, effect), then));
                    return;
                }
                match self.guard(world, n, effect) {
                    Ok(mark) => {
                        then.nodes[n].execution = Execution::Ready(effect, mark);
                        next.push(Next::of(Did::Began(n, effect), then));
                    }
                    Err(Some(kind)) => {
                        self.fail(&mut then, n, kind);
                        next.push(Next::of(Did::Failed(n, effect), then));
                    }
                    // The guard waits for the volume. Its time-out is not modelled.
                    Err(None) => {}
                }
            }
            Execution::Ready(effect, mark) => self.carry_out(world, n, effect, mark, next),
            Execution::Interrupted(effect, passed) => {
                let mut then = *world;
                self.fail(&mut then, n, FailureKind::Interruption);
                next.push(Next::of(Did::EndedEarly(n, effect), then));
                if let Some(mark) = passed {
                    self.carry_out(world, n, effect, mark, next);
                }
            }
            Execution::AwaitsPeer(_) => {
                // The answer may never arrive.
                let peer = &world.nodes[other(n)];
                if !world.reaches() || !peer.is_alive() {
                    let mut then = *world;
                    self.fail(&mut then, n, FailureKind::Peer);
                    next.push(Next::of(Did::Failed(n, Effect::StopPeer), then));
                }
            }
            Execution::PeerAnswered(yes) => {
                let mut then = *world;
                if yes {
                    self.succeed(&mut then, n, Outcome::PeerStopped);
                    next.push(Next::of(Did::Done(n, Effect::StopPeer), then));
                } else {
                    self.fail(&mut then, n, FailureKind::Peer);
                    next.push(Next::of(Did::Failed(n, Effect::StopPeer), then));
                }
            }
        }
    }

    fn succeed(&mut self, world: &mut World, n: N, outcome: Outcome) {
        world.nodes[n].execution = Execution::Idle;
        self.deliver(world, n, ModelInput::Done(outcome));
    }

    fn fail(&mut self, world: &mut World, n: N, kind: FailureKind) {
        world.nodes[n].execution = Execution::Idle;
        self.deliver(world, n, ModelInput::Failed(kind));
    }

    /// The mark that the guard has read, if the task may begin. The error is the kind of failure, or `None` if the
    /// guard waits.
    fn guard(&self, world: &World, n: N, effect: Effect) -> Result<u8, Option<FailureKind>> {
        let node = &world.nodes[n];
        let require = |yes: bool| {
            if yes {
                Ok(0)
            } else {
                Err(Some(FailureKind::Guard))
            }
        };
        let stopped = !node.token && !node.services;
        // Reads from a suspended volume do not return.
        if effect.pins() && node.is_mounted() && node.suspended {
            return Err(None);
        }
        match effect {
            Effect::StopServices | Effect::StopForPeer | Effect::Remember(_) | Effect::Confirm => {
                Ok(0)
            }
            // The demotion itself checks the role, and does nothing if it is gone by then.
            Effect::Demote => Ok(0),
            Effect::RemoveConstraint => {
                let Some(constraint) = node.constraint else {
                    return Ok(0);
                };
                require(world.linked && world.syncing.is_none() && constraint.allows == n)?;
                require(!world.watched(n).peer_outdated)?;
                Ok(constraint.mark)
            }
            Effect::AskFencePeer => require(
                node.handler == Handler::Quiet
                    && node.is_primary()
                    && !world.linked
                    && node.suspended
                    && !world.split,
            ),
            Effect::StopPeer => match world.reaches() && world.nodes[other(n)].is_alive() {
                true => Ok(0),
                false => Err(Some(FailureKind::Peer)),
            },
            // An interrupted task does not keep the volume mounted. Only the spare's identity is kept then.
            Effect::Leave(d) => require(stopped && (node.is_mounted() || node.leads[d])),
            Effect::Flip(_, true) => require(stopped && node.is_mounted()),
            Effect::Flip(_, false) => require(stopped),
            Effect::BeginEpoch => require(node.is_mounted()),
            Effect::FencePeer => {
                let answers = world.reaches() && self.agents.report(world, other(n)).is_some();
                require(!answers && node.peer_status == PeerStatus::Online)
            }
            Effect::FetchLogs => {
                require(node.is_mounted())?;
                let report = self
                    .agents
                    .report(world, other(n))
                    .filter(|_| world.reaches());
                let gives = report
                    .is_some_and(|r| !r.voter && !r.wants_voter && !r.datastore_running)
                    && !world.nodes[other(n)].token;
                if gives {
                    Ok(0)
                } else {
                    Err(Some(FailureKind::Peer))
                }
            }
            Effect::Renew(epoch) => {
                require(stopped && node.is_mounted())?;
                require(node.volume.owner == n && node.volume.epoch + 1 >= epoch)
            }
            Effect::Recover(d) => {
                require(stopped && node.is_mounted() && node.leads[d] && node.volume.owner == n)
            }
            Effect::Rejoin(epoch) => {
                require(stopped)?;
                let peer = &world.nodes[other(n)];
                let report = self
                    .agents
                    .report(world, other(n))
                    .filter(|_| world.reaches());
                let gives = report.is_some_and(|r| r.voter && r.epoch == u64::from(epoch));
                if gives && peer.is_mounted() {
                    Ok(0)
                } else {
                    Err(Some(FailureKind::Peer))
                }
            }
            Effect::StartServices => {
                for leads in node.leads {
                    require(match leads {
                        true => {
                            node.is_mounted()
                                && node.volume.owner == n
                                && node.volume.done == [true; 2]
                        }
                        false => !node.is_mounted(),
                    })?;
                }
                require(node.leads[DQLITE] || node.spare_made)
            }
        }
    }

    fn carry_out(&mut self, world: &World, n: N, effect: Effect, mark: u8, next: &mut Vec<Next>) {
        let mut then = *world;
        let node = &mut then.nodes[n];
        let on_volume = node.services && node.leads[DQLITE];
        let mut broken = None;
        let mut outcome = Outcome::Done;
        let mut failure = None;
        // A suspended volume does not change.
        if effect.pins() && node.is_mounted() && node.suspended {
            return;
        }
        match effect {
            Effect::StopServices | Effect::StopForPeer => {
                // A process that waits for the disk does not die.
                if on_volume && node.suspended {
                    return;
                }
                node.token = false;
                node.services = false;
                node.stuck = false;
            }
            Effect::Remember(epoch) => node.highest = node.highest.max(epoch),
            Effect::Confirm => {
                if on_volume && node.suspended {
                    return;
                }
                if world.serves(n).is_some() && world.nodes[n].leads[DQLITE] {
                    outcome = Outcome::VoterConfirmed;
                    let length = node.volume.log.len();
                    then.write(n, |v| v.confirmed = u8::try_from(length).unwrap());
                } else if node.stuck && node.is_mounted() && node.volume.owner == n {
                    then.write(n, |v| {
                        v.done[DQLITE] = false;
                        v.carries[DQLITE] = n;
                    });
                } else if world.nodes[n].is_held() && world.nodes[n].connected {
                    failure = Some(FailureKind::Other);
                } else {
                    failure = Some(FailureKind::Interruption);
                }
            }
            Effect::Demote if !world.cib_answers(n) => return,
            Effect::Demote => {
                if world.nodes[n].is_primary() {
                    // A ban: Pacemaker demotes the node, and tries it again only later.
                    node.failed = true;
                    if node.is_held() {
                        node.stage = Stage::Stopping;
                    }
                }
            }
            Effect::RemoveConstraint if !world.cib_answers(n) => return,
            Effect::RemoveConstraint => {
                let current = node.constraint.map(|c| c.mark);
                let by_name = self.agents.mutant == Mutant::DeletesByName;
                outcome = Outcome::ConstraintRemoved;
                if current.is_some() && mark != 0 && (by_name || current == Some(mark)) {
                    then.constrain(n, None);
                } else if current.is_some() {
                    failure = Some(FailureKind::Guard);
                }
            }
            Effect::AskFencePeer => {
                if world.linked || !node.suspended {
                    failure = Some(FailureKind::Guard);
                } else {
                    node.handler = Handler::called(false);
                    outcome = Outcome::FencePeerAsked;
                }
            }
            Effect::StopPeer => {
                self.ask_to_stop(world, n, next);
                return;
            }
            Effect::Leave(d) | Effect::Flip(d, false) => {
                broken = node.services.then_some(Broken::ChangedBeneath);
                if node.full {
                    failure = Some(FailureKind::Disk);
                } else {
                    node.leads[d] = false;
                }
            }
            Effect::Flip(d, true) => {
                broken = node.services.then_some(Broken::ChangedBeneath);
                if !node.is_mounted() {
                    broken = Some(Broken::LeadsToNothing);
                }
                node.leads[d] = true;
            }
            Effect::BeginEpoch => {
                if node.volume.owner != n {
                    let epoch = node.volume.epoch + 1;
                    self.begin(&mut then, n, epoch);
                }
            }
            Effect::Renew(epoch) => {
                broken = node.services.then_some(Broken::ChangedBeneath);
                if node.volume.epoch < epoch {
                    self.begin(&mut then, n, epoch);
                }
            }
            Effect::FencePeer => {
                outcome = Outcome::PeerFenced;
                if world.fencing {
                    then.fence_peer(n);
                } else {
                    failure = Some(FailureKind::Other);
                }
            }
            Effect::FetchLogs => {
                outcome = Outcome::LogsFetched;
                let report = self
                    .agents
                    .report(world, other(n))
                    .filter(|_| world.reaches());
                if report.is_some_and(|r| !r.datastore_running) {
                    let log = world.nodes[other(n)].spare_log;
                    then.write(n, |v| v.fetched = Some(log));
                } else {
                    failure = Some(FailureKind::Peer);
                }
            }
            Effect::Recover(d) => {
                broken = node.services.then_some(Broken::ChangedBeneath);
                let logs = self.agents.mutant != Mutant::EpochAlone;
                let checks_snapshot = self.agents.mutant != Mutant::AlwaysTrusts;
                failure = recover(&mut then, n, d, logs, checks_snapshot);
            }
            Effect::Rejoin(epoch) => {
                broken = node.services.then_some(Broken::ChangedBeneath);
                let peer = &world.nodes[other(n)];
                let report = self
                    .agents
                    .report(world, other(n))
                    .filter(|_| world.reaches());
                let gives = report.is_some_and(|r| r.voter && r.epoch == u64::from(epoch));
                if gives && peer.is_mounted() {
                    node.spare_log = Log::default();
                    node.spare_made = true;
                    node.spare_epoch = [epoch; 2];
                } else {
                    failure = Some(FailureKind::Peer);
                }
            }
            Effect::StartServices => {
                node.token = true;
                // The conditions that systemd checks right before the start.
                let gate = match node.leads[DQLITE] {
                    true => node.is_mounted() && node.is_held(),
                    false => !node.is_mounted() && !node.is_held(),
                };
                if gate {
                    node.services = true;
                    node.stuck = node.leads[DQLITE] && node.volume.damaged;
                } else {
                    failure = Some(FailureKind::Other);
                }
                let lost = !world.acknowledged.is_empty()
                    && then
                        .serves(n)
                        .is_some_and(|log| !log.starts_with(&world.acknowledged));
                broken = lost.then_some(Broken::StartedBehind(n));
            }
        }
        match failure {
            None => self.succeed(&mut then, n, outcome),
            Some(kind) => self.fail(&mut then, n, kind),
        }
        let did = match failure {
            None => Did::Done(n, effect),
            Some(_) => Did::Failed(n, effect),
        };
        next.push(Next {
            did,
            world: then,
            broken,
        });
    }

    /// Begins an epoch that this node owns.
    fn begin(&self, world: &mut World, n: N, epoch: u8) {
        let next = record(&world.nodes[n].volume).taken_over_by(NAMES[n]);
        world.write(n, |v| {
            v.carries = [0, 1].map(|d| {
                let voter = next.expected_voter(Database::DQLITE[d]);
                usize::from(voter == Some(NAMES[1]))
            });
            v.owner = n;
            v.epoch = epoch;
            v.done = [false; 2];
            v.tried = false;
            v.stray = None;
        });
        let node = &mut world.nodes[n];
        node.highest = node.highest.max(epoch);
    }

    /// Asks the peer to stop its databases. The request arrives, and is either refused at once or passed on to the
    /// peer's machine.
    fn ask_to_stop(&mut self, world: &World, n: N, next: &mut Vec<Next>) {
        let mut then = *world;
        let p = other(n);
        let report = self.agents.report(world, p).filter(|_| world.reaches());
        let Some(report) = report else {
            self.fail(&mut then, n, FailureKind::Peer);
            next.push(Next::of(Did::Failed(n, Effect::StopPeer), then));
            return;
        };
        let epoch = world.nodes[n].volume.epoch;
        let wants = match world.nodes[p].connected && world.nodes[p].is_held() {
            true => Request::Hold,
            false => Request::None,
        };
        let may = may_stop_for(
            (NAMES[p], NAMES[n], wants),
            (NAMES[n], epoch.into()),
            report.epoch,
        );
        if may.is_err() {
            self.fail(&mut then, n, FailureKind::Peer);
            next.push(Next::of(Did::Failed(n, Effect::StopPeer), then));
            return;
        }
        self.agents.retract(&mut then, p);
        // The answer to an earlier request has another ticket, and reaches nobody.
        let ticket = 1 + then.tickets % 3;
        then.tickets = ticket;
        then.nodes[n].execution = Execution::AwaitsPeer(ticket);
        self.deliver(&mut then, p, ModelInput::StopSpare(ticket, epoch));
        next.push(Next::of(Did::AskedToStop(n), then));
    }
}

/// Recovers one database, and returns why that is impossible, if it is. With `logs`, the newest of the known logs
/// becomes the base. With `checks_snapshot`, a second attempt checks the snapshot, and mends it.
fn recover(
    world: &mut World,
    n: N,
    d: usize,
    logs: bool,
    checks_snapshot: bool,
) -> Option<FailureKind> {
    let node = &world.nodes[n];
    let mut volume = node.volume;
    if !node.is_mounted() || !node.leads[d] || volume.owner != n {
        return Some(FailureKind::Guard);
    }
    if d == DQLITE && !volume.done[d] {
        for (log, of) in [(Some(node.spare_log), n), (volume.fetched, other(n))] {
            let Some(log) = log.filter(|_| logs) else {
                continue;
            };
            match log_relation(&volume, &log, of) {
                LogRelation::Within => {}
                LogRelation::Ahead { first, last } => {
                    let small = |index: u64| u8::try_from(index).unwrap();
                    volume.log = log;
                    volume.stray = Some(Taken {
                        node: of,
                        first: small(first),
                        last: small(last),
                    });
                }
                LogRelation::Diverged { .. } | LogRelation::Unknown(_) => {
                    return Some(FailureKind::Other);
                }
            }
        }
        volume.damaged &= !(volume.tried && checks_snapshot);
        volume.tried = true;
        volume.log.recover(n, volume.epoch);
        volume.taken = volume.stray.or(volume.taken);
    }
    volume.done[d] = true;
    if volume.done == [true; 2] {
        volume.fetched = None;
    }
    world.write(n, |v| *v = volume);
    if d == DQLITE {
        world.nodes[n].spare_log = Log::default();
        world.nodes[n].spare_made = false;
    }
    None
}
