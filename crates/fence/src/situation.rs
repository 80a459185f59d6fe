//! The input of fence-peer's decision, as one value.

use std::time::Duration;

use two_node_ha_pacemaker::FencingConstraint;

use crate::disks::Disks;
use crate::view::{Subject, View};

/// Everything that a decision depends on.
#[derive(Debug)]
pub struct Situation<'a> {
    /// The resource, the two nodes and the policy.
    pub subject: &'a Subject,
    /// DRBD's state, or why it cannot be read.
    pub disks: &'a Result<Disks, String>,
    /// The state of the cluster.
    pub cluster: &'a Cluster,
    /// The steps that this call has taken, and their results.
    pub done: &'a Done,
    /// The time since the call began.
    pub elapsed: Duration,
    /// Whether this is the last attempt. The time left is reserved for deleting the constraint if the call gives up.
    pub last: bool,
    /// Whether the remaining time is too short even for deleting the constraint.
    pub over: bool,
}

/// The result of reading the CIB.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cluster {
    /// The relevant facts from the CIB.
    Seen(View),
    /// The CIB could not be read.
    Silent {
        /// The error.
        why: String,
        /// Whether Pacemaker runs on this node, as far as that is known.
        running: bool,
    },
}

/// The steps that this call has taken, and their results.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Done {
    /// This node's constraint existed when the call began.
    pub found: bool,
    /// This call has placed the constraint.
    pub placed: bool,
    /// Constraints that this call has placed, or may have placed: if cibadmin got no answer, only the CIB shows whether
    /// the constraint was made.
    pub tried: Vec<FencingConstraint>,
    /// The result of deleting the constraint again.
    pub removal: Removal,
    /// Every mark (version tag) that this call has set or tried to set when placing or renewing the constraint.
    pub marks: Vec<String>,
    /// The result of pinging the peer's Pacemaker controller. Reset to `None` after each wait or renewal.
    pub alive: Option<Result<(), String>>,
    /// The fencer's record of the peer.
    pub fenced: Option<FencerRecord>,
    /// Whether Corosync has this node alone, with the witness's vote. Reset to `None` after each wait.
    pub has_vote: Option<bool>,
    /// Why the last change of the CIB failed.
    pub last_error: Option<String>,
    /// Since when the peer has been lost and unfenced without interruption, relative to the start of the call. The
    /// timer restarts if a fencing is found in progress.
    pub lost_since: Option<Duration>,
    /// This call has asked the fencer to fence the peer.
    pub fencing_requested: bool,
}

/// The result of deleting the constraint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Removal {
    /// The deletion was not tried.
    #[default]
    NotTried,
    /// The deletion was tried, and whether the constraint is gone is not known.
    Failed,
    /// The constraint is gone, or another process relies on it.
    Settled,
}

/// The fencer's record of the peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FencerRecord {
    /// The fencer has powered the peer off: how and when.
    Confirmed(String),
    /// The record shows no such fencing. Contains the reason.
    Unconfirmed(String),
}
