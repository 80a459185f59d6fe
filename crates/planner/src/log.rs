//! A database's log, as raft's own files show it: where it ends, who votes by its last configuration, and how it
//! compares with the volume's log.

use serde::{Deserialize, Serialize};
use two_node_ha_dqlite::Position;

use crate::record::StrayEntries;

/// The log in a directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Log {
    /// There is no log.
    #[default]
    None,
    /// The log can be read, and ends here.
    Ends(End),
    /// The log cannot be read, or dqlite would lose a part of it. Contains the reason.
    Unreadable(String),
}

impl Log {
    /// The end of the log, if there is a readable one.
    #[must_use]
    pub fn end(&self) -> Option<&End> {
        match self {
            Self::Ends(end) => Some(end),
            Self::None | Self::Unreadable(_) => None,
        }
    }
}

/// The end of a log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct End {
    /// The position of the last entry.
    pub last: Position,
    /// The voters in the log's last raft configuration.
    pub voters: Voters,
}

/// The raft voters, from one node's point of view.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Voters {
    /// This node votes.
    pub here: bool,
    /// Another node votes. If both do, a handover is in progress, and the other node may already be the only voter.
    pub elsewhere: bool,
}

impl Voters {
    /// Whether this node is the only voter.
    #[must_use]
    pub fn only_here(self) -> bool {
        self.here && !self.elsewhere
    }
}

/// A log of the same database, compared with the volume's log byte by byte.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogRelation {
    /// The volume's log contains every entry of the other log.
    #[default]
    Within,
    /// The log has all of the volume's entries, and these after them.
    Ahead {
        /// The index of the first entry that the volume lacks.
        first: u64,
        /// The index of the last entry.
        last: u64,
    },
    /// Each log has entries that the other lacks, or they have no entry in common, and nothing shows that they belong
    /// together.
    #[serde(rename = "parted")]
    Diverged {
        /// The volume's last entry.
        volume: Position,
        /// The last entry of the other log.
        other: Position,
        /// The index of the first entry that differs; `None` if the logs have no entry in common.
        at: Option<u64>,
    },
    /// The logs cannot be compared. Contains the reason.
    Unknown(String),
}

impl LogRelation {
    /// Changes `Diverged` to `Within` if the volume has already adopted everything in `node`'s log, as recorded in
    /// `taken`. Such logs only look diverged because the volume's log was truncated and no longer overlaps the other.
    #[must_use]
    pub fn given(self, taken: Option<&StrayEntries>, node: &str) -> Self {
        let all_of_it = |end: &Position| {
            taken.is_some_and(|taken| taken.node == node && end.index <= taken.last)
        };
        match self {
            Self::Diverged {
                at: None,
                ref other,
                ..
            } if all_of_it(other) => Self::Within,
            Self::Within | Self::Ahead { .. } | Self::Diverged { .. } | Self::Unknown(_) => self,
        }
    }
}
