//! Shows which process holds the voter's role for Pacemaker: the failover unit's main process, from its start until it
//! ends or is asked to stop. That process holds a lock, which the kernel releases when the process is gone, in whatever
//! way. A paused program with outdated knowledge cannot hold the role by mistake.

use std::io;

use two_node_ha_node::Paths;

use crate::lock::{self, Lock, LockOwner};

/// The lock, held until it is dropped.
#[derive(Debug)]
pub struct Held {
    _lock: Lock,
}

/// Takes the lock, or returns the process that has it.
pub fn take(paths: &Paths) -> io::Result<Result<Held, LockOwner>> {
    let taken = lock::take(paths, &paths.holder())?;
    Ok(taken.map(|lock| Held { _lock: lock }))
}

/// Whether any process holds the lock. The check does not acquire the lock, so it cannot block the holder.
pub fn is_held(paths: &Paths) -> io::Result<bool> {
    lock::is_held(&paths.holder())
}
