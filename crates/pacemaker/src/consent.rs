//! A person's consent to the promotion of a copy that may be older than the peer's.
//!
//! `two-node-ha alone` gives it while it runs `drbdadm primary`, and fence-peer asks for it. It is a lock, so it ends
//! with the command, however that ends. Anything in the CIB could come back with an old file after a power cut.

use std::path::Path;
use std::time::Duration;

use crate::lock::{self, Lock};

/// A handler that asks has the lock for a moment.
const PATIENCE: Duration = Duration::from_secs(1);

/// Gives the consent until the lock is dropped. `dir` is `/run/two-node-ha`.
///
/// # Errors
///
/// Why the lock was not taken, as text.
pub fn give(dir: &Path, resource: &str) -> Result<Lock, String> {
    lock::take(dir, &name(resource), PATIENCE)
}

/// Whether a process gives the consent now.
#[must_use]
pub fn is_given(dir: &Path, resource: &str) -> bool {
    lock::is_held(dir, &name(resource))
}

fn name(resource: &str) -> String {
    format!("{resource}.consent")
}
