//! The messages about the storage for applications.

use serde::{Deserialize, Serialize};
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
}
