//! `split-brain.json` on both nodes: the resolution of a split brain that is in progress. The file holds only what
//! cannot be observed.

use serde::{Deserialize, Serialize};
use two_node_ha_versioned::Versioned;

/// The record in `split-brain.json`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Resolution {
    pub(crate) format: u32,
    /// Identifies this resolution among all that there have ever been. The command that begins a resolution chooses the
    /// mark, which is the same on both nodes. A request has the mark of the resolution that the command has read on the
    /// node. The mark is empty if an older version has begun the resolution, or if there was none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mark: String,
    /// In a request to begin a resolution: the mark of the resolution that it replaces. This field is not stored.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub over: String,
    /// The node whose data is kept.
    pub winner: String,
    /// The node whose data is discarded.
    pub loser: String,
    /// Whether the operator has agreed to discard the data without a copy.
    pub without_copy: bool,
    /// On the loser: the copy of its data.
    #[serde(default)]
    pub copy: Option<CopyMade>,
    /// On the loser: the generation whose data is discarded, set just before DRBD discards it.
    #[serde(default)]
    pub discarding: Option<u64>,
}

/// The copy of the loser's data.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CopyMade {
    /// The name of the copy in `two-node-ha copies list`.
    pub name: String,
    /// DRBD's current generation identifier when the copy was made. If it has changed, the node has written to its data
    /// since. If not, `writes` shows whether it has.
    pub generation: u64,
    /// The position of the writes to the data when the copy was made.
    #[serde(default)]
    pub writes: Option<String>,
}

impl Versioned for Resolution {
    /// Fields were added without raising the version, since the first program that knew this record can read the new
    /// form.
    const VERSION: u32 = 1;
}

impl Resolution {
    /// Creates the record of a new resolution.
    #[must_use]
    pub fn new(winner: &str, loser: &str, without_copy: bool) -> Self {
        Self {
            format: Self::VERSION,
            mark: String::new(),
            over: String::new(),
            winner: winner.to_owned(),
            loser: loser.to_owned(),
            without_copy,
            copy: None,
            discarding: None,
        }
    }

    /// Sets the resolution's mark.
    #[must_use]
    pub fn marked(mut self, mark: &str) -> Self {
        mark.clone_into(&mut self.mark);
        self
    }

    /// A request to begin this resolution in place of the one with this mark, which is empty if there was none.
    #[must_use]
    pub fn over(mut self, mark: &str) -> Self {
        mark.clone_into(&mut self.over);
        self
    }
}
