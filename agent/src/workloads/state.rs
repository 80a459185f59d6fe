//! What the thread that moves pods shares with the agent's loop and sockets.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use two_node_ha_kube::watch::{Change, Collection};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::returning::Stage;
use two_node_ha_planner::workloads::{Fencings, Ledger, Summary, Ticket};
use two_node_ha_protocol::control::Status;

use super::ledger_file;
use crate::thread::locked;

/// The state of this node, as far as the thread depends on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Situation {
    /// Whether a voter works here or loads its datastore, on a volume that takes writes.
    pub voter: bool,
    /// Whether DRBD is connected to the peer.
    pub connected: bool,
}

/// The thread's part of the status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PodReport {
    pub summary: Option<Summary>,
    pub warning: Option<Condition>,
}

#[derive(Debug)]
struct Guarded {
    situation: Situation,
    ledger: Ledger,
    ended_boot: Option<String>,
    /// When DRBD has lost the peer, until it is connected again.
    lost_at: Option<Instant>,
    /// Whether a voter worked here until then.
    was_voter: bool,
    /// What the thread's last turn has left to wait for.
    stage: Option<Stage>,
    woken: bool,
    /// Whether a pod or a node has changed since the thread has last waited for that.
    has_news: bool,
    report: PodReport,
}

#[derive(Debug)]
pub struct WorkloadState {
    pub(super) paths: Paths,
    guarded: Mutex<Guarded>,
    changed: Condvar,
}

impl WorkloadState {
    pub fn new(paths: Paths) -> Self {
        let guarded = Guarded {
            situation: Situation::default(),
            ledger: Ledger::new(None),
            ended_boot: None,
            lost_at: None,
            was_voter: false,
            stage: None,
            woken: false,
            has_news: false,
            report: PodReport::default(),
        };
        Self {
            paths,
            guarded: Mutex::new(guarded),
            changed: Condvar::new(),
        }
    }

    /// Continues with the previous agent's ledger. Call it before the peer can connect.
    pub fn load(&self) {
        let mut guarded = locked(&self.guarded);
        guarded.ledger = ledger_file::read(&self.paths);
        ledger_file::write(&self.paths, &guarded.ledger);
    }

    pub fn set_situation(&self, situation: Situation) {
        let mut guarded = locked(&self.guarded);
        let before = std::mem::replace(&mut guarded.situation, situation);
        if situation.connected != before.connected {
            guarded.lost_at = before.connected.then(Instant::now);
            guarded.was_voter = before.connected && before.voter;
        }
        drop(guarded);
        if situation.connected && !before.connected {
            self.contact();
        } else if situation != before {
            self.wake();
        }
    }

    /// Records that the peer may start its kubelet. Call it *before* the peer learns that a voter runs here (I13).
    pub fn contact(&self) {
        self.change_ledger(Ledger::contact);
        self.wake();
    }

    /// Returns a ticket for a peer that shuts down. `join` identifies its last join.
    pub fn issue_ticket(&self, join: String) -> String {
        let id = format!(
            "{} (shutdown)",
            humantime::format_rfc3339_nanos(SystemTime::now())
        );
        self.change_ledger(|ledger| {
            ledger.issue(Ticket {
                id: id.clone(),
                join,
            })
        });
        id
    }

    /// Records that the peer's containers are dead. Returns false if the ticket is void.
    pub fn note_halt(&self, ticket: &str) -> bool {
        let is_noted = self.change_ledger(|ledger| ledger.note_halt(ticket));
        self.wake();
        is_noted
    }

    /// Records a boot of the peer in which no container runs any more. Unlike a halt, that stays true after a contact.
    pub fn set_ended_boot(&self, boot: Option<String>) {
        locked(&self.guarded).ended_boot = boot;
    }

    pub fn ended_boot(&self) -> Option<String> {
        locked(&self.guarded).ended_boot.clone()
    }

    /// How long ago DRBD has lost the peer, if it has not connected again.
    pub fn apart_for(&self) -> Option<Duration> {
        locked(&self.guarded).lost_at.map(|at| at.elapsed())
    }

    /// Whether the peer that DRBD has lost was the spare.
    pub fn was_voter(&self) -> bool {
        locked(&self.guarded).was_voter
    }

    /// What the move of the peer's pods is waiting for.
    pub fn stage(&self) -> Option<Stage> {
        locked(&self.guarded).stage
    }

    pub(super) fn set_stage(&self, stage: Option<Stage>) {
        locked(&self.guarded).stage = stage;
    }

    pub(super) fn has_halt(&self) -> bool {
        locked(&self.guarded).ledger.halt().is_some()
    }

    pub fn wake(&self) {
        locked(&self.guarded).woken = true;
        self.changed.notify_all();
    }

    pub fn note_change(&self, change: Change) {
        if matches!(change.collection, Collection::Pods | Collection::Nodes)
            && !std::mem::replace(&mut locked(&self.guarded).has_news, true)
        {
            self.changed.notify_all();
        }
    }

    /// Adds the state of the pods to a status.
    pub fn complete(&self, status: &mut Status) {
        let report = self.report();
        status.workloads = report.summary;
        if let Some(condition) = report.warning {
            status.raise(condition);
        }
    }

    pub(super) fn situation(&self) -> Situation {
        locked(&self.guarded).situation
    }

    /// Whether there was a contact since Pacemaker was last asked.
    pub fn had_contact(&self) -> bool {
        locked(&self.guarded).ledger.spent().is_none()
    }

    /// Whether the peer was seen as a member in this run of Pacemaker, after the last contact.
    pub(super) fn was_member_in(&self, run: &str) -> bool {
        locked(&self.guarded).ledger.member_in() == Some(run)
    }

    /// See [`Ledger::still_holds`].
    pub(super) fn evidence_holds(&self, run: Option<&str>) -> bool {
        locked(&self.guarded).ledger.still_holds(run)
    }

    /// Asks Pacemaker, and returns the fencing which proves that the peer runs no pods.
    pub(super) fn evidence(
        &self,
        ask: impl FnOnce() -> Result<Fencings, String>,
    ) -> Result<Option<String>, String> {
        self.change_ledger(Ledger::asking);
        let fencings = ask()?;
        Ok(self.change_ledger(|ledger| ledger.answered(&fencings)))
    }

    fn change_ledger<T>(&self, change: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut guarded = locked(&self.guarded);
        let before = guarded.ledger.clone();
        let result = change(&mut guarded.ledger);
        let after = &guarded.ledger;
        if (after.spent(), after.member_in(), after.halt())
            != (before.spent(), before.member_in(), before.halt())
        {
            ledger_file::write(&self.paths, &guarded.ledger);
        }
        result
    }

    pub(super) fn report(&self) -> PodReport {
        locked(&self.guarded).report.clone()
    }

    /// Publishes a report, and logs its warning once.
    pub(super) fn set_report(&self, report: PodReport) {
        let before = std::mem::replace(&mut locked(&self.guarded).report, report.clone());
        if let (None, Some(warning)) = (before.warning, report.warning) {
            tracing::warn!("{warning}");
        }
    }

    /// Returns the situation once it is another one, or after the pause.
    pub(super) fn wait_for_change(&self, seen: Situation, pause: Option<Duration>) -> Situation {
        let waited = self.changed.wait_timeout_while(
            locked(&self.guarded),
            pause.unwrap_or(Duration::MAX),
            |guarded| guarded.situation == seen,
        );
        waited.unwrap_or_else(PoisonError::into_inner).0.situation
    }

    /// Sleeps until a pod or a node changes, between these two times. Returns whether the thread was woken.
    pub(super) fn follow(&self, shortest: Duration, longest: Duration) -> bool {
        if self.sleep(Some(shortest)) {
            return true;
        }
        let waited = self.changed.wait_timeout_while(
            locked(&self.guarded),
            longest.saturating_sub(shortest),
            |guarded| !guarded.woken && !guarded.has_news,
        );
        let mut guarded = waited.unwrap_or_else(PoisonError::into_inner).0;
        guarded.has_news = false;
        std::mem::take(&mut guarded.woken)
    }

    /// Sleeps for this long, or without a limit. Returns whether the thread was woken.
    pub(super) fn sleep(&self, pause: Option<Duration>) -> bool {
        let waited = self.changed.wait_timeout_while(
            locked(&self.guarded),
            pause.unwrap_or(Duration::MAX),
            |guarded| !guarded.woken,
        );
        std::mem::take(&mut waited.unwrap_or_else(PoisonError::into_inner).0.woken)
    }
}
