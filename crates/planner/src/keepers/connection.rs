//! Connects a DRBD again that has gone StandAlone because it could not bind its address. Any other StandAlone stays.

use std::time::Duration;

use super::{Next, take};

/// `drbdadm up` and `down` pass through StandAlone in less time.
pub const PASSING: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, Default)]
pub struct View {
    /// For how long DRBD has been StandAlone.
    pub alone_for: Option<Duration>,
    /// Whether that began while the address was missing.
    pub follows_loss: bool,
    /// Whether a file says so, for the next agent.
    pub is_marked: bool,
    pub has_address: bool,
    /// A split brain, or a resync that waits for its copy.
    pub has_other_reason: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Mark,
    Connect,
    Unmark,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Mark => "note why DRBD is StandAlone",
            Self::Connect => "connect DRBD",
            Self::Unmark => "forget that DRBD has lost its address",
        }
        .into()
    }

    fn uses_drbd(&self) -> bool {
        *self == Self::Connect
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let is_dropped = (view.is_marked || view.follows_loss) && !view.has_other_reason;
    match view.alone_for.filter(|_| is_dropped) {
        None if view.is_marked => take(Step::Unmark, "that is over"),
        None if view.alone_for.is_some() => {
            Next::Rest("DRBD is StandAlone for another reason than a lost address")
        }
        None => Next::Rest("DRBD is not StandAlone"),
        Some(time) if view.has_address && time >= PASSING => {
            take(Step::Connect, "its address is back")
        }
        Some(_) if !view.is_marked => take(Step::Mark, "it has lost its address"),
        Some(_) => Next::Wait("DRBD is connected once its address is back".into(), PASSING),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stand_alone_that_has_followed_a_lost_address_and_lasts_is_ended() {
        let connects = |change: fn(&mut View)| {
            let mut view = View {
                alone_for: Some(PASSING),
                follows_loss: true,
                has_address: true,
                ..View::default()
            };
            change(&mut view);
            matches!(decide(&view), Next::Take(Step::Connect, _))
        };
        assert!(connects(|_| ()));
        assert!(connects(
            |view| (view.follows_loss, view.is_marked) = (false, true)
        ));
        assert!(!connects(|view| view.follows_loss = false));
        assert!(!connects(|view| view.has_address = false));
        assert!(!connects(|view| view.has_other_reason = true));
        assert!(!connects(|view| view.alone_for = Some(Duration::ZERO)));
    }
}
