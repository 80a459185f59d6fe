//! The tasks, and the answers to them.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_host::snap::membership::JoinSettings;
use two_node_ha_host::snap::membership::k8s::kept_files::KeptFiles;
use two_node_ha_network::encryption;
use two_node_ha_peer::keys::KeyExchange;
use two_node_ha_site::witness::Certificate;

use super::relocation::{Progress, Relocation};
use super::{BackingDevice, Growth, Measured, NodeState, Readdressing, Readiness, Reload};

/// A request from the node where the command was typed, on the standard input of `init-node`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ask {
    /// The sender's two-node-ha version. The receiver must run the same one, except for the first two tasks.
    pub version: String,
    /// The configuration, which the node may not have yet.
    pub toml: String,
    pub task: Task,
}

/// A task that a node executes locally. Every task is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// Run a program, and return its output. Every version keeps this form.
    Run {
        words: Vec<String>,
        within: Duration,
    },
    /// Run two-node-ha with these arguments. Every version keeps this form.
    Command(Vec<String>),
    /// Report the node's state, and change nothing.
    Look,
    /// Write the configuration and the files that are made from it.
    Files,
    /// Store this secret for DRBD. With `None`, return the node's own secret, generating it if needed.
    Secret(Option<String>),
    /// Store this key for Corosync. With `None`, return the node's own key, generating it if needed.
    Key(Option<Vec<u8>>),
    /// Return the node's keys for the channel between the agents.
    Export,
    /// Accept the peer's keys for that channel.
    Import(Box<KeyExchange>),
    /// Make the backing file or device of the volume, with DRBD's metadata.
    #[serde(rename = "beneath")]
    Backing {
        /// Overwrite the file or device even if it holds data.
        overwrite: bool,
    },
    /// Report whether the copy of the volume may have the databases of an earlier set-up.
    HasDatabases,
    /// Empty such a copy.
    Wipe,
    /// Do this for the encryption of the replication.
    Encryption(encryption::Request),
    /// Connect DRBD.
    Up,
    /// Write DRBD's resource file, and run `drbdadm adjust`.
    Adjust,
    /// Report the state of DRBD.
    Replication,
    /// Synchronise the peer's copy from this node's copy.
    Equal {
        /// Both copies are empty, and therefore equal already.
        nothing_to_copy: bool,
    },
    /// Make the file system on the volume.
    FileSystem,
    /// Grow one layer of the volume that is this resource of DRBD.
    Grow { resource: String, growth: Growth },
    /// Have Corosync or DRBD read the file that `apply` has written.
    Reload(Reload),
    /// Take a step of the move of volumes to other disks.
    Relocate(Relocation),
    /// Do this with the storage in the place of the volume.
    ForStorage(Box<Task>),
    /// Write the storage's resource file, and make its mount point and its units.
    StorageFiles,
    /// Stop DRBD, which Pacemaker starts from here on.
    Down,
    /// Start the agent.
    Start {
        /// Whether Corosync and Pacemaker are restarted, too.
        cluster: bool,
    },
    /// Stop Corosync and Pacemaker, and put Pacemaker's resources aside.
    LeaveOwnCluster,
    /// Stop the agent and note the voter's epoch in the journal, if that knows none.
    AdoptEpoch(u64),
    /// Give the backing device new metadata, unless DRBD uses it.
    ForgetCopy,
    /// Wait until the snap on this node can take part in a change of the members.
    AwaitSnap,
    /// On the voter: remove the other node from the Kubernetes cluster.
    RemovePeer,
    /// On the voter: wait until the other node is ready to join, and return the token for it.
    JoinToken,
    /// Make that token invalid, if no join has used it.
    RevokeToken(String),
    /// Keep a copy of the arguments of the snap's services.
    KeepSettings,
    /// Keep the node's removal from deleting containerd's images and configuration.
    ShieldContainerd,
    /// Return the settings with which this node would join again.
    OwnSettings,
    /// Join the Kubernetes cluster.
    Join {
        token: String,
        settings: JoinSettings,
    },
    /// Undo [`Self::ShieldContainerd`], and put back those of these files that a join has overwritten.
    RestoreFiles(KeptFiles),
    /// Write those of these files that do not exist, for root alone.
    WriteMissing(KeptFiles),
    /// Return those of these addresses that no interface has.
    LackingAddresses(Vec<IpAddr>),
    /// Return those of these files that do not exist.
    LackingFiles(Vec<PathBuf>),
    /// Write or remove the record of an unfinished change of addresses.
    Readdressing(Option<Box<Readdressing>>),
    /// On the spare: stop Corosync and Pacemaker.
    StopCluster,
    /// Take a configuration with other addresses, and write the files that are made from it.
    Addresses,
    /// On the voter: have Corosync and DRBD wait for the other node at its configured addresses.
    ExpectPeer,
    /// Add or remove a route by which connections to the other node come from the configured address.
    RouteToPeer(bool),
    /// Restart the agent, and the forwarder if it has other addresses than the configuration.
    RestartAgent,
    /// Set or remove the mark of an unfinished rotation.
    Rotating(bool),
    /// Make the agent's next ssh key.
    NextSshKey,
    /// Admit this key of the peer's agent, too.
    AdmitSshKey(String),
    /// Put the agent's next ssh key into use.
    UseNextSshKey,
    /// Have Corosync read its key again, on all members.
    ReloadCorosync,
    /// Stop the control plane, and keep it off by a mark with this text.
    HoldControlPlane(String),
    /// While it is off: end the pods that must not run beside these of a backup, whose uids are given by `NAMESPACE/NAME`.
    EndReplacements(BTreeMap<String, String>),
    /// End the containers that have a token for the API. The kubelet starts them again.
    EndWatchers,
    /// Return the names of the complete directories on the storage, one in a line. Fail unless it is mounted here.
    ListClaimDirectories,
    /// Remove that mark, and start the control plane.
    ReleaseControlPlane,
    /// Have the API server accept tokens of service accounts that these public keys have signed.
    TrustTokenKeys(Vec<String>),
    /// Fail unless an empty datastore can be made here.
    TryEmptyDatastore,
    /// Replace the datastore on the volume by an empty one above this revision. Return where the old files are.
    EmptyDatastore(i64),
    /// Store this certificate for the witness. With `None`, return the node's own.
    Certificate(Option<Certificate>),
    /// Fail unless the witness accepts a connection.
    ReachWitness,
    /// Set or remove the mark of an unfinished change of the witness.
    ChangingWitness(bool),
    /// Have Pacemaker leave all resources and nodes alone, if it runs here.
    Unmanage,
    /// Stop Pacemaker, and leave the resources running.
    StopPacemaker,
    /// Stop Corosync, and write the files with the configured witness, or without one.
    SwitchWitness,
}

impl Task {
    /// Its name, without what it carries, which may be secret.
    pub fn describe(&self) -> String {
        match self {
            Self::ForStorage(task) => format!("{} for the storage", task.describe()),
            Self::Run { words, .. } => format!("`{}`", words.join(" ")),
            Self::Command(words) => format!("`two-node-ha {}`", words.join(" ")),
            task => format!("the task {task:?}")
                .split(['(', '{'])
                .next()
                .unwrap_or_default()
                .trim()
                .into(),
        }
    }

    /// How long its answer is waited for. Each program in it has a shorter limit, but a read of a sick disk has none.
    pub fn timeout(&self) -> Duration {
        const HOUR: Duration = Duration::from_secs(3600);
        match self {
            Self::ForStorage(task) => task.timeout(),
            Self::Run { within, .. } => within.saturating_add(Duration::from_secs(60)),
            // These may read or write a whole disk.
            Self::Look
            | Self::Backing { .. }
            | Self::Grow { .. }
            | Self::Relocate(_)
            | Self::Command(_) => 24 * HOUR,
            _ => HOUR,
        }
    }

    /// Whether the task goes on when its command has ended. The snap cannot go on with half a join or removal, and
    /// without its mark nothing would show that the control plane is off.
    pub fn runs_to_its_end(&self) -> bool {
        matches!(
            self,
            Self::Join { .. }
                | Self::RestoreFiles(_)
                | Self::RemovePeer
                | Self::RevokeToken(_)
                | Self::ReleaseControlPlane
        )
    }
}

/// The answer to a task.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The task is done.
    Done,
    /// Answers [`Task::HasDatabases`].
    Whether(bool),
    /// Answers [`Task::Look`].
    #[serde(rename = "standing")]
    State(Box<NodeState>),
    /// Answers [`Task::Secret`].
    Secret(String),
    /// Answers [`Task::Key`].
    Key(Vec<u8>),
    /// Answers [`Task::Certificate`].
    Certificate(Certificate),
    /// Answers [`Task::NextSshKey`].
    PublicKey(String),
    /// Answers [`Task::Run`] and [`Task::JoinToken`].
    Text(String),
    /// Answers [`Task::OwnSettings`], and names those that a join does not carry.
    Settings(JoinSettings, Vec<String>),
    /// Answers [`Task::LackingAddresses`] and [`Task::LackingFiles`].
    Lacking(Vec<String>),
    /// Answers [`Task::Export`].
    Bundle(Box<KeyExchange>),
    /// Answers [`Task::Backing`].
    #[serde(rename = "ground")]
    Backing(BackingDevice),
    /// Answers [`Task::Encryption`].
    Encryption(encryption::Answer),
    /// Answers [`Relocation::Look`].
    Relocation(Progress),
    /// Answers [`Task::Grow`].
    Measured(Measured),
    /// Answers [`Task::Reload`].
    Readiness(Readiness),
    /// Answers [`Task::Replication`].
    Replication {
        /// Whether DRBD is connected to the peer.
        connected: bool,
        /// Whether both copies are the same.
        equal: bool,
        /// Whether DRBD is connected, and either node has no disk.
        #[serde(default)]
        lacks_disk: bool,
        /// How much of a resync is done, in percent.
        done: Option<f32>,
        /// The state in words.
        summary: String,
    },
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_is_named_without_its_secret() {
        let join = Task::Join {
            token: "hunter2".into(),
            settings: JoinSettings::default(),
        };
        assert_eq!(join.describe(), "the task Join");
        let secret = Task::ForStorage(Task::Secret(Some("hunter2".into())).into());
        assert_eq!(secret.describe(), "the task Secret for the storage");
    }
}
