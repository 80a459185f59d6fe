//! A per-resource lock that serialises the fence handlers and the agent's clean-up of stale constraints.
//!
//! The kernel releases the lock when the process that holds it ends, for whatever reason, so that no lock is ever
//! stale. The lock only keeps two handlers from undoing each other's changes. The cluster creates the constraint
//! atomically without it, so a handler goes on when it has waited long enough.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};

/// The pause between two attempts to take the lock.
const PAUSE: Duration = Duration::from_millis(20);

/// The lock, held until it is dropped.
#[derive(Debug)]
pub struct Lock(File);

impl Drop for Lock {
    /// Closing the file is not enough: a child that another thread is starting has it open until its `exec`.
    fn drop(&mut self) {
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

/// Whether a fence handler of the resource is running, or another process has its lock.
#[must_use]
pub fn is_held(dir: &Path, resource: &str) -> bool {
    // This probe takes the lock briefly. A handler that starts at the same moment simply retries.
    OpenOptions::new()
        .write(true)
        .open(path(dir, resource))
        .map(Lock)
        .is_ok_and(|probe| {
            flock(&probe.0, FlockOperation::NonBlockingLockShared)
                == Err(rustix::io::Errno::WOULDBLOCK)
        })
}

fn path(dir: &Path, resource: &str) -> PathBuf {
    let name: String = resource
        .chars()
        .map(|c| if c == '/' || c.is_control() { '_' } else { c })
        .collect();
    dir.join(format!("fence.{name}.lock"))
}

/// Takes the lock of a resource's fence handlers, a file in `dir` (`/run/two-node-ha`).
///
/// # Errors
///
/// Why the lock was not taken, as text.
pub fn take(dir: &Path, resource: &str, patience: Duration) -> Result<Lock, String> {
    // systemd-tmpfiles or the agent creates the directory; a handler may run before either.
    let _ = std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o755)
        .create(dir);
    let path = path(dir, resource);
    let file = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(&path)
        .map_err(|error| format!("cannot open the lock {}: {error}", path.display()))?;
    let since = Instant::now();
    loop {
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(Lock(file)),
            Err(rustix::io::Errno::WOULDBLOCK) if since.elapsed() < patience => {
                std::thread::sleep(PAUSE);
            }
            Err(rustix::io::Errno::WOULDBLOCK) => {
                return Err(format!(
                    "another handler has held {} for {:.1} s",
                    path.display(),
                    since.elapsed().as_secs_f64()
                ));
            }
            Err(error) => {
                return Err(format!("cannot lock {}: {error}", path.display()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_held_until_it_is_dropped_and_asking_does_not_take_it() {
        let dir = tempfile::tempdir().unwrap();
        assert!(!is_held(dir.path(), "r0"));
        let lock = take(dir.path(), "r0", Duration::ZERO).unwrap();
        assert!(is_held(dir.path(), "r0"));
        assert!(!is_held(dir.path(), "r1"));
        assert!(take(dir.path(), "r0", Duration::ZERO).is_err());
        let _of_a_child_before_its_exec = lock.0.try_clone().unwrap();
        drop(lock);
        assert!(!is_held(dir.path(), "r0"));
        assert!(take(dir.path(), "r0", Duration::ZERO).is_ok());
    }
}
