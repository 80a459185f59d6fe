//! The restart of a k8s-dqlite that answers reads while its watches are dead.
//!
//! From version 1.6 on, one query for new rows that takes more than 20 s ends the loop that feeds all watches and
//! leases, until k8s-dqlite is restarted. A volume that is suspended during a fencing is enough for that. Everything
//! else works, so only the clients notice: controllers see no change, and no lease expires. So k8s-dqlite is restarted,
//! on the voter and on the spare, which has its own watches. The agent restarts it only once, because a second restart
//! would not help either.

use two_node_ha_config::Config;

use super::Machine;
use crate::condition::Kind;
use crate::decision::{Decision, State};
use crate::observation::{MissingServices, Observation, Request, Services};
use crate::plan::plan;
use crate::step::Step;

const DEAD: Kind = Kind::warning("watches-dead", "The datastore does not answer");

/// The state of k8s-dqlite's watches.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct Watches {
    /// Why the watches count as dead, if they do.
    pub(super) dead: Option<String>,
    /// Whether k8s-dqlite was already restarted because of dead watches. Cleared by the next successful check.
    pub(super) restarted: bool,
}

impl Machine {
    /// Records the result of a watch check, unless the check is stale. Returns whether the result has changed.
    pub(super) fn watches_answered(&mut self, round: u64, answer: Result<(), String>) -> bool {
        if self.reads.round != round {
            return false;
        }
        let before = self.reads.policy();
        let watches = &mut self.reads.watches;
        if answer.is_ok() {
            watches.restarted = false;
        }
        let dead = answer.err();
        let changed = watches.dead != dead;
        watches.dead = dead;
        self.update_read_policy(before);
        changed
    }

    /// Called when the databases have stopped. If the watches were dead, this counts as their one restart.
    pub(super) fn watches_ended(&mut self) {
        let watches = &mut self.reads.watches;
        watches.restarted |= watches.dead.take().is_some();
    }

    /// The decision to restart k8s-dqlite, if its watches are dead and this node would otherwise do nothing.
    pub(super) fn restart_for_dead_watches(
        &self,
        o: &Observation,
        config: &Config,
        decision: Decision,
    ) -> Decision {
        let Some(why) = &self.reads.watches.dead else {
            return decision;
        };
        let rests = decision.steps.is_empty() && decision.state != State::Blocked;
        if !rests || o.services != Services::Running || o.snap.busy {
            return decision;
        }
        let said = format!(
            "k8s-dqlite on {} answers reads, and its watches are dead ({why}): controllers see no changes, and no \
             lease expires",
            o.node
        );
        if self.reads.watches.restarted {
            return decision.warning(DEAD.raise(format!(
                "{said}. It was restarted for that, which has not helped, and is left alone"
            )));
        }
        // k8s-dqlite is stopped only if it would be started again at once.
        let stopped = Observation {
            services: Services::Others,
            token: false,
            confirmed: false,
            rest: MissingServices::default(),
            ..o.clone()
        };
        let then = plan(&stopped, config);
        match then.steps.first() {
            Some(Step::StartServices) => {}
            // The planner needs the answer to this query before it can decide on the restart.
            Some(question @ (Step::AskPeer | Step::AskPacemaker)) => {
                return Decision {
                    steps: vec![question.clone()],
                    settled: false,
                    ..decision
                };
            }
            Some(_) | None => {
                let later = Decision {
                    settled: false,
                    ..decision
                };
                return later.warning(DEAD.raise(format!(
                    "{said}. It needs a restart, which is not possible at the moment: {}",
                    then.reasons.join("; ")
                )));
            }
        }
        let state = match o.request {
            Request::Hold => State::Recovering,
            Request::None | Request::Release => State::Syncing,
        };
        Decision::act(
            state,
            vec![Step::StopServices],
            format!("{said}; it is restarted"),
        )
    }
}
