//! When a voter asks its spare to take over. The spare decides, in [`super::relief`]: it is the node that still works.

use std::time::Duration;

use super::{Next, take};
use crate::fitness::{Fitness, INTERVAL, Loss, Part};

/// The pause between two requests. Each is a login.
pub const REPEATED: Duration = Duration::from_secs(15);

#[derive(Debug, Clone)]
pub struct View {
    pub fitness: Fitness,
    pub is_voter: bool,
    /// Whether `agent.move_after` allows a move.
    pub may_move: bool,
    /// How long ago the spare was last asked.
    pub asked: Option<Duration>,
}

/// Asks the spare to take over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AskForRelief {
    pub reason: String,
    pub is_drain: bool,
    /// Whether the voter has a carrier and reaches nobody, as both nodes do behind a switch that hangs.
    pub is_cut_off: bool,
    pub loss: Loss,
}

impl super::Step for AskForRelief {
    fn describe(&self) -> String {
        "ask the spare to take over".into()
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<AskForRelief> {
    let wait = |why: String| Next::Wait(why, INTERVAL);
    let flaw = match &view.fitness {
        Fitness::Fit => return wait("this node is fit to be the voter".into()),
        Fitness::Doubtful(why) => {
            return wait(format!("this node does not count as fit yet: {why}"));
        }
        Fitness::Unfit(flaw) => flaw,
    };
    let why = format!("this node cannot serve: {}", flaw.what);
    if !view.is_voter {
        Next::Blocked(why, INTERVAL)
    } else if !view.may_move {
        Next::Blocked(
            format!("{why}. It stays the voter, since agent.move_after is 0"),
            INTERVAL,
        )
    } else if view.asked.is_some_and(|ago| ago < REPEATED) {
        wait(format!(
            "{why}. The spare is asked to take over: see `two-node-ha plan` there"
        ))
    } else {
        take(
            AskForRelief {
                reason: flaw.what.clone(),
                is_drain: flaw.part == Part::Drain,
                is_cut_off: flaw.part == Part::Port,
                loss: flaw.part.to_loss(),
            },
            &why,
        )
    }
}
