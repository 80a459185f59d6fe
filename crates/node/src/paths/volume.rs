//! What is on the datastore's volume.

use std::path::PathBuf;

use two_node_ha_config::{Config, Database};

use super::Paths;

/// Prefix of the directories with raft logs fetched from the peer: `peer-log-NODE`.
pub const PEER_LOG: &str = "peer-log-";

impl Paths {
    /// The record of the last backup to the repository. It is on the volume, so that the next voter has it.
    #[must_use]
    pub fn last_sent_backup(&self, config: &Config) -> PathBuf {
        self.mount_point(config).join("backup.json")
    }

    /// The directory on which Pacemaker mounts the volume.
    #[must_use]
    pub fn mount_point(&self, config: &Config) -> PathBuf {
        self.at(&config.volume.mount_point)
    }

    /// A database's directory on the volume.
    #[must_use]
    pub fn on_volume(&self, config: &Config, database: Database) -> PathBuf {
        self.mount_point(config).join(database.name())
    }

    /// The record of who owns the volume's databases.
    #[must_use]
    pub fn epoch(&self, config: &Config) -> PathBuf {
        self.mount_point(config).join("epoch.json")
    }

    /// This project's private directory on the volume: staging and bundles.
    #[must_use]
    pub fn private_on_volume(&self, config: &Config) -> PathBuf {
        self.mount_point(config).join(".two-node-ha")
    }

    /// The bundle that the peer fetches to become the spare of `epoch`.
    #[must_use]
    pub fn volume_bundle(&self, config: &Config, epoch: u64) -> PathBuf {
        self.private_on_volume(config)
            .join(format!("bundle-{epoch}"))
    }

    /// The directory for a raft log that this node fetches from `peer` during a takeover, after `peer` has stopped its
    /// databases.
    #[must_use]
    pub fn peer_log(&self, config: &Config, peer: &str, database: Database) -> PathBuf {
        let directory = self
            .private_on_volume(config)
            .join(format!("{PEER_LOG}{peer}"));
        directory.join(database.name())
    }
}
