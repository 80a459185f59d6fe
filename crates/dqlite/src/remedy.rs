//! Repair steps: the file operations that fix a problem in a state directory.
//!
//! A remedy is determined together with its problem, and is applied to a scratch copy of the directory (see
//! [`crate::repair`]). No step deletes data: files that are left out of the copy still exist in the original.

use serde::{Deserialize, Serialize};

use crate::index_range::IndexRange;
use crate::node::NodeInfo;

/// One change of a directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "do")]
pub enum RepairStep {
    /// Leaves a file out of the copy.
    LeaveOut {
        /// The file's name.
        file: String,
    },
    /// Renames a file.
    Rename {
        /// The current name.
        file: String,
        /// The correct name.
        to: String,
    },
    /// Keeps only the first bytes of a file, and renames it if necessary.
    Cut {
        /// The file's current name.
        file: String,
        /// Number of bytes to keep.
        size: u64,
        /// The correct name, which may be the current one.
        to: String,
    },
    /// Writes a new `metadata1` or `metadata2` without a vote, with a higher version than the existing ones.
    Term {
        /// The new term.
        term: u64,
    },
    /// Writes a new `info.yaml`.
    Info {
        /// This node's identity.
        node: NodeInfo,
    },
    /// Writes a new `cluster.yaml`.
    Cluster {
        /// The members.
        nodes: Vec<NodeInfo>,
    },
    /// Adds closed segments with entries from another directory.
    Entries {
        /// The source directory, as an index into the repair plan's `sources`.
        source: usize,
        /// The entries to copy.
        range: IndexRange,
    },
    /// Adds both files of a snapshot from another directory.
    Snapshot {
        /// The source directory, as an index into the repair plan's `sources`.
        source: usize,
        /// Name of the snapshot's data file.
        file: String,
    },
}

/// Missing entries that could be restored from another directory. Then the entries after them can be kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    /// Steps that are necessary before the entries can be added.
    pub steps: Vec<RepairStep>,
    /// The missing entries.
    pub range: IndexRange,
    /// Whether more entries may be missing. Then all available entries from the first missing one on are needed.
    pub at_least: bool,
}

/// A repair that is probably lossless but cannot be proven correct, so the administrator must opt in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// The steps of the remedy.
    pub steps: Vec<RepairStep>,
    /// The evidence for and against the remedy.
    pub evidence: String,
}

impl RepairStep {
    pub(crate) fn leave_out(file: impl Into<String>) -> Self {
        Self::LeaveOut { file: file.into() }
    }

    /// Keeps the first `size` bytes of a file under its current name.
    pub(crate) fn cut(file: &str, size: u64) -> Self {
        Self::Cut {
            file: file.to_owned(),
            size,
            to: file.to_owned(),
        }
    }

    /// Keeps the first `size` bytes of a file, as a closed segment with that many entries.
    pub(crate) fn close(file: &str, size: u64, first: u64, entries: u64) -> Self {
        Self::Cut {
            file: file.to_owned(),
            size,
            to: closed_name(first, entries),
        }
    }
}

/// The name that dqlite gives to a closed segment.
pub(crate) fn closed_name(first: u64, entries: u64) -> String {
    let last = first.saturating_add(entries.saturating_sub(1));
    format!("{first:016}-{last:016}")
}
