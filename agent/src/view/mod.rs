//! One view of the node, fed by events. Each source has a file, which says what has changed as a [`Source`].
//!
//! A value is kept only while its source is there to report the next change. Without that, whoever needs the value asks
//! afresh, and gets an error if that fails: never an old value. Guards, DRBD's handlers and the release do not use the view.

pub mod corosync;
pub mod drbd;
pub mod encryption;
mod follower;
pub mod kubernetes;
pub mod network;
pub mod pacemaker;
mod part;

use two_node_ha_config::VolumeKind;
use two_node_ha_planner::fitness::Service;

pub use follower::Follower;
pub use part::Part;

/// What can change. A keeper names those that it reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// DRBD's state of a volume.
    Drbd(VolumeKind),
    /// The units of Corosync, Pacemaker, the quorum device and sbd.
    ClusterUnits,
    /// One of this node's addresses, or a floating one.
    Addresses,
    /// DRBD's address has gone, or has returned.
    DrbdAddress,
    /// Any network interface.
    Interfaces,
    /// On which links Corosync reaches the peer.
    CorosyncLinks,
    /// The kernel's keys and policies for IPsec.
    Encryption,
    /// The files that DRBD's handlers leave for the keepers.
    Marks,
    /// The devices that udev reports.
    Devices,
}

impl Source {
    /// As a keeper names it, this stands for the volume of that keeper.
    pub const OWN_DRBD: Self = Self::Drbd(VolumeKind::Datastore);
}

#[derive(Debug, Default)]
pub struct View {
    pub drbd: drbd::Drbd,
    /// Those that decide on the node's fitness.
    pub services: Part<Vec<Service>>,
    /// With a second cable.
    pub corosync_links: Part<[bool; 2]>,
    pub pacemaker: pacemaker::Readings,
    pub kubernetes: kubernetes::Kubernetes,
}
