//! The marks, locks and sockets in `/run`, which end with the boot.

use std::path::{Path, PathBuf};

use two_node_ha_config::{Database, Volume};

use super::Paths;

/// The directory for files that only last until the next boot.
pub const RUN: &str = "/run/two-node-ha";

/// The token, without which no gated service of the snap starts.
pub const TOKEN: &str = "/run/two-node-ha/k8s.allowed";

/// The variables for the next start of etcd.
pub const ETCD_ENVIRONMENT: &str = "/run/two-node-ha/etcd.env";

impl Paths {
    /// The directory in [`RUN`] for the marks that each volume has.
    #[must_use]
    pub fn run_of_volume(&self) -> PathBuf {
        match self.storage {
            Some(minor) => self.run().join(format!("storage-{minor}")),
            None => self.run(),
        }
    }

    /// Locked while Pacemaker takes the storage off this node.
    #[must_use]
    pub fn storage_leaving(&self) -> PathBuf {
        self.run().join("storage-leaving.lock")
    }

    /// Exists from DRBD's report of a split brain of the storage until its next connection.
    #[must_use]
    pub fn storage_split(&self) -> PathBuf {
        self.run().join("storage-split-brain")
    }

    /// The mark of a DRBD resource that the agent has started without its disk.
    #[must_use]
    pub fn started_without_disk(&self) -> PathBuf {
        self.run_of_volume().join("started-without-disk")
    }

    /// Exists from an isolation by `ocf:two-node-ha:drbd` until the keeper of the lead has taken note of it.
    #[must_use]
    pub fn isolation_mark(&self) -> PathBuf {
        self.run_of_volume().join("isolated")
    }

    /// Exists while DRBD is StandAlone because it has lost its address.
    #[must_use]
    pub fn address_lost(&self) -> PathBuf {
        self.run_of_volume().join("address-lost")
    }

    /// Has the voter's epoch while no Event in Kubernetes says that its spare cannot take over.
    #[must_use]
    pub fn recorded_well(&self) -> PathBuf {
        self.run().join("recorded-well")
    }

    /// Locked while Pacemaker waits for the stop of the voter's role.
    #[must_use]
    pub fn role_stopping(&self) -> PathBuf {
        self.run().join("role-stopping.lock")
    }

    /// Exists while [`crate::RETURN_UNIT`] runs.
    #[must_use]
    pub fn returning(&self) -> PathBuf {
        self.at(Path::new("/run/two-node-ha-return"))
    }

    /// The key that this node has drawn for the replication, until it sends with it.
    #[must_use]
    pub fn next_replication_key(&self) -> PathBuf {
        self.run().join("next-replication-key")
    }

    /// The lock of a command that has this node join the Kubernetes cluster.
    #[must_use]
    pub fn joining(&self) -> PathBuf {
        self.run().join("joining.lock")
    }

    /// The record of what has become of the volume's backing device since the boot.
    #[must_use]
    pub fn backing_disk(&self, volume: &Volume) -> PathBuf {
        self.run().join(format!("disk-{}.json", volume.resource))
    }

    /// The record of the agent's own detach of the volume's disk, for being slow.
    #[must_use]
    pub fn slow_disk(&self, volume: &Volume) -> PathBuf {
        self.run()
            .join(format!("slow-disk-{}.json", volume.resource))
    }

    /// The rule by which udev reports the backing device.
    #[must_use]
    pub fn udev_rule(&self, volume: &Volume) -> PathBuf {
        self.at(Path::new("/run/udev/rules.d"))
            .join(format!("99-zz-two-node-ha-{}.rules", volume.resource))
    }

    /// Locked by a command that changes the pair.
    #[must_use]
    pub fn pair_lock(&self) -> PathBuf {
        self.run().join("pair.lock")
    }

    /// The lock of a backup by `[backup]`.
    #[must_use]
    pub fn backup_lock(&self) -> PathBuf {
        self.run().join("backup.lock")
    }

    /// The lock of whatever takes, reads or deletes a snapshot of claims, or clones a claim.
    #[must_use]
    pub fn snapshot_lock(&self) -> PathBuf {
        self.run().join("snapshot.lock")
    }

    /// The directory with a link to each control group that a backup has frozen.
    #[must_use]
    pub fn frozen(&self) -> PathBuf {
        self.run().join("frozen")
    }

    /// The record of the messages that this node has sent since its boot. A full disk does not get in its way.
    #[must_use]
    pub fn notified(&self) -> PathBuf {
        self.run().join("notified.json")
    }

    /// Locked while etcd is defragmented, and answers nothing.
    #[must_use]
    pub fn defragmenting(&self) -> PathBuf {
        self.run().join("defragmenting.lock")
    }

    /// The directory for a bundle that is fetched only for its lists of members. It needs no room on the disk.
    #[must_use]
    pub fn voters_members(&self) -> PathBuf {
        self.run().join("members")
    }

    /// [`RUN`]
    #[must_use]
    pub fn run(&self) -> PathBuf {
        self.at(Path::new(RUN))
    }

    /// The fencings of the peer after which it may have started its pods again.
    #[must_use]
    pub fn spent_fencings(&self) -> PathBuf {
        self.run().join("spent-fencings")
    }

    /// [`TOKEN`]
    #[must_use]
    pub fn token(&self) -> PathBuf {
        self.at(Path::new(TOKEN))
    }

    /// The lock file that the failover unit's process holds while it claims the voter role. Contains its process id.
    #[must_use]
    pub fn holder(&self) -> PathBuf {
        self.run().join("holder")
    }

    /// The lock that a running agent holds. The file has the process id.
    #[must_use]
    pub fn agent_lock(&self) -> PathBuf {
        self.run().join("agent.lock")
    }

    /// A marker file that exists while the agent has briefly disconnected DRBD and still has to reconnect it. It is in
    /// `/run`, because DRBD's connection state does not survive a reboot either.
    #[must_use]
    pub fn own_disconnect(&self) -> PathBuf {
        self.run_of_volume().join("drbd.disconnected")
    }

    /// An empty file that exists if the peer's copy was not up to date when DRBD was last connected.
    #[must_use]
    pub fn peer_without_copy(&self) -> PathBuf {
        self.run().join("peer-without-copy")
    }

    /// The record of damage in a database on the volume that could not be repaired.
    #[must_use]
    pub fn found_damaged(&self, database: Database) -> PathBuf {
        self.run().join(format!("{database}.damaged"))
    }

    /// The agent's socket for root on this node.
    #[must_use]
    pub fn agent_socket(&self) -> PathBuf {
        self.run().join("agent.sock")
    }

    /// The forwarder's control socket.
    #[must_use]
    pub fn forwarder_socket(&self) -> PathBuf {
        self.at(Path::new("/run/two-node-ha-forwarder/control.sock"))
    }

    /// The socket on which the forwarder keeps clients waiting until k8s-dqlite has started.
    #[must_use]
    pub fn holding_socket(&self) -> PathBuf {
        self.at(Path::new("/run/two-node-ha-forwarder/clients.sock"))
    }

    /// The agent's socket for the peer, which reaches it through an ssh forced command.
    #[must_use]
    pub fn peer_socket(&self) -> PathBuf {
        self.run().join("peer.sock")
    }
}
