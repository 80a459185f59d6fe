//! The state of DRBD on this node.

use serde::{Deserialize, Serialize};

use crate::{
    ConnectionState, DiskState, Generation, ProcDrbd, ReplicationState, Role, Suspension, Version,
};

/// DRBD's state on this node at one time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct State {
    /// Version of the kernel module; `None` if it is not loaded, or if the text that was parsed does not have it.
    pub version: Option<Version>,
    /// The resources that are up, in the order in which DRBD named them.
    pub resources: Vec<Resource>,
    /// Set when an event was lost or contradicted the state: the state must be read again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stale: bool,
}

/// A resource that is up.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Resource {
    /// The resource's name.
    pub name: String,
    /// The role of this node.
    pub role: Role,
    /// Whether I/O is suspended, for any reason.
    pub suspended: bool,
    /// The reasons of the suspension.
    pub suspended_by: Suspension,
    /// Whether the resource could be made primary on this node now. DRBD 9 only.
    pub may_promote: Option<bool>,
    /// How suitable this node is for a promotion. DRBD 9 only.
    pub promotion_score: Option<i64>,
    /// The volumes of the resource.
    pub volumes: Vec<Volume>,
    /// The connections; with 8.4 there is one. (`events2 --now` of 8.4 prints a stand-alone connection, but its live
    /// stream reports it as destroyed.)
    pub peers: Vec<Peer>,
}

/// A volume of a resource.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Volume {
    /// Volume number within the resource.
    pub number: u32,
    /// `N` of `/dev/drbdN`.
    pub minor: u32,
    /// State of its disk on this node.
    pub disk: DiskState,
    /// Size in KiB. Reported only with `--statistics`.
    pub size_kib: Option<u64>,
    /// The backing device. DRBD 9 only; `None` also if there is none.
    pub backing_dev: Option<String>,
    /// Whether the volume is diskless on purpose. DRBD 9 only.
    pub client: Option<bool>,
    /// Whether a process has the device open. DRBD 9 only.
    pub open: Option<bool>,
    /// Whether the volume has DRBD's quorum. DRBD 9 only.
    pub quorum: Option<bool>,
}

/// A connection, and the state of the node behind it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    /// Name of the connection: the peer's host name on DRBD 9, always `peer` on 8.4.
    pub name: String,
    /// The peer's node id; always 0 on 8.4, which has none.
    pub node_id: u32,
    /// State of the connection.
    pub connection: ConnectionState,
    /// The peer's role.
    pub role: Role,
    /// Whether the link is congested. Reported only with `--statistics`.
    pub congested: Option<bool>,
    /// The peer's volumes.
    pub volumes: Vec<PeerVolume>,
    /// The connection's paths. DRBD 9 only.
    pub paths: Vec<Path>,
}

/// A volume as seen across one connection.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct PeerVolume {
    /// Volume number within the resource.
    pub number: u32,
    /// The state of the replication.
    pub replication: ReplicationState,
    /// State of the peer's disk.
    pub peer_disk: DiskState,
    /// Whether the peer is diskless on purpose. DRBD 9 only.
    pub peer_client: Option<bool>,
    /// The reasons why the resync is paused: a comma-separated list of `user`, `peer`, `dependency`; `None` if it is not
    /// paused.
    pub resync_suspended: Option<String>,
    /// Progress of a running resync or online verification, in percent.
    pub resync_done: Option<f32>,
    /// The amount of data that differs, in KiB; `None` if it was not reported.
    pub out_of_sync_kib: Option<u64>,
}

/// A network path of a connection.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Path {
    /// This node's end, such as `ipv4:10.0.0.1:7788`.
    pub local: String,
    /// The peer's end.
    pub peer: String,
    /// Whether this path carries the connection.
    pub established: bool,
}

impl State {
    /// The generation of the kernel module, if the state has its version.
    #[must_use]
    pub fn generation(&self) -> Option<Generation> {
        self.version.as_ref().map(Version::generation)
    }

    /// The resource of that name; `None` when it is not up.
    #[must_use]
    pub fn resource(&self, name: &str) -> Option<&Resource> {
        self.resources.iter().find(|resource| resource.name == name)
    }

    /// Takes the progress of a resync and the amount out of sync from `/proc/drbd`, the only place where 8.4 reports
    /// them.
    pub fn merge_proc(&mut self, proc: &ProcDrbd) {
        for resource in &mut self.resources {
            for volume in &resource.volumes {
                let Some(minor) = proc.minor(volume.minor) else {
                    continue;
                };
                // Only DRBD 8.4 lists minors in `/proc/drbd`, and it has a single peer.
                let Some(peer) = resource.peers.first_mut() else {
                    continue;
                };
                for seen in peer
                    .volumes
                    .iter_mut()
                    .filter(|v| v.number == volume.number)
                {
                    seen.resync_done = minor.resync_done.or(seen.resync_done);
                    seen.out_of_sync_kib = minor.out_of_sync_kib.or(seen.out_of_sync_kib);
                }
            }
        }
    }
}

impl Resource {
    /// Whether this node is primary.
    #[must_use]
    pub fn is_primary(&self) -> bool {
        self.role == Role::Primary
    }

    /// Whether every volume's data here is current. False without volumes.
    #[must_use]
    pub fn is_uptodate(&self) -> bool {
        !self.volumes.is_empty() && self.volumes.iter().all(|v| v.disk == DiskState::UpToDate)
    }

    /// Whether a peer is connected.
    #[must_use]
    pub fn peer_connected(&self) -> bool {
        self.peers
            .iter()
            .any(|peer| peer.connection == ConnectionState::Connected)
    }

    /// Whether a connected peer is primary.
    #[must_use]
    pub fn peer_primary(&self) -> bool {
        self.peers.iter().any(|peer| peer.role == Role::Primary)
    }

    /// Whether a peer is connected and every volume's data there is current.
    #[must_use]
    pub fn peer_uptodate(&self) -> bool {
        self.peers.iter().any(|peer| {
            peer.connection == ConnectionState::Connected
                && !peer.volumes.is_empty()
                && peer
                    .volumes
                    .iter()
                    .all(|v| v.peer_disk == DiskState::UpToDate)
        })
    }

    /// Whether this node and the connected peer hold the same, current data.
    #[must_use]
    pub fn all_uptodate(&self) -> bool {
        self.is_uptodate() && self.peer_uptodate()
    }

    /// Whether a resync concerns any volume, in either direction.
    #[must_use]
    pub fn resyncing(&self) -> bool {
        self.peer_volumes().any(|v| v.replication.is_resync())
    }

    /// Whether this node's data is being overwritten by the peer's.
    #[must_use]
    pub fn is_resync_target(&self) -> bool {
        self.peer_volumes()
            .any(|v| v.replication.is_resync_target())
    }

    /// The progress of the least advanced resync, in percent. `None` if none runs, or if one does not report its
    /// progress: that one may be the least advanced.
    #[must_use]
    pub fn resync_done(&self) -> Option<f32> {
        self.least_done(ReplicationState::is_resync)
    }

    /// Whether an online verification compares any volume.
    #[must_use]
    pub fn verifying(&self) -> bool {
        self.peer_volumes().any(|v| v.replication.is_verify())
    }

    /// Like [`Self::resync_done`], for online verifications.
    #[must_use]
    pub fn verify_done(&self) -> Option<f32> {
        self.least_done(ReplicationState::is_verify)
    }

    fn least_done(&self, of: impl Fn(&ReplicationState) -> bool) -> Option<f32> {
        let running = self.peer_volumes().filter(|v| of(&v.replication));
        let done: Option<Vec<f32>> = running.map(|v| v.resync_done).collect();
        done?.into_iter().min_by(f32::total_cmp)
    }

    /// The amount of data that differs over all volumes and peers, in KiB. `None` if one of them does not report it:
    /// the rest alone may be 0, which would read as "in sync".
    #[must_use]
    pub fn out_of_sync_kib(&self) -> Option<u64> {
        let amounts: Option<Vec<u64>> = self.peer_volumes().map(|v| v.out_of_sync_kib).collect();
        amounts?.into_iter().reduce(u64::saturating_add)
    }

    /// The volume of that number.
    #[must_use]
    pub fn volume(&self, number: u32) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.number == number)
    }

    fn peer_volumes(&self) -> impl Iterator<Item = &PeerVolume> {
        self.peers.iter().flat_map(|peer| &peer.volumes)
    }
}
