//! A per-resource lock that serialises the fence handlers and the agent's clean-up of stale constraints.
//!
//! The kernel releases the lock when the process that holds it ends, for whatever reason, so that no lock is ever
//! stale. The lock only keeps two handlers from undoing each other's changes. The cluster creates the constraint
//! atomically without it, so a handler goes on when it has waited long enough.

use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

pub use two_node_ha_disk::lock::Lock;
use two_node_ha_disk::lock::{self, Kind};

/// Whether a fence handler of the resource is running, or another process has its lock.
#[must_use]
pub fn is_held(dir: &Path, resource: &str) -> bool {
    lock::is_held(&path(dir, resource), Kind::Flock).unwrap_or(false)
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
    Lock::take(&path, Kind::Flock, patience)
        .map_err(|error| format!("cannot lock {}: {error}", path.display()))?
        .ok_or_else(|| {
            format!(
                "another handler has held {} for {:.1} s",
                path.display(),
                patience.as_secs_f64()
            )
        })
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
        drop(lock);
        assert!(!is_held(dir.path(), "r0"));
        assert!(take(dir.path(), "r0", Duration::ZERO).is_ok());
    }
}
