//! Finds a spare's [`Standing`] on a thread of its own, so that a takeover never waits for an answer.
//!
//! The voter is asked whenever the spare starts or DRBD connects, and k8sd after each observation. Both are asked again
//! and again only while something is wrong.

mod inquiry;
mod members;

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::{Duration, Instant};

use two_node_ha_config::Config;
use two_node_ha_datastore::{Datastore, PATIENCE};
use two_node_ha_node::Paths;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::observation::Standing;

use inquiry::Inquiry;

use crate::thread::locked;

/// The pause before the next questions doubles from the first of these to the second.
const SHORTEST: Duration = Duration::from_secs(2);
const LONGEST: Duration = Duration::from_secs(30);

/// What the observer and the thread share.
#[derive(Debug, Default)]
pub struct StandingMonitor {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Whether there is a thread that asks.
    enabled: bool,
    /// The epoch of the spare that runs here.
    epoch: Option<u64>,
    /// Incremented when `epoch` changes, which outdates all answers.
    round: u64,
    /// Whether the node was observed since the last questions.
    observed: bool,
    standing: Standing,
}

impl StandingMonitor {
    /// Announces the thread, before the first observation.
    pub(super) fn enable(&self) {
        locked(&self.state).enabled = true;
    }

    /// The standing of the spare of `epoch`, if one runs here. Does not wait.
    pub(super) fn observe(&self, epoch: Option<u64>) -> Standing {
        let mut state = locked(&self.state);
        if state.enabled && state.epoch != epoch {
            state.epoch = epoch;
            state.round += 1;
            state.standing = epoch.map_or(Standing::Good, |_| {
                Standing::Unconfirmed("it is being asked".into())
            });
        }
        state.observed = true;
        self.changed.notify_all();
        state.standing.clone()
    }

    /// The work of the thread. It calls `on_change` when the standing has changed.
    pub(super) fn run(
        &self,
        (paths, config): (&Paths, &Config),
        voter: &dyn Peer,
        local: &dyn Datastore,
        on_change: impl Fn(),
    ) {
        let has_k8sd = config.k8s.distribution.manager.is_some();
        let (mut inquiry, mut last_round, mut pause) = (Inquiry::default(), 0, None);
        loop {
            let (round, epoch) = self.wait_until_due(last_round, pause);
            if std::mem::replace(&mut last_round, round) != round {
                (inquiry, pause) = (Inquiry::default(), None);
            }
            let Some(epoch) = epoch else { continue };
            let k8sd = has_k8sd.then(|| local.k8sd(PATIENCE));
            let ask_voter = || members::ask(voter, paths, config, epoch);
            if self.record(round, inquiry.advance(k8sd, ask_voter, Instant::now())) {
                on_change();
            }
            let longer = pause.map_or(SHORTEST, |pause| LONGEST.min(pause * 2));
            pause = (!inquiry.is_closed()).then_some(longer);
        }
    }

    /// Sleeps until another round begins; at most for `pause`, or without one until the next observation.
    fn wait_until_due(&self, round: u64, pause: Option<Duration>) -> (u64, Option<u64>) {
        let mut state = match pause {
            Some(pause) => {
                let woken = self
                    .changed
                    .wait_timeout_while(locked(&self.state), pause, |state| state.round == round);
                woken.unwrap_or_else(PoisonError::into_inner).0
            }
            None => {
                let woken = self
                    .changed
                    .wait_while(locked(&self.state), |state| !state.observed);
                woken.unwrap_or_else(PoisonError::into_inner)
            }
        };
        state.observed = false;
        (state.round, state.epoch)
    }

    /// Returns whether the standing has changed.
    fn record(&self, round: u64, standing: Standing) -> bool {
        let mut state = locked(&self.state);
        let is_news = state.round == round && state.standing != standing;
        if is_news {
            state.standing = standing;
        }
        is_news
    }
}

#[cfg(test)]
mod tests;
