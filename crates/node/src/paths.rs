//! The paths of this project.
//!
//! All paths are below a root, which is `/` except in tests, so that code that changes the disk can run on a temporary
//! directory.

use std::path::{Path, PathBuf};

use two_node_ha_config::{Config, Database, Volume};

/// The environment variable with another root, for tests.
pub const ROOT_VARIABLE: &str = "TWO_NODE_HA_ROOT";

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

/// The directory for files that only last until the next boot.
pub const RUN: &str = "/run/two-node-ha";

/// The token, without which no gated service of the snap starts.
pub const TOKEN: &str = "/run/two-node-ha/k8s.allowed";

/// The variables for the next start of etcd.
pub const ETCD_ENVIRONMENT: &str = "/run/two-node-ha/etcd.env";

/// The forwarder's unit. It accepts the API server's connections while the datastore does not listen on this node.
pub const FORWARDER_UNIT: &str = "two-node-ha-forwarder.service";

/// Prefix of the directories with raft logs fetched from the peer: `peer-log-NODE`.
pub const PEER_LOG: &str = "peer-log-";

/// The paths on this node.
#[derive(Debug, Clone)]
pub struct Paths {
    root: PathBuf,
    /// The minor of the storage, if the records of a volume are to be its own.
    storage: Option<u32>,
}

impl Paths {
    /// Below `$TWO_NODE_HA_ROOT`, or `/`.
    #[must_use]
    pub fn from_env() -> Self {
        Self::rooted(std::env::var_os(ROOT_VARIABLE).map_or_else(|| "/".into(), PathBuf::from))
    }

    /// Below `root`.
    #[must_use]
    pub fn rooted(root: PathBuf) -> Self {
        Self {
            root,
            storage: None,
        }
    }

    /// The paths with the records of this volume.
    #[must_use]
    pub fn for_volume(&self, volume: &Volume) -> Self {
        Self {
            root: self.root.clone(),
            storage: volume.is_storage().then_some(volume.minor),
        }
    }

    /// The same without a configuration: the device is the storage if the agent has made a directory for it.
    #[must_use]
    pub fn for_minor(&self, minor: Option<u32>) -> Self {
        let paths = Self {
            root: self.root.clone(),
            storage: minor,
        };
        if paths.run_of_volume().is_dir() {
            paths
        } else {
            Self::rooted(paths.root)
        }
    }

    /// The directory in [`RUN`] for the marks that each volume has.
    #[must_use]
    pub fn run_of_volume(&self) -> PathBuf {
        match self.storage {
            Some(minor) => self.run().join(format!("storage-{minor}")),
            None => self.run(),
        }
    }

    /// Exists once this node has been given the storage's resource file, which it needs from then on.
    #[must_use]
    pub fn storage_added(&self) -> PathBuf {
        self.state().join("storage-added")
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

    /// A record that each volume has in [`Self::state`].
    fn record_of_volume(&self, name: &str) -> PathBuf {
        self.state()
            .join(format!("{}{name}", self.storage.map_or("", |_| "storage-")))
    }

    /// Prefixes the absolute `path` with the root directory.
    #[must_use]
    pub fn at(&self, path: &Path) -> PathBuf {
        if self.root == Path::new("/") {
            return path.to_path_buf();
        }
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    /// The root directory.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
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

    /// Exists while DRBD is StandAlone because it has lost its address.
    #[must_use]
    pub fn address_lost(&self) -> PathBuf {
        self.run_of_volume().join("address-lost")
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

    /// The kernel's identifier of this boot.
    #[must_use]
    pub fn boot_id(&self) -> PathBuf {
        self.at(Path::new("/proc/sys/kernel/random/boot_id"))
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

    /// The key that this node has drawn for the replication, until it sends with it.
    #[must_use]
    pub fn next_replication_key(&self) -> PathBuf {
        self.run().join("next-replication-key")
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

    /// The lock of a command that has this node join the Kubernetes cluster.
    #[must_use]
    pub fn joining(&self) -> PathBuf {
        self.run().join("joining.lock")
    }

    /// drbd-utils' record of the size that the volume's disk was last known to have.
    #[must_use]
    pub fn drbd_disk_record(&self, volume: &Volume) -> PathBuf {
        self.at(Path::new("/var/lib/drbd"))
            .join(format!("drbd-minor-{}.lkbd", volume.minor))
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

    /// restic's cache, and what else the backups to a repository keep on this node. All of it may be deleted.
    #[must_use]
    pub fn repository_cache(&self) -> PathBuf {
        self.state().join("restic")
    }

    /// The record of the last backup to the repository. It is on the volume, so that the next voter has it.
    #[must_use]
    pub fn last_sent_backup(&self, config: &Config) -> PathBuf {
        self.mount_point(config).join("backup.json")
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

    /// The record of the messages that this node has sent since its boot. A full disk does not get in its way.
    #[must_use]
    pub fn notified(&self) -> PathBuf {
        self.run().join("notified.json")
    }

    /// `/etc/two-node-ha.toml`
    #[must_use]
    pub fn config(&self) -> PathBuf {
        self.at(Path::new(two_node_ha_config::PATH))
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

    /// Locked while etcd is defragmented, and answers nothing.
    #[must_use]
    pub fn defragmenting(&self) -> PathBuf {
        self.run().join("defragmenting.lock")
    }

    /// The directory in which a bundle from the voter is received and unpacked.
    #[must_use]
    pub fn staging(&self) -> PathBuf {
        self.state().join("bundle")
    }

    /// The directory for a bundle that is fetched only for its lists of members. It needs no room on the disk.
    #[must_use]
    pub fn voters_members(&self) -> PathBuf {
        self.run().join("members")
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

    /// The state directory of a database, where the snap expects it: a real directory before the initial set-up, a link
    /// afterwards.
    #[must_use]
    pub fn state_directory(&self, config: &Config, database: Database) -> PathBuf {
        self.at(config.k8s.directory(database))
    }

    /// The link that leads a database to the volume or to the spare's directory.
    #[must_use]
    pub fn role_link(&self, config: &Config, database: Database) -> PathBuf {
        self.at(&config.k8s.role_link(database))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn persistent_and_runtime_files_each_have_one_directory() {
        let paths = Paths::rooted("/root".into());
        for path in [
            paths.journal(),
            paths.events(),
            paths.evidence(),
            paths.accepted(),
        ] {
            assert_eq!(path.parent(), Some(&*paths.state()), "{}", path.display());
        }
        assert_eq!(paths.token().parent(), Some(&*paths.run()));
        assert_eq!(paths.run(), Path::new("/root/run/two-node-ha"));
    }

    #[test]
    fn a_path_that_is_not_below_the_machines_root_stays_below_the_tests() {
        let paths = Paths::rooted("/root".into());
        assert_eq!(paths.at(Path::new("/mnt/a")), Path::new("/root/mnt/a"));
        assert_eq!(paths.at(Path::new("mnt/a")), Path::new("/root/mnt/a"));
        let machine = Paths::rooted("/".into());
        assert_eq!(machine.at(Path::new("/mnt/a")), Path::new("/mnt/a"));
    }
}
