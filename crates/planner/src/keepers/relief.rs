//! Whether a spare takes the role from a voter that cannot serve (I17).
//!
//! Pacemaker's node health attributes would move the role as well, but also to a node that is as sick, off the only
//! current copy, or during a restore, and without end.

use std::time::Duration;

use super::fitness::{AskForRelief, REPEATED};
use super::{Next, take};
use crate::fitness::{Fitness, INTERVAL};

/// How long a voter's request counts. It is repeated while the cause lasts.
pub const VALID: Duration = REPEATED.saturating_mul(3);
/// The pause after a first automatic move to this node. It doubles with each one, up to the longest.
const FIRST_PAUSE: Duration = Duration::from_secs(5 * 60);
const LONGEST_PAUSE: Duration = Duration::from_secs(4 * 3600);
/// After so long without such a move, the next one is a first one.
const FORGOTTEN: Duration = Duration::from_secs(24 * 3600);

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

    /// A drain cannot bounce: a person or a program has to uncordon the node in between.
    fn find_pause(self, is_drain: bool) -> Option<Duration> {
        let factor = 2_u32.saturating_pow(self.count.checked_sub(1)?);
        let pause = FIRST_PAUSE.saturating_mul(factor).min(LONGEST_PAUSE);
        (self.ago < pause && !(is_drain && self.has_arrived)).then_some(pause)
    }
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
    /// Why the pods with claims could not run here.
    pub obstacle: Option<String>,
    pub moves: Option<Moves>,
}

/// Moves the voter to this node. The command checks the state of both nodes once more, under the pair's lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TakeOver {
    pub is_drain: bool,
    pub is_cut_off: bool,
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
            .and_then(|moves| Some((moves.count, moves.find_pause(self.request.is_drain)?)));
        Some(match (&self.fitness, &self.pinned_by, &self.obstacle, pause) {
            _ if !self.is_current => "the spare does not run, or a copy there is not current".into(),
            _ if !self.is_enabled => "automatic moves are off; `two-node-ha apply` turns them on, unless agent.move_after is 0".into(),
            _ if self.is_held => "a command is changing the pair, or has not finished".into(),
            _ if self.request.is_cut_off && !self.reaches_others => "the spare reaches neither the router nor the witness either".into(),
(Fitness::Unfit(flaw), ..) => format!("the spare cannot serve either: {}", flaw.what),
            (Fitness::Doubtful(why), ..) => format!("the spare does not count as fit yet: {why}"),
            (_, Some(id), ..) => format!("the constraint {id} places a resource; `two-node-ha clear` removes it"),
            (_, _, Some(why), _) => format!("the pods with claims could not run on the spare: {why}"),
            (.., Some((count, pause))) => format!(
                "automatic moves back off: after number {count} to the spare, the next waits {} minutes; `two-node-ha clear` on the spare ends that wait",
                pause.as_secs() / 60
            ),
            (Fitness::Fit, None, None, None) => return None,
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
                is_cut_off: view.request.is_cut_off,
            },
            &why,
        ),
    }
}

#[cfg(test)]
#[path = "../../tests/relief/mod.rs"]
pub(crate) mod tests;
