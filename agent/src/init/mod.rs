//! The initial set-up of both nodes from one of them: files, keys, the volume, the start.
//!
//! A plan is made from the state of both nodes, and `init` records nothing itself. After an interruption the next
//! `init` plans and takes the steps that are left.
//!
//! `replace`, `rotate` and `restore` give the nodes their tasks the same way.

mod again;
mod backing_device;
pub mod configuration;
mod newcomer;
mod node;
mod nodes;
mod plan;
mod reach;
mod transfer;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use two_node_ha_config::Config;

pub use backing_device::{BackingDevice, Content};
pub use node::answer;
pub use nodes::{NodeInterface, Nodes};
#[cfg(test)]
pub use plan::tests::fresh;
pub use plan::{Overwrite, Plan};
pub use reach::{Here, There};
pub use transfer::carry_out;

use crate::peer::keys::KeyExchange;

/// Plans the set-up of both nodes. Returns `None` if nothing is left to do. The error lists every obstacle with its
/// remedy.
pub fn plan(
    nodes: [&NodeState; 2],
    config: &Config,
    typed: &[Overwrite],
    start: bool,
) -> Result<Option<Plan>, String> {
    let set_up = |node: &&NodeState| node.moved || node.cluster == Cluster::Loaded;
    match nodes.iter().any(set_up) {
        true => again::plan(nodes, config),
        false => plan::plan(nodes, config, typed, start).map(Some),
    }
}

/// A request from the node where `init` was typed, on the standard input of `init-node`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Ask {
    /// The sender's two-node-ha version. The receiver must run the same one.
    pub version: String,
    /// The configuration, which the node may not have yet.
    pub toml: String,
    pub task: Task,
}

/// A task that a node executes locally. Every task is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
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
    /// Stop DRBD, which Pacemaker starts from here on.
    Down,
    /// Start the agent.
    Start {
        /// Whether Corosync and Pacemaker are restarted, too.
        cluster: bool,
    },
    /// Stop Corosync and Pacemaker, and put Pacemaker's resources aside.
    LeaveOwnCluster,
    /// Give the backing device new metadata, unless DRBD uses it.
    ForgetCopy,
    /// Join the Kubernetes cluster.
    Join {
        token: String,
        /// The content of the file for `k8s join-cluster --file`.
        options: Option<String>,
    },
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
    /// Remove that mark, and start the control plane.
    ReleaseControlPlane,
}

/// The answer to a task.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    /// The task is done.
    Done,
    /// Answers [`Task::Look`].
    #[serde(rename = "standing")]
    State(Box<NodeState>),
    /// Answers [`Task::Secret`].
    Secret(String),
    /// Answers [`Task::Key`].
    Key(Vec<u8>),
    /// Answers [`Task::NextSshKey`].
    PublicKey(String),
    /// Answers [`Task::Export`].
    Bundle(Box<KeyExchange>),
    /// Answers [`Task::Backing`].
    #[serde(rename = "ground")]
    Backing(BackingDevice),
    /// Answers [`Task::Replication`].
    Replication {
        /// Whether DRBD is connected to the peer.
        connected: bool,
        /// Whether both copies are the same.
        equal: bool,
        /// How much of a resync is done, in percent.
        done: Option<f32>,
        /// The state in words.
        summary: String,
    },
}

/// The state of a node, from which the plan is made.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct NodeState {
    /// The node's name in the configuration.
    pub node: String,
    /// The problems of the machine, each with its remedy.
    pub lacks: Vec<String>,
    /// The node's own configuration file.
    pub configuration: Configuration,
    /// The files that are to be written.
    pub files: Vec<String>,
    /// Whether this node is the voter of both databases; `None` if that is not known.
    pub voter: Option<bool>,
    /// Whether a state directory has been replaced by a link, which means that the node is set up.
    pub moved: bool,
    /// The state of Pacemaker.
    pub cluster: Cluster,
    /// The backing file or device of the volume, if there is one.
    #[serde(rename = "ground")]
    pub backing: Option<BackingDevice>,
    /// Bytes that are free for a backing file.
    pub free: u64,
    /// A digest of Corosync's key.
    pub key: Option<String>,
    /// A digest of DRBD's shared secret.
    pub secret: Option<String>,
    /// Whether DRBD's resource file contains the shared secret.
    pub asks: bool,
    /// Whether k8sd is in a Kubernetes cluster, or is joining one.
    #[serde(default)]
    pub member: bool,
    /// The version of the snap, if it is installed.
    #[serde(default)]
    pub snap: Option<String>,
    /// The node's configured addresses that it has not got.
    #[serde(default)]
    pub missing_addresses: Vec<IpAddr>,
    /// Whether Corosync can change its key while it runs.
    #[serde(default)]
    pub reloads_key: bool,
    /// Whether a rotation of the keys has not finished.
    #[serde(default)]
    pub rotating: bool,
    /// The text in the mark of a restore that has not finished.
    #[serde(default)]
    pub restoring: Option<String>,
}

/// A node's own configuration file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Configuration {
    /// The file equals the one that `init` has read.
    Same,
    /// The node has no configuration file.
    Missing,
    /// The file differs from the one that `init` has read.
    Other,
}

/// The state of Pacemaker on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cluster {
    /// Pacemaker does not run, or not with both nodes.
    Apart,
    /// Both nodes are cluster members, and Pacemaker has none of this project's resources.
    Joined,
    /// Pacemaker has the resources.
    Loaded,
}
