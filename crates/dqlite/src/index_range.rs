//! Ranges of log entries.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Consecutive entries of the log by their indexes, both ends included. Often these are lost entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexRange {
    /// Index of the first entry.
    pub first: u64,
    /// Index of the last entry. If entries are lost, this is the last one known to have existed; more may have followed
    /// it.
    pub last: u64,
}

impl IndexRange {
    /// Number of entries.
    #[must_use]
    pub fn entries(self) -> u64 {
        self.last.saturating_sub(self.first).saturating_add(1)
    }

    /// The smallest range that contains both.
    #[must_use]
    pub fn span(self, other: Self) -> Self {
        Self {
            first: self.first.min(other.first),
            last: self.last.max(other.last),
        }
    }
}

impl fmt::Display for IndexRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.entries() {
            0 | 1 => write!(f, "1 entry, index {}", self.first),
            entries => write!(
                f,
                "{entries} entries, index {} to {}",
                self.first, self.last
            ),
        }
    }
}
