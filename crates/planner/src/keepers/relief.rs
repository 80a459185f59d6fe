//! Whether a spare takes the role from a voter that cannot serve (I17).
//!
//! A move ends the pods with claims, so it answers an outage and not a symptom: the spare has to serve more than the voter
//! does. Pacemaker's node health attributes would move the role as well, but also off a node that serves, to one that is
//! as sick, off the only current copy, or during a restore, and without end.

use std::time::Duration;

use super::fitness::{AskForRelief, REPEATED};
use super::{Next, take};
use crate::fitness::{Fitness, INTERVAL, Loss, STARTING};

/// How long a voter's request counts. It is repeated while the cause lasts.
pub const VALID: Duration = REPEATED.saturating_mul(3);
/// After so many automatic moves in a row to one node, the cause is taken to follow the role.
const BOUNCES: u32 = 3;
/// The pause after a first automatic move to this node has failed. It doubles with each move, up to the longest.
const FIRST_PAUSE: Duration = Duration::from_secs(5 * 60);
const LONGEST_PAUSE: Duration = Duration::from_secs(4 * 3600);
/// After so long without such a move, the next one is a first one.
pub const FORGOTTEN: Duration = Duration::from_secs(24 * 3600);
/// A node whose certificates expire sooner would serve only for a moment.
const CERTIFICATES_LEFT: Duration = Duration::from_secs(3600);

/// The automatic moves to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Moves {
    /// Those in a row, without the ones that have answered a drain.
    pub count: u32,
    /// Since the last one began.
    pub ago: Duration,
    pub has_arrived: bool,
}

impl Moves {
    /// The count after one more.
    #[must_use]
    pub fn count_next(last: Option<Self>) -> u32 {
        last.filter(|last| last.ago < FORGOTTEN)
            .map_or(1, |last| last.count.saturating_add(1))
    }

    /// A drain cannot bounce: a person or a program has to uncordon the node in between. And a voter that nobody reaches
    /// loses nothing by a move.
    fn find_pause(self, request: &AskForRelief) -> Option<Duration> {
        let is_unreachable = request.loss == Loss::Everything;
        if self.has_arrived && (request.is_drain || is_unreachable || self.count < BOUNCES) {
            return None;
        }
        let doublings = self.count.checked_sub(1)? * u32::from(!is_unreachable);
        let pause = FIRST_PAUSE.saturating_mul(2_u32.saturating_pow(doublings));
        Some(pause.min(LONGEST_PAUSE)).filter(|pause| self.ago < *pause)
    }
}

/// What the clients of the pods with claims get now, and would get after a move. It is counted in claims, since a pod and
/// its successor may both be there.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stakes {
    pub served: usize,
    pub served_after: usize,
    /// Whether Kubernetes has given the voter's Node up, and with it all pods there.
    pub is_node_lost: bool,
    /// Which pod could not follow, why, and what to type.
    pub stranded: Option<String>,
    /// The claims whose pods the voter's kubelet has evicted for want of memory or room.
    pub evicted: Vec<String>,
}

#[derive(Debug, Clone)]
pub struct View {
    pub request: AskForRelief,
    /// This node's.
    pub fitness: Fitness,
    /// Whether this node is a running spare, and its copies are the same as the voter's.
    pub is_current: bool,
    /// Whether the router or the witness answers this node, while its uplink does not reach the voter.
    pub reaches_others: bool,
    /// Whether a command that changes the pair is running, or a restore or an import has not finished.
    pub is_held: bool,
    /// Whether both this node's configuration and Pacemaker's allow automatic moves.
    pub is_enabled: bool,
    /// A constraint by which a person has placed a resource.
    pub pinned_by: Option<String>,
    /// Until the first of this node's certificates expires.
    pub certificates_left: Option<Duration>,
    /// For how long the voter has been asking.
    pub asked_for: Duration,
    /// Kubernetes is asked last, if nothing else is in the way.
    pub stakes: Option<Stakes>,
    pub moves: Option<Moves>,
}

/// Moves the voter to this node. The command checks the state of both nodes once more, under the pair's lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TakeOver {
    pub is_drain: bool,
    pub is_unreachable: bool,
    pub stakes: Stakes,
}

impl super::Step for TakeOver {
    fn describe(&self) -> String {
        "move the voter here".into()
    }
}

impl View {
    /// Why the role stays where it is.
    #[must_use]
    pub fn find_hindrance(&self) -> Option<String> {
        let pause = self
            .moves
            .and_then(|moves| Some((moves.count, moves.find_pause(&self.request)?)));
        let expires = self.request.loss != Loss::Everything
            && self
                .certificates_left
                .is_some_and(|left| left < CERTIFICATES_LEFT);
        Some(match (&self.fitness, &self.pinned_by, pause) {
            _ if !self.is_current => "the spare does not run, or a copy there is not current".into(),
            _ if !self.is_enabled => "automatic moves are off; `two-node-ha apply` turns them on, unless agent.move_after is 0".into(),
            _ if self.is_held => "a command is changing the pair, or has not finished".into(),
            _ if self.request.is_cut_off && !self.reaches_others => "the spare reaches neither the router nor the witness either".into(),
            (Fitness::Unfit(flaw), ..) => format!("the spare cannot serve either: {}", flaw.what),
            (Fitness::Doubtful(why), ..) => format!("the spare does not count as fit yet: {why}"),
            _ if expires => "a certificate of the spare expires within the hour; `two-node-ha doctor` there says how to renew it".into(),
            (_, Some(id), _) => format!("the constraint {id} places a resource; `two-node-ha clear` removes it"),
            (.., Some((count, pause))) => format!(
                "automatic moves back off: after number {count} to the spare, the next waits {} minutes; `two-node-ha clear` on the spare ends that wait",
                pause.as_secs() / 60
            ),
            (Fitness::Fit, None, None) => return self.weigh(self.stakes.as_ref()?),
        })
    }

    /// Why the spare would serve no more than the voter does. All that is not a pod with a claim counts as one claim.
    fn weigh(&self, stakes: &Stakes) -> Option<String> {
        let gains_more = match self.request.loss {
            Loss::Everything | Loss::Disk => true,
            // A setting that is being rolled out has reached the spare by then.
            Loss::Api => stakes.served == 0 || self.asked_for >= STARTING,
            Loss::Nothing => stakes.is_node_lost && stakes.served == 0 && stakes.stranded.is_none(),
        };
        if stakes.served_after + usize::from(gains_more) > stakes.served {
            return None;
        }
        Some(match &stakes.stranded {
            Some(why) => format!("the spare would serve no more than the voter does, since {why}"),
            None => "the voter's pods are still in their Services, so a move would serve no more clients".into(),
        })
    }
}

/// There is no view unless the voter has asked.
#[must_use]
pub fn decide(view: &Option<View>) -> Next<TakeOver> {
    let Some(view) = view else {
        return Next::Rest("no voter has asked this node to take over");
    };
    let why = format!("the voter cannot serve: {}", view.request.reason);
    match view.find_hindrance() {
        Some(hindrance) => Next::Blocked(format!("{why}. It stays: {hindrance}"), INTERVAL),
        None => take(
            TakeOver {
                is_drain: view.request.is_drain,
                is_unreachable: view.request.loss == Loss::Everything,
                stakes: view.stakes.clone().unwrap_or_default(),
            },
            &why,
        ),
    }
}

#[cfg(test)]
mod tests;
