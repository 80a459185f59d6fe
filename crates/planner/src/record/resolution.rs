//! `split-brain.json` on both nodes: the resolution of a split brain that is in progress. The file holds only what
//! cannot be observed.

use serde::{Deserialize, Serialize};
use two_node_ha_versioned::Versioned;

/// The record in `split-brain.json`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Resolution {
    pub(crate) format: u32,
    /// The unique id of this resolution, chosen by the command that begins it and shared by both nodes. Each step
    /// request carries the id that the command last read from the node. Empty if the node had no resolution, or an
    /// older version began it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub mark: String,
    /// In a request to begin a resolution: the id (`mark`) of the resolution that it replaces. This field is not
    /// stored.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub over: String,
    /// The node whose data is kept.
    pub winner: String,
    /// The node whose data is discarded.
    pub loser: String,
    /// Whether the operator has agreed to discard the data without a protected copy.
    pub without_copy: bool,
    /// On the loser: the protected copy of its data.
    #[serde(default)]
    pub copy: Option<CopyMade>,
    /// On the loser: the generation whose data is discarded, set just before DRBD discards it.
    #[serde(default)]
    pub discarding: Option<u64>,
}

/// The protected copy of the loser's data.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CopyMade {
    /// The name of the copy in `two-node-ha copies list`.
    pub name: String,
    /// DRBD's current generation identifier when the copy was made. If it has changed, the node has written to its data
    /// since. If not, `writes` shows whether it has.
    pub generation: u64,
    /// The boot and DRBD's write counter at the time of the protected copy, used to detect later writes.
    #[serde(default)]
    pub writes: Option<String>,
}

impl Versioned for Resolution {
    /// Still 1: fields have been added, but every earlier release can read the current format.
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

    /// Sets the resolution's unique id.
    #[must_use]
    pub fn marked(mut self, mark: &str) -> Self {
        mark.clone_into(&mut self.mark);
        self
    }

    /// Sets the id of the resolution that this one replaces; empty if there is none.
    #[must_use]
    pub fn over(mut self, mark: &str) -> Self {
        mark.clone_into(&mut self.over);
        self
    }
}
