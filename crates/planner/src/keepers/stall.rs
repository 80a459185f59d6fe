//! When a backing device that hangs, or is very slow, is given up, and when a slow one is used again. Every write waits
//! for both nodes' disks.
//!
//! DRBD's own `disk-timeout` would also drop the only current copy, and does not notice a disk that is merely slow.

mod probation;
mod samples;

use std::fmt;
use std::time::Duration;

use super::{Next, take};
pub use probation::{Identity, PROBES, Probation, QUICK};
pub use samples::{ABANDONED, Counters, INTERVAL, Requests, Sample, judge};
use samples::{HANGING, SLOW, has_hung_for};

/// A primary bears a slow disk for so many intervals longer than a secondary. If both disks are slow, as on one SAN, the
/// secondary's is detached, and the role stays.
const PRIMARY_DELAY: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stall {
    Hangs,
    Slow,
    /// The agent has detached it. Its probes begin after this pause.
    Detached(Duration),
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Hangs => write!(
                f,
                "hangs, and has left a request unanswered for over {} s",
                INTERVAL.as_secs() * HANGING as u64
            ),
            Self::Slow => write!(f, "takes over {} s for each request", SLOW.as_secs()),
            Self::Detached(pause) if pause.is_zero() => {
                write!(f, "was very slow, so the agent has detached it")
            }
            Self::Detached(pause) => write!(
                f,
                "was very slow again, so the agent has detached it for at least {} min",
                pause.as_secs() / 60
            ),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct View {
    pub samples: Vec<Sample>,
    /// DRBD is asked only about a disk that stalls, or that the agent has detached.
    pub drbd: Option<Drbd>,
    /// With what is seen now.
    pub probation: Probation,
    pub is_saved: bool,
    /// How many probes in a row the detached disk has answered quickly.
    pub quick_probes: usize,
    /// Whether a command such as `replace` may be working on the disk.
    pub is_pair_locked: bool,
}

#[derive(Debug, Clone, Copy)]
pub struct Drbd {
    /// Whether it has the disk, and is connected to a peer whose copy is UpToDate.
    pub can_do_without: bool,
    /// Whether it has let go of the disk, and reaches that copy.
    pub can_be_filled: bool,
    pub is_primary: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// DRBD asks the peer first, so two slow disks are not both dropped.
    Detach,
    /// A detach by force does not free a primary: DRBD 8.4 keeps waiting for the writes of its own metadata.
    Reset,
    /// The disk has failed no write, and DRBD has waited for all of them. So the peer's bitmap has all that it lacks.
    Attach,
    /// For the next agent.
    Save,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Detach => "detach the disk, and go on with the peer's copy",
            Self::Reset => "reset this node, so that the peer takes over with its copy",
            Self::Attach => "attach the disk again, which then gets the writes that it has missed",
            Self::Save => "record the state of the slow disk",
        }
        .into()
    }

    fn uses_drbd(&self) -> bool {
        matches!(self, Self::Detach | Self::Attach)
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    if !view.is_saved {
        return take(Step::Save, "it has changed");
    }
    if let Some(stall) = view.probation.stall() {
        return decide_on_detached(view, stall);
    }
    let samples = &view.samples[..];
    let Some(stall) = judge(samples) else {
        return match samples.last() {
            Some(last) if last.counters.is_counting => wait("the disk answers"),
            Some(_) | None => wait("the kernel does not count the disk's requests"),
        };
    };
    let was_slow = judge(&samples[..samples.len().saturating_sub(PRIMARY_DELAY)]).is_some();
    match (stall, view.drbd.filter(|drbd| drbd.can_do_without)) {
        (Stall::Slow, Some(drbd)) if was_slow || !drbd.is_primary => {
            take(Step::Detach, &format!("it {stall}"))
        }
        (Stall::Hangs, Some(drbd)) if drbd.is_primary && has_hung_for(samples, ABANDONED) => {
            take(Step::Reset, &format!("it {stall}"))
        }
        // The primary drops the connection to a secondary that hangs.
        _ => Next::Blocked(format!("the disk {stall}"), INTERVAL),
    }
}

fn decide_on_detached(view: &View, stall: Stall) -> Next<Step> {
    let missing = if view.quick_probes < PROBES {
        "it has yet to answer its probes quickly"
    } else if !view.drbd.is_some_and(|drbd| drbd.can_be_filled) {
        "DRBD does not reach a current copy"
    } else if view.is_pair_locked {
        "a command is changing the pair"
    } else {
        return take(Step::Attach, "it answers quickly again");
    };
    wait(&format!("the disk {stall}; {missing}"))
}

fn wait(why: &str) -> Next<Step> {
    Next::Wait(why.into(), INTERVAL)
}

#[cfg(test)]
mod tests;
