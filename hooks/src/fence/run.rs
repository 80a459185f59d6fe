//! The loop of fence-peer: observe, decide, execute one step, observe again.
//!
//! Pacemaker tells no program that the CIB has changed, except by its private protocol. So the CIB is read again after
//! a pause that grows with the time already waited: a fencing that takes a second is noticed a tenth of a second later.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_pacemaker::fence::{self, ChangeError};
use two_node_ha_pacemaker::{FencingConstraint, PeerMembership, corosync, query};

use super::disks;
use crate::clock::Clock;
use two_node_ha_fence::answer::Answer;
use two_node_ha_fence::decide::{FENCING_START_LIMIT, Next, decide};
use two_node_ha_fence::situation::{Cluster, Done, FencerRecord, Removal, Situation};
use two_node_ha_fence::{ConstraintState, Disks, Subject, View};

/// The shortest and the longest pause between two observations.
const PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(400));

/// Timeouts for individual commands, capped by the handler's remaining time. The timeout for CIB changes is short
/// because they go through the DC: if the DC is gone, retrying with its successor beats waiting.
const READ_LIMIT: Duration = Duration::from_secs(5);
const CHANGE_LIMIT: Duration = Duration::from_secs(3);
const ASK_LIMIT: Duration = Duration::from_secs(2);

/// The minimum time left for retrying a CIB change. cibadmin's timeout cannot be shorter than one second.
const MIN_CHANGE_TIME: Duration = Duration::from_millis(1500);

/// One call of fence-peer.
pub struct Run<'a> {
    /// Runs programs and reads files.
    pub runner: &'a dyn Runner,
    /// The resource, the two nodes and the policy.
    pub subject: &'a Subject,
    /// The resource's minors, if they are known.
    pub minors: &'a [u32],
    /// The time since the call began.
    pub clock: &'a Clock,
    /// The watchdog's deadline for this call.
    pub deadline: Duration,
    /// Logs the reason for waiting, each time that it changes.
    pub note: &'a dyn Fn(&str),
}

impl Run<'_> {
    /// Executes decisions until one is an answer.
    pub fn answer(&self) -> Answer {
        let mut done = Done::default();
        let mut observed = None;
        let mut waiting = String::new();
        let mut first = true;
        loop {
            let cluster = observed.get_or_insert_with(|| self.read_cluster());
            if let Cluster::Seen(view) = &*cluster {
                let mine = matches!(view.constraint, ConstraintState::Mine(_));
                done.found |= first && mine;
                // A constraint may have been made although cibadmin got no answer.
                let constraint = view.constraint.get();
                done.placed |= constraint.is_some_and(|constraint| done.tried.contains(constraint));
                first = false;
            }
            let disks = self.disks();
            let elapsed = self.clock.elapsed();
            done.lost_since = match &*cluster {
                Cluster::Seen(view) if view.peer == PeerMembership::UncleanOffline => {
                    done.lost_since.or(Some(elapsed))
                }
                Cluster::Seen(_) | Cluster::Silent { .. } => None,
            };
            let situation = Situation {
                subject: self.subject,
                disks: &disks,
                cluster,
                done: &done,
                elapsed,
                last: elapsed >= self.last_attempt(),
                over: elapsed + MIN_CHANGE_TIME >= self.deadline,
            };
            match decide(&situation) {
                Next::Answer(answer) => return answer,
                Next::Place => {
                    let Cluster::Seen(view) = cluster else {
                        observed = None;
                        continue;
                    };
                    let pause = self.place(view, &mut done);
                    // An online peer's own answer proves that it has the constraint. For an offline peer, one read of
                    // the CIB must show both the constraint and the peer as down.
                    if !done.placed || view.peer != PeerMembership::Online {
                        observed = None;
                    }
                    if pause {
                        self.pause();
                    }
                }
                Next::Renew => {
                    let renewed = match cluster {
                        Cluster::Seen(view) => self.renew(view, &mut done),
                        Cluster::Silent { .. } => false,
                    };
                    // Query the peer and the fencer again: only answers from after the renewal count. A successful
                    // renewal needs no new CIB read, since it proves that the constraint existed throughout.
                    done.alive = None;
                    done.fenced = None;
                    if !renewed {
                        self.pause();
                        observed = None;
                    }
                }
                Next::Remove => {
                    let constraint = match cluster {
                        Cluster::Seen(view) => view.constraint.get().cloned(),
                        Cluster::Silent { .. } => None,
                    };
                    let any = constraint
                        .map_or_else(|| done.tried.clone(), |constraint| vec![constraint]);
                    self.remove(&any, &mut done);
                }
                Next::TakeBack => {
                    let any = done.tried.clone();
                    self.remove(&any, &mut done);
                    if done.removal == Removal::Failed {
                        self.pause();
                    }
                }
                Next::AskPeer => {
                    let peer = &self.subject.peer;
                    done.alive = Some(fence::controller_answers(
                        self.runner,
                        peer,
                        self.limit(ASK_LIMIT),
                    ));
                }
                Next::AskFencer => {
                    let down = matches!(&*cluster, Cluster::Seen(view) if view.peer == PeerMembership::CleanOffline);
                    // Allow more time for a rejoining peer: the answer then depends on the fencer's history, which is
                    // slow on a busy node. For a peer that is down, the CIB alone is enough.
                    done.fenced = Some(self.fenced(if down { ASK_LIMIT } else { READ_LIMIT }));
                    // The CIB must still show after the fencer's answer that the peer has not joined.
                    if !down {
                        observed = None;
                    }
                }
                Next::AskCorosync => {
                    done.has_vote =
                        Some(corosync::has_sole_vote(self.runner, self.limit(READ_LIMIT)));
                }
                Next::FencePeer => {
                    self.fence_peer(&mut done);
                    observed = None;
                }
                Next::Wait(why) => {
                    if why != waiting {
                        (self.note)(&why);
                        waiting = why;
                    }
                    self.pause();
                    observed = None;
                    done.has_vote = None;
                    done.alive = None;
                    done.fenced = None;
                }
            }
        }
    }

    /// Has the peer fenced. If a fencing is running, or if that is not known, the wait for Pacemaker starts over.
    fn fence_peer(&self, done: &mut Done) {
        let peer = &self.subject.peer;
        let fenced = fence::is_being_fenced(self.runner, peer, self.limit(ASK_LIMIT));
        if fenced != Ok(false) {
            done.lost_since = Some(self.clock.elapsed());
            return;
        }
        done.fencing_requested = true;
        (self.note)(&format!(
            "{peer} is lost, and for {} s nobody has begun to fence it: Pacemaker does so only when its pending \
             actions have finished, and those that write to {} finish only after the fencing. Fencing \
             {peer} from here",
            FENCING_START_LIMIT.as_secs(),
            self.subject.volume
        ));
        let left = self.last_attempt().saturating_sub(self.clock.elapsed());
        if let Err(why) = fence::reboot(self.runner, peer, self.limit(left)) {
            (self.note)(&format!("{peer} was not fenced from here: {why}"));
        }
    }

    /// Gives the existing constraint a new mark (version tag); returns whether the renewal succeeded.
    fn renew(&self, view: &mut View, done: &mut Done) -> bool {
        let ConstraintState::Mine(read) = &view.constraint else {
            return false;
        };
        let renewed = read.marked();
        done.marks.extend(renewed.mark.clone());
        match fence::renew(
            self.runner,
            read,
            &renewed,
            view.role,
            self.limit(CHANGE_LIMIT),
        ) {
            Ok(()) => {
                done.last_error = None;
                view.constraint = ConstraintState::Mine(renewed);
                true
            }
            // This includes a constraint that changed meanwhile: the next observation shows the current one.
            Err(error) => {
                self.record_error(done, &error);
                false
            }
        }
    }

    /// Deletes the constraint if its mark (version tag) still matches one of `any`.
    fn remove(&self, any: &[FencingConstraint], done: &mut Done) {
        if any.is_empty() {
            done.removal = Removal::Failed;
            done.last_error = Some("the cluster does not answer".into());
            return;
        }
        match fence::remove_any_and_verify(self.runner, any, self.limit(CHANGE_LIMIT)) {
            Ok(()) => {
                done.removal = Removal::Settled;
                done.last_error = None;
            }
            Err(error @ ChangeError::Renewed) => {
                done.removal = Removal::Settled;
                done.last_error = Some(error.to_string());
            }
            Err(error) => {
                done.removal = Removal::Failed;
                self.record_error(done, &error);
            }
        }
    }

    /// Records why a change of the CIB failed, and logs the error if it differs from the previous one.
    fn record_error(&self, done: &mut Done, error: &ChangeError) {
        let text = error.to_string();
        if done.last_error.as_ref() != Some(&text) {
            (self.note)(&text);
        }
        done.last_error = Some(text);
    }

    /// Places the constraint; returns whether to pause before the next observation.
    fn place(&self, view: &mut View, done: &mut Done) -> bool {
        let Some(ours) = view.ours.as_ref().map(FencingConstraint::marked) else {
            return true;
        };
        done.marks.extend(ours.mark.clone());
        match fence::place(self.runner, &ours, view.role, self.limit(CHANGE_LIMIT)) {
            Ok(()) => {
                done.placed = true;
                done.last_error = None;
                done.tried.push(ours.clone());
                view.constraint = ConstraintState::Mine(ours);
                false
            }
            // The next observation shows whose constraint it is. This node's copy of the CIB may lag by a moment.
            Err(ChangeError::Exists | ChangeError::Stale) => {
                done.last_error = None;
                true
            }
            Err(error) => {
                match &error {
                    // A DC may still create the constraint.
                    ChangeError::NoDc(_) | ChangeError::Unknown(_) => done.tried.push(ours),
                    ChangeError::Exists
                    | ChangeError::Changed
                    | ChangeError::Renewed
                    | ChangeError::Stale
                    | ChangeError::NoQuorum(_)
                    | ChangeError::NotRunning(_)
                    | ChangeError::Refused { .. }
                    | ChangeError::Call(_) => {}
                }
                self.record_error(done, &error);
                true
            }
        }
    }

    fn read_cluster(&self) -> Cluster {
        match fence::local_cib(self.runner, self.limit(READ_LIMIT)) {
            Ok(cib) => Cluster::Seen(View::of(&cib, self.subject)),
            Err(error) => Cluster::Silent {
                running: !matches!(error, query::Error::NotRunning(_)),
                why: crate::call::chain(&error),
            },
        }
    }

    fn disks(&self) -> Result<Disks, String> {
        let resource = &self.subject.resource;
        disks::read(self.runner, resource, self.minors, self.limit(READ_LIMIT))
    }

    fn fenced(&self, limit: Duration) -> FencerRecord {
        let peer = &self.subject.peer;
        match fence::last_fencing(self.runner, peer, self.limit(limit)) {
            Ok(Some(event)) if event.powered_off() => {
                let when = event
                    .completed
                    .map(|when| format!(" at {when}"))
                    .unwrap_or_default();
                FencerRecord::Confirmed(format!("`{}`{when}", event.action))
            }
            Ok(Some(_)) => FencerRecord::Unconfirmed("its last fencing failed".into()),
            Ok(None) => FencerRecord::Unconfirmed("it left cleanly".into()),
            Err(why) => {
                FencerRecord::Unconfirmed(format!("whether it was fenced is not known: {why}"))
            }
        }
    }

    /// When the last attempt is due, relative to the start of the call. This leaves time for two tries at deleting the
    /// constraint.
    fn last_attempt(&self) -> Duration {
        let least = Duration::from_secs(2).min(self.deadline / 2);
        let margin = (self.deadline / 4).clamp(least, Duration::from_secs(8));
        self.deadline - margin
    }

    /// The time limit of a program: `most`, or the remaining time minus a little for the answer itself.
    fn limit(&self, most: Duration) -> Duration {
        let left = self.deadline.saturating_sub(self.clock.elapsed());
        let left = left.saturating_sub(Duration::from_millis(200));
        most.min(left).max(Duration::from_millis(50))
    }

    fn pause(&self) {
        self.clock.sleep(self.pause_after(self.clock.elapsed()));
    }

    /// A tenth of the time already waited, but not beyond the last attempt.
    fn pause_after(&self, elapsed: Duration) -> Duration {
        let pause = (elapsed / 10).clamp(PAUSE.0, PAUSE.1);
        let left = self.last_attempt().saturating_sub(elapsed);
        pause.min(left.max(PAUSE.0))
    }
}

#[cfg(test)]
mod tests;
