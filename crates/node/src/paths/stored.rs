//! The records and marks in `/var/lib/two-node-ha`, which outlast a boot.

use std::path::{Path, PathBuf};

use two_node_ha_config::Database;

use super::Paths;

/// The node's journal: its identity, the highest epoch that it knows, the step in progress.
pub const JOURNAL: &str = "/var/lib/two-node-ha/journal.json";

/// Exists on both nodes from before a restore's first write until after its last. The control plane does not start
/// meanwhile.
pub const RESTORING: &str = "/var/lib/two-node-ha/restoring";

/// Exists on the spare while `two-node-ha maintenance on` keeps its Corosync and Pacemaker from running.
pub const PAUSED: &str = "/var/lib/two-node-ha/paused";

/// Event files from the hooks.
pub const EVENTS: &str = "/var/lib/two-node-ha/events";

/// The evidence of split brains.
pub const EVIDENCE: &str = "/var/lib/two-node-ha/evidence";

impl Paths {
    /// Exists once this node has been given the storage's resource file, which it needs from then on.
    #[must_use]
    pub fn storage_added(&self) -> PathBuf {
        self.state().join("storage-added")
    }

    /// Whether this node's copy of the volume may have writes that the peer's lacks.
    #[must_use]
    pub fn lead(&self) -> PathBuf {
        self.record_of_volume("lead")
    }

    /// [`Self::lead`] of a storage that the configuration may no longer have.
    #[must_use]
    pub fn lead_of_storage(&self) -> PathBuf {
        let storage = Self {
            root: self.root.clone(),
            storage: Some(0),
        };
        storage.lead()
    }

    /// The mark of a failed disk whose writes a person has given up. Its metadata still calls it the newer copy.
    #[must_use]
    pub fn given_up(&self) -> PathBuf {
        self.record_of_volume("given-up")
    }

    /// A record that each volume has in [`Self::state`].
    fn record_of_volume(&self, name: &str) -> PathBuf {
        self.state()
            .join(format!("{}{name}", self.storage.map_or("", |_| "storage-")))
    }

    /// The file that records whether this node was voter or spare when `two-node-ha remove` began. It exists until the
    /// removal has finished.
    #[must_use]
    pub fn removal(&self) -> PathBuf {
        self.state().join("removal")
    }

    /// [`PAUSED`]
    #[must_use]
    pub fn paused(&self) -> PathBuf {
        self.at(Path::new(PAUSED))
    }

    /// An empty file that exists while a peer that was away at `maintenance on` has yet to be paused.
    #[must_use]
    pub fn peer_to_pause(&self) -> PathBuf {
        self.state().join("peer-to-pause")
    }

    /// An empty file that exists while a peer that was away at `maintenance off` has yet to be resumed.
    #[must_use]
    pub fn peer_to_resume(&self) -> PathBuf {
        self.state().join("peer-to-resume")
    }

    /// The interface that last had each of the node's addresses.
    #[must_use]
    pub fn last_interfaces(&self) -> PathBuf {
        self.state().join("interfaces.json")
    }

    /// What `apt-cache policy` has said of the cluster's packages when apt last ran.
    #[must_use]
    pub fn apt_policy(&self) -> PathBuf {
        self.state().join("apt-policy")
    }

    /// An empty file that exists once the peer's agent has answered that it runs with the witness. It then helps to give a
    /// second vote back, and doubts its copy after a new connection to the witness.
    #[must_use]
    pub fn peer_returns_votes(&self) -> PathBuf {
        self.state().join("peer-returns-votes")
    }

    /// [`RESTORING`]
    #[must_use]
    pub fn restoring(&self) -> PathBuf {
        self.at(Path::new(RESTORING))
    }

    /// The file that exists while the nodes may have different keys, because `two-node-ha rotate` has not finished.
    #[must_use]
    pub fn rotating(&self) -> PathBuf {
        self.state().join("rotating")
    }

    /// The configuration that this node had accepted when `two-node-ha apply` began to move a volume to another disk, until
    /// that move is finished.
    #[must_use]
    pub fn former_config(&self) -> PathBuf {
        self.state().join("former.toml")
    }

    /// How far this node has come with the encryption of the replication. There is no such file while it sends clear text.
    #[must_use]
    pub fn encryption(&self) -> PathBuf {
        self.state().join("encryption.json")
    }

    /// The file that exists while `two-node-ha apply` adds, changes or removes the witness.
    #[must_use]
    pub fn changing_witness(&self) -> PathBuf {
        self.state().join("changing-witness")
    }

    /// The record of a `two-node-ha readdress` that has not finished. It may have secrets, and the plugin of sos
    /// collects every name with `.json`.
    #[must_use]
    pub fn readdressing(&self) -> PathBuf {
        self.state().join("readdressing")
    }

    /// restic's cache, and what else the backups to a repository keep on this node. All of it may be deleted.
    #[must_use]
    pub fn repository_cache(&self) -> PathBuf {
        self.state().join("restic")
    }

    /// The file with the time at which the default schedule has first made a backup on this node.
    #[must_use]
    pub fn first_implied_backup(&self) -> PathBuf {
        self.state().join("backups-by-default-since")
    }

    /// The record of this node's last backup.
    #[must_use]
    pub fn last_backup(&self) -> PathBuf {
        self.state().join("backup.json")
    }

    /// `/var/lib/two-node-ha`: everything that this node keeps across boots. Its mode is 0700: it has certificates.
    #[must_use]
    pub fn state(&self) -> PathBuf {
        self.at(Path::new(two_node_ha_config::STATE))
    }

    /// The configuration that was accepted last.
    #[must_use]
    pub fn accepted(&self) -> PathBuf {
        self.at(Path::new(two_node_ha_config::ACCEPTED))
    }

    /// [`JOURNAL`]
    #[must_use]
    pub fn journal(&self) -> PathBuf {
        self.at(Path::new(JOURNAL))
    }

    /// The directory of this node's spare directories.
    #[must_use]
    pub fn spares(&self) -> PathBuf {
        self.state().join("spare")
    }

    /// This node's spare directory of one database.
    #[must_use]
    pub fn spare(&self, database: Database) -> PathBuf {
        self.spares().join(database.name())
    }

    /// This node's identity in one database, stored apart from its spare directory.
    #[must_use]
    pub fn identity(&self, database: Database) -> PathBuf {
        self.state().join("identity").join(database.name())
    }

    /// The quarantine, where replaced directories are kept instead of being deleted.
    #[must_use]
    pub fn quarantine(&self) -> PathBuf {
        self.state().join("quarantine")
    }

    /// Where a restore makes an empty datastore.
    #[must_use]
    pub fn empty_datastore(&self) -> PathBuf {
        self.state().join("empty-datastore")
    }

    /// The directory in which a bundle from the voter is received and unpacked.
    #[must_use]
    pub fn staging(&self) -> PathBuf {
        self.state().join("bundle")
    }

    /// The record of whether the two copies of the volume can be trusted to be the same.
    #[must_use]
    pub fn trust(&self) -> PathBuf {
        self.record_of_volume("trust.json")
    }

    /// The record of the last automatic move to this node.
    #[must_use]
    pub fn last_move(&self) -> PathBuf {
        self.state().join("last-move.json")
    }

    /// The record of an image that is being copied from the peer.
    #[must_use]
    pub fn image_transfer(&self) -> PathBuf {
        self.state().join("image-transfer.json")
    }

    /// The record of what the images' tags last meant on both nodes.
    #[must_use]
    pub fn image_tags(&self) -> PathBuf {
        self.state().join("image-tags.json")
    }

    /// The record of this node's last takeover.
    #[must_use]
    pub fn takeover(&self) -> PathBuf {
        self.state().join("takeover.json")
    }

    /// The record of the last failover drills that were started from this node.
    #[must_use]
    pub fn drills(&self) -> PathBuf {
        self.state().join("drills.json")
    }

    /// [`EVENTS`]
    #[must_use]
    pub fn events(&self) -> PathBuf {
        self.at(Path::new(EVENTS))
    }

    /// [`EVIDENCE`]
    #[must_use]
    pub fn evidence(&self) -> PathBuf {
        self.at(Path::new(EVIDENCE))
    }

    /// The resolution of a split brain that is under way.
    #[must_use]
    pub fn resolution(&self) -> PathBuf {
        self.record_of_volume("split-brain.json")
    }

    /// The directory with this node's ssh key and the peer's known host keys.
    #[must_use]
    pub fn peer_keys(&self) -> PathBuf {
        self.state().join("peer")
    }
}
