//! Counts the failed health-check reads of the voter's datastore.
//!
//! The machine counts, and sets which answers the reading thread reports ([`ReportedAnswers`]). Successful reads of a
//! healthy datastore therefore never wake the machine, and all interpretation stays in this module.

use super::Machine;
use super::action::{Action, ReadPolicy, ReportedAnswers};
use super::watches::Watches;
use crate::observation::Health;

/// Whether failed health-check reads are counted against the datastore.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) enum Counting {
    /// No confirmed voter runs here; the count is reset.
    #[default]
    None,
    /// The voter runs, but failed reads are expected; the count is frozen.
    Excused,
    /// The voter runs and has to answer.
    Running,
    /// This node runs k8s-dqlite as a spare. Reads depend on the voter and are not counted; only the local watches are
    /// checked.
    Spare,
}

/// The state of the datastore on this node, as far as reads and watches show it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Reads {
    pub(super) counting: Counting,
    pub(super) health: Health,
    /// Incremented to invalidate any read in flight.
    pub(super) round: u64,
    pub(super) watches: Watches,
}

impl Reads {
    pub(super) fn policy(&self) -> ReadPolicy {
        let doubted = self.watches.dead.is_some() || self.watches.restarted;
        match self.counting {
            Counting::None => ReadPolicy::None,
            Counting::Excused => ReadPolicy::Excused,
            Counting::Running => ReadPolicy::Running {
                round: self.round,
                reported: match self.health.misses {
                    0 => ReportedAnswers::Misses,
                    _ => ReportedAnswers::Any,
                },
                doubted,
            },
            Counting::Spare => ReadPolicy::Spare {
                round: self.round,
                doubted,
            },
        }
    }
}

impl Machine {
    pub(super) fn set_counting(&mut self, counting: Counting) {
        let before = self.reads.policy();
        if std::mem::replace(&mut self.reads.counting, counting) != counting {
            self.reads.round += 1;
        }
        match counting {
            Counting::None => {
                self.reads.health = Health::default();
                // The watches of a datastore that has ended do not matter.
                self.reads.watches.dead = None;
            }
            Counting::Spare => self.reads.health = Health::default(),
            Counting::Excused | Counting::Running => {}
        }
        self.update_read_policy(before);
    }

    /// Counts the result of a read, unless the read is stale. Returns whether the count has changed.
    pub(super) fn datastore_answered(&mut self, round: u64, answer: Result<(), String>) -> bool {
        let reads = &mut self.reads;
        if reads.round != round {
            return false;
        }
        let before = reads.policy();
        let misses = reads.health.misses;
        reads.health = match answer {
            Ok(()) => Health::default(),
            Err(why) => Health {
                misses: misses.saturating_add(1),
                last: Some(why),
            },
        };
        let changed = reads.health.misses != misses;
        self.update_read_policy(before);
        changed
    }

    pub(super) fn update_read_policy(&mut self, before: ReadPolicy) {
        let now = self.reads.policy();
        if now != before {
            self.actions.push_back(Action::ReadDatastore(now));
        }
    }
}
