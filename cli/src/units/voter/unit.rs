//! The interface through which the resource agent controls the failover unit.

use std::fmt;

/// The states of the unit that matter to Pacemaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    Active,
    Inactive,
    /// The unit has ended without being stopped.
    Failed,
    /// Starting or stopping.
    Changing,
    /// The unit does not exist or is masked, and has no process.
    NotThere,
}

impl State {
    /// Derives the state from systemd's `LoadState` and `ActiveState` (org.freedesktop.systemd1(5)).
    pub fn read(load: &str, active: &str) -> Self {
        match (load, active) {
            (_, "active" | "reloading" | "refreshing") => Self::Active,
            ("not-found" | "masked", "inactive" | "failed") => Self::NotThere,
            (_, "inactive") => Self::Inactive,
            (_, "failed") => Self::Failed,
            // `activating`, `deactivating`, `maintenance` and any state of a future systemd count as transitional.
            _ => Self::Changing,
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Active => "active",
            Self::Inactive => "inactive",
            Self::Failed => "failed",
            Self::Changing => "changing state",
            Self::NotThere => "not there",
        })
    }
}

/// How a job of systemd's ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ended {
    /// The job has succeeded.
    Done,
    /// The job has failed, with this result from systemd.
    Otherwise(String),
}

/// The interface to the unit.
pub trait Unit: fmt::Debug {
    fn state(&self) -> Result<State, String>;

    /// Starts the unit, and waits for the end of the job.
    fn start(&self) -> Result<Ended, String>;

    /// Stops the unit, and waits for the end of the job.
    fn stop(&self) -> Result<Ended, String>;

    /// Resets the failed state of the unit. A failure to do so does no harm.
    fn reset_failed(&self);

    /// The last status of the unit (`STATUS=`); empty if there is none.
    fn status(&self) -> String;

    /// Sleeps until the next poll.
    fn pause(&self);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_that_nobody_here_knows_is_one_that_is_not_over() {
        assert_eq!(State::read("loaded", "active"), State::Active);
        assert_eq!(State::read("loaded", "reloading"), State::Active);
        assert_eq!(State::read("loaded", "inactive"), State::Inactive);
        assert_eq!(State::read("loaded", "failed"), State::Failed);
        for on_its_way in ["activating", "deactivating", "maintenance", "dancing", ""] {
            assert_eq!(State::read("loaded", on_its_way), State::Changing);
        }
    }

    #[test]
    fn a_unit_whose_file_went_away_beneath_it_is_still_active() {
        assert_eq!(State::read("not-found", "active"), State::Active);
        assert_eq!(State::read("not-found", "deactivating"), State::Changing);
        assert_eq!(State::read("not-found", "inactive"), State::NotThere);
        assert_eq!(State::read("masked", "inactive"), State::NotThere);
        // A unit that cannot be read exists: its start says what is wrong.
        assert_eq!(State::read("bad-setting", "inactive"), State::Inactive);
    }
}
