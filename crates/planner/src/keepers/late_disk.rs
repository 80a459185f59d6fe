//! Catches up on a boot whose disk was unlocked after systemd had stopped waiting for it. The unlocking is the distribution's.

use std::time::Duration;

use super::{Next, take};

/// No event tells of an unlocked file system.
const AGAIN: Duration = Duration::from_secs(3);
/// A mount or an attach that fails so often has another cause than the lock.
pub const TRIES: u32 = 5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct View {
    /// Whether the node has encrypted devices, lacked this disk when the agent started, and DRBD has not had it since.
    pub is_late: bool,
    /// Whether the disk is missing while an encrypted device is locked.
    pub is_locked: bool,
    pub is_file: bool,
    /// Whether DRBD's backing device is there, which for a file is its loop device.
    pub has_device: bool,
    /// Whether Pacemaker has stopped trying to start DRBD. The keeper of the lead attaches a disk to a DRBD that runs.
    pub has_given_up: bool,
    /// The steps so far.
    pub tries: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    StartLoopDevice,
    ForgetFailedStart,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::StartLoopDevice => {
                "have systemd mount the backing file's file system, and attach the loop device"
            }
            Self::ForgetFailedStart => "have Pacemaker start DRBD again",
        }
        .into()
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let why = "the disk was unlocked late";
    match *view {
        View { is_late: false, .. } => Next::Rest("the disk is not waited for"),
        View {
            is_locked: true, ..
        } => Next::Wait("the disk is locked".into(), AGAIN),
        View { tries: TRIES.., .. } => Next::Rest("the disk is unlocked, and does not work"),
        View {
            has_device: false,
            is_file: true,
            ..
        } => take(Step::StartLoopDevice, why),
        View {
            has_device: true,
            has_given_up: true,
            ..
        } => take(Step::ForgetFailedStart, why),
        View { .. } => Next::Wait("DRBD has not got its disk yet".into(), AGAIN),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_disk_that_was_late_and_is_unlocked_is_brought_into_service() {
        let step = |change: fn(&mut View)| {
            let mut view = View {
                is_late: true,
                is_file: true,
                has_given_up: true,
                ..View::default()
            };
            change(&mut view);
            match decide(&view) {
                Next::Take(step, _) => Some(step),
                _ => None,
            }
        };
        assert_eq!(step(|_| ()), Some(Step::StartLoopDevice));
        assert_eq!(
            step(|view| view.has_device = true),
            Some(Step::ForgetFailedStart)
        );
        assert_eq!(
            step(|view| (view.has_device, view.has_given_up) = (true, false)),
            None
        );
        assert_eq!(step(|view| view.is_late = false), None);
        assert_eq!(step(|view| view.is_locked = true), None);
        assert_eq!(step(|view| view.is_file = false), None);
        assert_eq!(step(|view| view.tries = TRIES), None);
    }
}
