//! Keeps threads other than the worker off the volume during a release. Once the volume is reported as free, the
//! failover unit or Pacemaker's unmount kills every process that uses it, so one open file would kill the whole agent.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::volume::UNMOUNT_GRACE;
use crate::thread::locked;

#[derive(Debug, Default)]
pub struct VolumeAccess {
    users: Mutex<Users>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Users {
    count: usize,
    /// When Pacemaker last asked this node to leave the volume. Cleared when the node gets the role again.
    leaving: Option<Instant>,
}

impl Users {
    fn is_leaving(&self) -> bool {
        self.leaving.is_some_and(|at| at.elapsed() < UNMOUNT_GRACE)
    }
}

/// Allows a thread to open files on the volume.
#[derive(Debug)]
pub struct Permit<'a>(&'a VolumeAccess);

impl VolumeAccess {
    fn lock(&self) -> MutexGuard<'_, Users> {
        locked(&self.users)
    }

    pub fn set_leaving(&self, leaving: bool) {
        self.lock().leaving = leaving.then(Instant::now);
    }

    /// Whether this node is leaving the volume or has just left it, so that Pacemaker is about to unmount it.
    pub fn is_leaving(&self) -> bool {
        self.lock().is_leaving()
    }

    /// Returns `None` while this node is leaving the volume.
    pub fn permit(&self) -> Option<Permit<'_>> {
        let mut users = self.lock();
        (!users.is_leaving()).then(|| {
            users.count += 1;
            Permit(self)
        })
    }

    /// Waits until all permits are dropped, and returns whether they were.
    pub fn wait_until_unused(&self, within: Duration) -> bool {
        let waited = self
            .changed
            .wait_timeout_while(self.lock(), within, |users| users.count > 0);
        waited.unwrap_or_else(PoisonError::into_inner).0.count == 0
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        self.0.lock().count -= 1;
        self.0.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_refuses_new_readers_and_waits_for_the_present_ones() {
        let access = VolumeAccess::default();
        let reader = access.permit().unwrap();
        access.set_leaving(true);
        assert!(access.permit().is_none());
        assert!(!access.wait_until_unused(Duration::from_millis(1)));
        std::thread::scope(|scope| {
            scope.spawn(|| drop(reader));
            assert!(access.wait_until_unused(Duration::from_secs(60)));
        });
        access.set_leaving(false);
        assert!(access.permit().is_some());
    }
}
