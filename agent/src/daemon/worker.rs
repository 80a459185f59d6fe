//! The worker: one thread that observes this node and executes steps, one job after the other.
//!
//! The loop hands over a job and stays responsive; the result comes back as a message. Observations, steps and notes in
//! the journal run on the same thread, in the order in which the machine asked for them. So no observation sees a
//! half-executed step, and the journal has one owner.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant, SystemTime};

use two_node_ha_drbd::CopyEvent;
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::UnitState;
use two_node_ha_host::{disk_health, mounts};
use two_node_ha_node::FAILOVER_UNIT;
use two_node_ha_planner::Step;
use two_node_ha_planner::machine::{Failure, FailureKind, Observed, Outcome, Task, Ticket};
use two_node_ha_planner::observation::{Mount, Request};
use two_node_ha_planner::record::{Doubt, Resolution, VolumeOwner};
use two_node_ha_planner::split_brain::plan as resolve;
use two_node_ha_protocol::control::Response;

use super::Message;
use super::observer::Observer;
use super::shared::Shared;
use crate::act::split_brain::Executor;
use crate::act::split_brain::copy::Copies;
use crate::act::{Actor, Error, Progress};
use crate::observe::evidence::SplitBrainEnds;
use crate::observe::split_brain::NodeContext;
use crate::trust::CopyTrust;

/// A job for the worker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Job {
    /// Observe this node.
    Observe,
    /// Execute this task.
    Execute(Task),
    /// Note in the journal which epoch and owner the mounted volume has.
    NoteVolume(VolumeOwner),
    /// Remove the file which records that the agent itself disconnected DRBD.
    ForgetOwnDisconnect,
    /// Record what DRBD's events said about the two copies, and when.
    RecordCopyNews(CopyEvent, SystemTime),
    /// Record that the peer doubts that the copies are equal.
    NoteDoubt(Doubt),
    /// An operator accepts this node's copy as it is, and waits for the answer.
    SettleDoubt(Ticket),
    /// An operator wants the blocks that differ copied to the peer, and waits until that has begun.
    MendCopy(Ticket),
}

/// The result of a job.
#[derive(Debug)]
pub enum JobResult {
    /// The observer's result.
    Observed(Box<Observed>),
    /// The result of a task.
    Executed(Result<Outcome, Failure>),
    /// The answer to an operator's request.
    Answered(Ticket, Result<(), String>),
}

/// The worker's queue. Jobs run in the order in which they were added.
pub trait Jobs {
    /// Adds a job, without waiting for it.
    fn add(&mut self, job: Job);
}

/// The queue of the real worker thread.
pub(super) struct WorkerThread(Sender<Job>);

impl Jobs for WorkerThread {
    fn add(&mut self, job: Job) {
        // A failed send needs no handling: the worker reports its own exit.
        let _ = self.0.send(job);
    }
}

/// Reports on drop that the worker has ended, also after a panic. Otherwise the loop would wait for it forever.
struct ReportEnd(Sender<Message>);

impl Drop for ReportEnd {
    fn drop(&mut self) {
        let _ = self.0.send(Message::WorkerLost);
    }
}

/// Starts the thread. `worker` is built on it, because the worker's interfaces belong to one thread only.
pub(super) fn start(
    worker: impl FnOnce() -> Worker + Send + 'static,
    messages: Sender<Message>,
) -> Result<WorkerThread, String> {
    let (queue, jobs) = channel();
    crate::thread::spawn("worker", move || {
        let _report = ReportEnd(messages.clone());
        let mut worker = worker();
        while let Some(job) = next_job(&jobs, &mut worker) {
            let mut progress = |text: &str| {
                let _ = messages.send(Message::Progress(text.to_owned()));
            };
            if let Some(result) = worker.run(&job, &mut progress) {
                let _ = messages.send(Message::JobDone(result));
            }
        }
    })
    .map(|()| WorkerThread(queue))
}

/// How long after a step its end is written to the journal if no other step follows.
const JOURNAL_DELAY: Duration = Duration::from_secs(1);

/// Waits for the next job. Returns `None` once there will be no more.
fn next_job(jobs: &Receiver<Job>, worker: &mut Worker) -> Option<Job> {
    if worker.unwritten {
        match jobs.recv_timeout(JOURNAL_DELAY) {
            Ok(job) => return Some(job),
            Err(_) => worker.flush_journal(),
        }
    }
    jobs.recv().ok()
}

/// Runs the jobs.
#[derive(Debug)]
pub struct Worker {
    /// Executes the steps.
    pub actor: Actor,
    trust: CopyTrust,
    observer: Observer,
    split_brains: SplitBrainEnds,
    shared: Arc<Shared>,
    /// Whether a step has ended since the journal was written.
    unwritten: bool,
}

impl Worker {
    pub fn new(actor: Actor, trust: CopyTrust, shared: Arc<Shared>) -> Self {
        Self {
            actor,
            trust,
            observer: Observer::default(),
            split_brains: SplitBrainEnds::default(),
            shared,
            unwritten: false,
        }
    }

    /// Writes the end of the last step to the journal, as no other step follows.
    pub fn flush_journal(&mut self) {
        if std::mem::take(&mut self.unwritten) {
            if let Err(error) = self.actor.write_journal() {
                tracing::warn!("cannot record the end of the last step: {error}");
            }
        }
    }

    /// Runs a job. Returns its result if the loop waits for one.
    pub fn run(&mut self, job: &Job, progress: &mut Progress<'_>) -> Option<JobResult> {
        match job {
            Job::Observe => {
                let observed = self
                    .observer
                    .observe(&self.actor, self.trust.trust(), &self.shared);
                let (connected, actor) = (observed.drbd.connected, &self.actor);
                let resource = &actor.config.volume.resource;
                self.split_brains
                    .note(connected, &*actor.runner, &actor.paths, resource);
                Some(JobResult::Observed(Box::new(observed)))
            }
            Job::Execute(task) => Some(JobResult::Executed(self.run_task(task, progress))),
            Job::NoteVolume(owned) => {
                let journal = &mut self.actor.journal;
                journal.volume = Some(owned.clone());
                if let Err(error) = journal.write(&self.actor.paths.journal()) {
                    tracing::error!("{error}");
                }
                None
            }
            Job::ForgetOwnDisconnect => {
                self.actor.forget_own_disconnect();
                None
            }
            Job::RecordCopyNews(news, when) => {
                let Actor {
                    runner,
                    paths,
                    config,
                    ..
                } = &self.actor;
                self.trust
                    .record_news(*news, *when, &**runner, (paths, config));
                None
            }
            Job::NoteDoubt(theirs) => {
                let Actor { paths, config, .. } = &self.actor;
                self.trust.peer_doubts(theirs, paths, config);
                None
            }
            Job::SettleDoubt(ticket) => {
                let settled = self
                    .trust
                    .settle(&self.actor.paths, self.actor.config.volume.kind());
                Some(JobResult::Answered(*ticket, settled))
            }
            Job::MendCopy(ticket) => {
                let begun = self.actor.mend_peers_copy();
                let begun = begun.map_err(|error| error.to_string());
                Some(JobResult::Answered(*ticket, begun))
            }
        }
    }

    pub fn run_task(
        &mut self,
        task: &Task,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Failure> {
        match task {
            Task::Take(step) => self.execute_step(step, progress),
            Task::StopForPeer => {
                // Replace the step's progress texts, so that the status shows that the peer asked for this stop.
                let stopped = self.actor.take(&Step::StopServices, &mut |_| {
                    progress("stopping for the peer")
                });
                self.unwritten = true;
                stopped.map_err(|error| {
                    let failure = self.step_failure(&Step::StopServices.describe(), &error);
                    tracing::error!("{}", failure.why);
                    failure
                })
            }
            Task::Resolve(step, resolution) => self.resolve(step, resolution, progress),
            Task::Demote(handler) => match self.actor.demote() {
                Ok(words) => {
                    tracing::warn!(handler, "{handler}: {words}");
                    Ok(Outcome::Done)
                }
                Err(why) => {
                    tracing::error!(handler, "{handler}: {why}");
                    let what = task.describe(&self.actor.node.name);
                    Err(self.other_failure(&what, why))
                }
            },
        }
    }

    fn execute_step(
        &mut self,
        step: &Step,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Failure> {
        let words = step.describe();
        let state = self
            .shared
            .status()
            .map_or("", |status| status.state.name());
        tracing::info!(step = ?step, state, "{words}");
        self.shared.tell_holder(&Response::Progress {
            text: words.clone(),
        });
        let began = Instant::now();
        let result = self.actor.take(step, progress);
        self.unwritten = true;
        match result {
            Ok(outcome) => {
                tracing::debug!(step = ?step, ms = began.elapsed().as_millis() as u64, "done");
                Ok(outcome)
            }
            Err(error) if error.is_interruption() => {
                tracing::info!(step = ?step, "cancelled the step to {words}: {error}");
                Err(self.step_failure(&words, &error))
            }
            Err(error) => {
                let failure = self.step_failure(&words, &error);
                tracing::error!(step = ?step, "{}", failure.why);
                Err(failure)
            }
        }
    }

    fn resolve(
        &mut self,
        step: &resolve::Step,
        resolution: &Resolution,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Failure> {
        let words = step.describe(&self.actor.node.name, &resolution.loser);
        tracing::info!(step = ?step, "split brain: {words}");
        let forgotten = match step {
            resolve::Step::Forget(epoch) => self.forget_epochs(*epoch),
            resolve::Step::Begin
            | resolve::Step::Ban
            | resolve::Step::Demote
            | resolve::Step::Disconnect
            | resolve::Step::Copy
            | resolve::Step::Discard
            | resolve::Step::Connect
            | resolve::Step::Unban
            | resolve::Step::Finish => Ok(()),
        };
        let taken = forgotten.and_then(|()| {
            let actor = &self.actor;
            let copies = Copies {
                config: Arc::clone(&actor.config),
                root: actor.paths.root().to_owned(),
            };
            let executor = Executor {
                here: NodeContext {
                    config: &actor.config,
                    paths: &actor.paths,
                    node: &actor.node.name,
                },
                runner: &*actor.runner,
                copier: &copies,
                held: self.is_held(),
                interrupt: &actor.interrupt,
            };
            executor.take(step, resolution, progress)
        });
        match taken {
            Ok(()) => Ok(Outcome::Done),
            Err(why) => {
                tracing::error!(step = ?step, "split brain: step refused: {why}");
                let failure = self.other_failure(&words, why.clone());
                // The requesting command prints the name of the failed step, so return only the reason.
                let why = match failure.kind {
                    FailureKind::Interruption => format!(
                        "{} received a request of higher priority ({why})",
                        self.actor.node.name
                    ),
                    FailureKind::Guard
                    | FailureKind::Peer
                    | FailureKind::Disk
                    | FailureKind::Other => why,
                };
                Err(Failure { why, ..failure })
            }
        }
    }

    /// Whether the failover unit holds the role or is about to.
    fn is_held(&self) -> bool {
        let unit = [FAILOVER_UNIT.to_owned()];
        let up = match self.actor.systemd.states(&unit) {
            Ok(states) => matches!(
                states.get(FAILOVER_UNIT),
                Some(UnitState::Active | UnitState::Changing)
            ),
            // An unknown state counts as held.
            Err(_) => true,
        };
        up || self.shared.request() != Request::None
    }

    /// Forgets the epochs above `epoch`, whose data was given up.
    fn forget_epochs(&mut self, epoch: u64) -> Result<(), String> {
        let journal = &mut self.actor.journal;
        tracing::warn!(
            from = journal.highest_epoch,
            to = epoch,
            "epochs above {epoch} are forgotten: their data is discarded"
        );
        journal.forget_above(epoch);
        journal
            .write(&self.actor.paths.journal())
            .map_err(|error| error.to_string())
    }

    /// Builds a failure from a plain error message. It counts as an interruption if the interrupt flag is set.
    fn other_failure(&self, what: &str, error: String) -> Failure {
        Failure {
            kind: if self.actor.interrupt.is_set() {
                FailureKind::Interruption
            } else {
                FailureKind::Other
            },
            shutting_down: self.actor.systemd.shutting_down(),
            why: format!("could not {what}: {error}"),
            error,
        }
    }

    /// Describes a failed step: its kind, its reason, and any full or read-only file system.
    fn step_failure(&self, what: &str, error: &Error) -> Failure {
        let (paths, config) = (&self.actor.paths, &self.actor.config);
        let mounted = matches!(
            mounts::of_volume(paths, config),
            Ok(Mount::ReadWrite | Mount::ReadOnly)
        );
        let why = format!("could not {what}: {error}");
        Failure {
            kind: error.kind,
            shutting_down: self.actor.systemd.shutting_down(),
            error: error.to_string(),
            why: disk_health::add_to(why, paths, config, mounted),
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_drbd::Handler;
    use two_node_ha_evidence::{Evidence, write};

    use super::super::peer_files;
    use super::*;
    use crate::act::tests::{NOTHING, Node, drbd};

    /// Whether an observation reports a split brain while DRBD is in this state.
    fn reported(worker: &mut Worker, connection: &str, replication: &str, peer: &str) -> bool {
        worker.actor.runner = Box::new(drbd("Primary", "no", connection, replication, peer));
        match worker.run(&Job::Observe, &mut |_| {}) {
            Some(JobResult::Observed(observed)) => observed.split_brain_reported,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_split_brain_that_was_ended_by_hand_is_none_when_the_connection_is_lost_again() {
        let node = Node::new(NOTHING);
        let (shared, _dir) = peer_files::node(&[]);
        let paths = node.actor.paths.clone();
        let trust = CopyTrust::read(&paths).unwrap();
        let mut worker = Worker::new(node.actor, trust, Arc::new(shared));
        let alone = ["StandAlone", "Off", "DUnknown"];
        let mut look = |[connection, replication, peer]: [&str; 3]| {
            reported(&mut worker, connection, replication, peer)
        };
        for (time, over) in [
            (1, ["Connected", "Established", "UpToDate"]),
            (2, ["Connected", "SyncSource", "Inconsistent"]),
        ] {
            assert!(!look(alone));
            let seen = Evidence::new(Handler::SplitBrain, time);
            write(&paths.evidence(), &seen).unwrap();
            assert!(look(alone));
            // The handshake has not finished.
            look(["Connected", "Off", "DUnknown"]);
            assert!(look(alone));
            // A resolution notes its own end.
            let resolution = Resolution::new("haone", "hatwo", false);
            resolution.write(&paths.resolution()).unwrap();
            look(over);
            std::fs::remove_file(paths.resolution()).unwrap();
            assert!(look(alone));
            look(over);
            assert!(!look(alone));
        }
    }
}
