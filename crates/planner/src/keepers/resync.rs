//! The way of a postponed resync: the protected copy is made while DRBD is disconnected, its result is left for the
//! handler, and DRBD is connected again.

use std::time::Duration;

use super::{Next, take};
use crate::observation::{Drbd, Role};

/// How long DRBD may take to disconnect, and to call the handler after the connection.
pub const TIMEOUT: Duration = Duration::from_secs(60);
pub const POLL: Duration = Duration::from_millis(500);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Stage {
    #[default]
    Idle,
    /// The handler has asked for a copy.
    Wanted,
    /// It is made, has failed, or was given up.
    Copied,
    /// The handler has yet to take the result.
    Answered,
    /// The same, after DRBD was told to connect.
    Connected,
    /// The same, after a second time.
    Reconnected,
}

#[derive(Debug, Clone)]
pub struct View {
    pub stage: Stage,
    /// The time in that stage.
    pub waited: Duration,
    /// `None` if DRBD has not answered.
    pub drbd: Option<Drbd>,
    /// Whether the result that was left names a copy, or the reason for none.
    pub has_result: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Copy,
    Answer,
    /// Leaves an empty result, upon which the handler asks again. It also tells the next agent to connect.
    AnswerNothing,
    Connect,
    Withdraw,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Copy => "copy this node's data",
            Self::Answer => "leave the copy's result for the handler",
            Self::AnswerNothing => "have the handler ask again",
            Self::Connect => "connect DRBD",
            Self::Withdraw => "take the copy's result back",
        }
        .into()
    }

    fn uses_drbd(&self) -> bool {
        matches!(self, Self::Copy | Self::Connect)
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    use Stage::{Answered, Connected, Copied, Idle, Reconnected, Wanted};
    let wait = |why: &str| Next::Wait(why.into(), POLL);
    let is_late = view.waited >= TIMEOUT;
    let drbd = match &view.drbd {
        _ if view.stage == Idle => return Next::Rest("no resync waits for a copy"),
        Some(drbd) => drbd,
        None if is_late && view.has_result => {
            return take(Step::AnswerNothing, "nobody has watched the data");
        }
        // That must not leave it disconnected for good.
        None => return wait("DRBD does not answer"),
    };
    let is_secondary = drbd.role == Role::Secondary;
    // Pacemaker's agent may have connected during the copy. That attempt is refused too, and has to end first.
    let is_leaving = is_secondary && (drbd.connected || !(drbd.alone || drbd.seeking));
    match view.stage {
        Wanted | Copied if is_leaving && !is_late => wait("DRBD has yet to drop the connection"),
        Wanted if is_secondary && !drbd.connected => {
            take(Step::Copy, "a resync is about to overwrite it")
        }
        Copied if is_secondary => take(Step::Answer, "the copy has ended"),
        Wanted | Copied => take(Step::AnswerNothing, "the data may change"),
        // Also after a promotion: nobody else would.
        Answered | Connected if drbd.alone => take(Step::Connect, "the resync may begin"),
        _ if !is_secondary || is_late => take(
            Step::Withdraw,
            "the handler has not taken it, and the data may change",
        ),
        Reconnected if drbd.alone => take(Step::Connect, "it has dropped the connection again"),
        Idle | Answered | Connected | Reconnected => wait("DRBD has yet to call the handler"),
    }
}
