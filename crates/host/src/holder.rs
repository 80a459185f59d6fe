//! A file lock that shows whether this node has the voter's role. The failover unit's main process holds it until it
//! exits or is asked to stop. The kernel releases the lock however the process dies, so it cannot go stale, unlike what
//! a stalled program remembers.

use std::io;

use two_node_ha_node::Paths;

use crate::lock::{self, Lock, LockOwner};

/// Takes the lock, or returns the process that has it.
pub fn take(paths: &Paths) -> io::Result<Result<Lock, LockOwner>> {
    lock::take(paths, &paths.holder())
}

/// Whether any process holds the lock. The check does not acquire the lock, so it cannot block the holder.
pub fn is_held(paths: &Paths) -> io::Result<bool> {
    lock::is_held(&paths.holder())
}
