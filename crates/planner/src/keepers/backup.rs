//! Undoes what a backup has done to the pods and to the storage, if that is killed or hangs (V6).

use std::time::Duration;

use super::{Next, take};

/// The pause between two looks while a backup runs.
pub const WATCHING: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Default)]
pub struct View {
    pub is_running: bool,
    /// For how long the same pods have been frozen.
    pub frozen_for: Option<Duration>,
    pub freeze_timeout: Duration,
    /// Whether the storage is served here, and has a clone of the claims.
    pub has_clone: bool,
    /// Whether it has one that is given up.
    pub has_discarded: bool,
    pub is_short_of_room: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Thaw,
    Discard,
    Sweep,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Thaw => "thaw the pods",
            Self::Discard => "give the clone of the claims up",
            Self::Sweep => "delete the clone of the claims",
        }
        .into()
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    match view.frozen_for {
        Some(_) if !view.is_running => take(Step::Thaw, "the backup that froze them is gone"),
        Some(time) if time > view.freeze_timeout => {
            take(Step::Thaw, "backup.freeze_timeout is over")
        }
        _ if view.has_discarded => take(Step::Sweep, "no backup needs it"),
        _ if view.has_clone && !view.is_running => take(Step::Discard, "its backup is gone"),
        _ if view.has_clone && view.is_short_of_room => {
            take(Step::Discard, "the pods need its room")
        }
        _ if view.is_running => Next::Wait(
            "a backup, a snapshot or a restore is under way".into(),
            WATCHING,
        ),
        _ => Next::Rest("no backup is under way"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_left_alone_only_while_it_lives_and_keeps_its_limits() {
        let find = |is_running, frozen_for: Option<u64>, is_short_of_room| {
            let view = View {
                is_running,
                frozen_for: frozen_for.map(Duration::from_secs),
                freeze_timeout: Duration::from_secs(10),
                has_clone: true,
                has_discarded: false,
                is_short_of_room,
            };
            match decide(&view) {
                Next::Take(step, _) => Some(step),
                _ => None,
            }
        };
        assert_eq!(find(true, Some(10), false), None);
        assert_eq!(
            [find(true, Some(11), true), find(false, Some(0), false)],
            [Some(Step::Thaw); 2]
        );
        assert_eq!(
            [find(true, None, true), find(false, None, false)],
            [Some(Step::Discard); 2]
        );
    }
}
