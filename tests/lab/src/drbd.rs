//! DRBD's state in a node, in the terms of `drbdsetup`, which are the same for 8.4 and 9. (`/proc/drbd` of 9 has none.)

use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Result, anyhow};
use std::fmt;
use std::time::Duration;
use two_node_ha_drbd::{
    ConnectionState, DiskState, ReplicationState, Resource, Role, parse_events2,
};

const LOOK: Duration = Duration::from_secs(30);

/// The volume's DRBD state on one node.
#[derive(Debug, Clone, Default)]
pub struct Seen(Option<Resource>);

/// Reads the current state with `drbdsetup`.
pub fn seen(lab: &Lab, node: Node) -> Result<Seen> {
    let text = lab.run(node, &["drbdsetup", "events2", "--now"], LOOK)?;
    let state = parse_events2(&text).map_err(|error| anyhow!("{node}: {error}"));
    Ok(Seen(state?.resource("r0").cloned()))
}

impl Seen {
    /// Both copies are the same, as DRBD sees it: connected, no resync running.
    #[must_use]
    pub fn is_equal(&self) -> bool {
        self.0
            .as_ref()
            .is_some_and(|r| r.all_uptodate() && !r.resyncing())
    }

    /// The state of the link.
    #[must_use]
    pub fn connection(&self) -> ConnectionState {
        // DRBD 8.4 omits a StandAlone connection.
        let peer = self.0.as_ref().and_then(|r| r.peers.first());
        peer.map_or(ConnectionState::StandAlone, |peer| peer.connection.clone())
    }

    /// The state of the disk here, and of the peer's.
    #[must_use]
    pub fn disks(&self) -> (DiskState, DiskState) {
        let here = self.0.as_ref().and_then(|r| r.volumes.first());
        let peer = self
            .0
            .as_ref()
            .and_then(|r| r.peers.first()?.volumes.first());
        (
            here.map_or(DiskState::Diskless, |volume| volume.disk.clone()),
            peer.map_or(DiskState::DUnknown, |volume| volume.peer_disk.clone()),
        )
    }
}

/// Uses the familiar format of DRBD 8.4's `/proc/drbd`.
impl fmt::Display for Seen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(resource) = &self.0 else {
            return f.write_str("r0 is not up");
        };
        let peer = resource.peers.first();
        let moving = peer
            .and_then(|peer| peer.volumes.first())
            .map_or(ReplicationState::Off, |volume| volume.replication.clone());
        let role = peer.map_or(Role::Unknown, |peer| peer.role.clone());
        let (here, there) = self.disks();
        write!(
            f,
            "cs:{}/{moving} ro:{}/{role} ds:{here}/{there}",
            self.connection(),
            resource.role
        )
    }
}
