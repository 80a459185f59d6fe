//! Time limits and progress reports of a copy.

use std::time::{Duration, Instant};

use crate::lvm;

/// The time limit of a copy.
#[derive(Debug, Clone, Copy, Default)]
pub struct Limits {
    /// When the copy must be complete; `None` without a limit.
    pub until: Option<Instant>,
}

impl Limits {
    /// Limits the copy to this time.
    #[must_use]
    pub fn until(until: Instant) -> Self {
        Self { until: Some(until) }
    }

    /// The remaining time at a given moment.
    pub(crate) fn left(&self, from: Instant) -> Option<Duration> {
        self.until
            .map(|until| until.saturating_duration_since(from))
    }

    /// Timeout for an LVM command: a share of the remaining time, so that a program that hangs leaves enough time for
    /// another method.
    pub(crate) fn of_program(&self, share: Share) -> Duration {
        let left = self.left(Instant::now());
        let part = left.map(|left| match share {
            Share::Quarter => left / 4,
            Share::Half => left / 2,
        });
        part.map_or(lvm::DEADLINE, |part| part.min(lvm::DEADLINE))
    }
}

/// A program's share of the remaining time.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Share {
    /// For programs that only query something or remove remains.
    Quarter,
    /// For the program that makes the copy.
    Half,
}

/// Receives the progress of a copy.
pub trait Progress {
    /// Reports the bytes done and their total.
    fn step(&mut self, done: u64, total: u64);

    /// Whether to cancel the copy; checked after each step.
    fn is_cancelled(&self) -> bool {
        false
    }

    /// Whether the data has stayed as it was; checked before the copy gets its name.
    fn is_unchanged(&self) -> bool {
        true
    }
}

/// Ignores the progress.
impl Progress for () {
    fn step(&mut self, _: u64, _: u64) {}
}
