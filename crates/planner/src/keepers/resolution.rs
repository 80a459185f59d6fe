//! Ends a split brain's resolution whose command is gone, once nothing more can be destroyed.

use std::time::Duration;

use super::{Next, take};
use crate::split_brain::side::Cluster;

pub const AGAIN: Duration = Duration::from_secs(10);
/// How long a command that still runs has for these steps.
pub const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Debug, Clone)]
pub enum View {
    NotRecorded,
    Unequal,
    /// For how long both nodes have said that the copies are the same, and Pacemaker's answer here.
    Equal(Duration, Cluster),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Unban,
    Finish,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Unban => "remove the split brain's constraint".into(),
            Self::Finish => "end the split brain's resolution".into(),
        }
    }

    fn uses_drbd(&self) -> bool {
        false
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let wait = |why: &str| Next::Wait(why.into(), AGAIN);
    match view {
        View::NotRecorded => Next::Rest("no split brain is being resolved"),
        View::Unequal => {
            wait("a split brain is being resolved, and the copies are not the same yet")
        }
        View::Equal(lasted, _) if *lasted < PATIENCE => {
            wait("the command may still end its resolution")
        }
        View::Equal(_, Cluster::Absent | Cluster::Silent(_)) => {
            wait("Pacemaker may still have the split brain's constraint")
        }
        View::Equal(_, Cluster::Here { banned }) => take(
            if banned.is_some() {
                Step::Unban
            } else {
                Step::Finish
            },
            "both copies are the same, and the command has not done it",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_goes_last_and_only_after_the_command_has_had_its_time() {
        let step = |view| match decide(&view) {
            Next::Take(step, _) => Some(step),
            _ => None,
        };
        let here = |banned: Option<&str>| Cluster::Here {
            banned: banned.map(Into::into),
        };
        assert_eq!(step(View::Unequal), None);
        assert_eq!(step(View::Equal(AGAIN, here(None))), None);
        assert_eq!(step(View::Equal(PATIENCE, Cluster::Absent)), None);
        assert_eq!(
            step(View::Equal(PATIENCE, here(Some("hatwo")))),
            Some(Step::Unban)
        );
        assert_eq!(step(View::Equal(PATIENCE, here(None))), Some(Step::Finish));
    }
}
