//! The messages about the storage for applications.

use serde::{Deserialize, Serialize};
use two_node_ha_planner::claims::FsGroup;
use two_node_ha_planner::observation::{Drbd, Mount};
use two_node_ha_planner::record::Trust;

/// What the agent is to do about the storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Order {
    /// From Pacemaker's stop: end the pods that have claims. The answer follows when they are gone.
    EndPods,
    /// As [`Request::MendCopy`](crate::control::Request::MendCopy).
    MendCopy,
    /// As [`Request::TrustCopy`](crate::control::Request::TrustCopy).
    TrustCopy,
    /// From a backup or a snapshot that has its lock: watch its freeze and its clone.
    WatchBackup,
}

/// The storage on one node, read anew for each request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageStatus {
    /// DRBD's state.
    pub drbd: Drbd,
    /// The state of the mount point.
    pub mount: Mount,
    /// Any doubt that the two copies are the same.
    pub trust: Trust,
    /// Whether the peer has yet to confirm this copy.
    pub unconfirmed: bool,
    /// Whether a constraint kept this copy from being promoted, at the agent's last look.
    pub excluded: bool,
    /// Whether DRBD has reported a split brain and has not connected since, or its resolution is not finished.
    pub split_brain: bool,
    /// Where it is mounted: its claims.
    pub usage: Option<Usage>,
    /// Where it is mounted: why its pods could not run on the other node, and what to type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spare_unfit: Option<(String, String)>,
    /// Where it is mounted: the first of its pods that get no node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unscheduled: Vec<String>,
}

/// What the voter is to do before it lists the claims.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClaimsOrder {
    /// Nothing: the list is that of its last look.
    Recall,
    /// Look again, as after each of the following.
    Look,
    /// Have a directory for an import.
    Reserve {
        /// Its name.
        volume: String,
        /// The full name of its claim.
        claim: String,
        /// In bytes.
        size: u64,
    },
    /// The same for a rollback, which shares the blocks of its snapshot, and has asked for the rest by [`Self::MakeRoom`].
    ReserveShared {
        /// Its name.
        volume: String,
        /// The full name of its claim.
        claim: String,
        /// In bytes.
        size: u64,
    },
    /// Fail unless so many bytes belong to no claim and no snapshot. What an earlier command has staged is deleted.
    MakeRoom {
        /// How many.
        bytes: u64,
        /// Whether older snapshots of the schedule give way.
        may_delete: bool,
    },
    /// Give the staged snapshot its name, if it has room. It needs none if it replaces these directories from before a rollback.
    KeepSnapshot(Vec<String>),
    /// Delete the snapshot of this name.
    DeleteSnapshot(String),
    /// Record that all files in this directory have this group.
    NoteGroup(String, FsGroup),
    /// Record that the copy in this directory is complete.
    Complete(String),
    /// Delete this directory, if its copy is not complete, or if a restore has fetched it and no volume has it.
    Abandon(String),
    /// Set the size of a directory without a volume, but not below what it has. The caller has reserved the room.
    Resize {
        /// Its name.
        volume: String,
        /// In bytes.
        size: u64,
    },
    /// Give a directory without a volume to a claim.
    Adopt {
        /// Its name.
        from: String,
        /// Its new name.
        to: String,
        /// The full name of the claim.
        claim: String,
    },
}

/// The claims on the storage. Sizes are in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Their number.
    pub claims: usize,
    /// The sum of their sizes.
    pub claimed: u64,
    /// What that sum may reach.
    pub capacity: u64,
    /// The part of the sum whose claims are gone.
    #[serde(default)]
    pub released: u64,
    /// What the snapshots take of the rest.
    #[serde(default)]
    pub snapshots: u64,
}
