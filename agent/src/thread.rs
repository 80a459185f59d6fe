//! Threads that have a name and run as long as the agent, and their locks.

use std::sync::{Mutex, MutexGuard, PoisonError};

pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<(), String> {
    std::thread::Builder::new()
        .name(name.into())
        .spawn(work)
        .map(|_| ())
        .map_err(|error| format!("starting the thread for {name}: {error}"))
}

/// All that is locked here is plain values.
pub fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}
