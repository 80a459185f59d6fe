//! The status of one node, which its agent tells the commands and the peer.

use serde::{Deserialize, Serialize};
use two_node_ha_planner::State;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::observation::{Drbd, Mount, Request as Wanted, Services};
use two_node_ha_planner::record::Trust;
use two_node_ha_planner::workloads::Summary;

use crate::history::{Drill, Takeover};
use crate::storage::StorageStatus;

impl Status {
    /// Version of the output of `two-node-ha status --here --json`. It is 2 since `drbd.frozen` was renamed to
    /// `drbd.suspended`, DRBD's own term; both are read. An older command still shows a new agent's status correctly,
    /// because the status also describes the suspension in its text fields.
    pub const VERSION: u32 = 2;

    /// Adds a condition, and its line for those who read only `warnings`.
    pub fn raise(&mut self, condition: Condition) {
        self.warnings.push(condition.to_string());
        self.conditions.push(condition);
    }
}

/// The status of the agent and its node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The agent's [`Status::VERSION`]. Fields may be added without raising it.
    pub format: u32,
    /// This node.
    pub node: String,
    /// The peer.
    pub peer: String,
    /// The agent's state.
    pub state: State,
    /// Whether the agent is idle, with nothing to do or wait for.
    pub settled: bool,
    /// The reasons for the state.
    pub reasons: Vec<String>,
    /// The conditions that do not stop the agent, each as one line.
    pub warnings: Vec<String>,
    /// What the agent finds wrong with its node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The remedy, if the agent is blocked.
    pub remedy: Option<String>,
    /// The current action.
    pub doing: Option<String>,
    /// The highest epoch that this node knows.
    pub epoch: u64,
    /// The owner of the volume's databases, as far as this node knows.
    pub owner: Option<String>,
    /// DRBD's state.
    pub drbd: Drbd,
    /// The state of the mount point.
    pub mount: Mount,
    /// Pacemaker's request.
    pub request: Wanted,
    /// The state of the snap's services.
    pub services: Services,
    /// The state of the peer, as text.
    pub peer_state: String,
    /// Any doubt that the two copies are really identical when DRBD reports them in sync.
    #[serde(default)]
    pub trust: Trust,
    /// How this node became the voter, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Takeover>,
    /// The last drill of each kind that was started from this node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drills: Vec<Drill>,
    /// The version of the etcd that is installed on this node, if etcd is the datastore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_version: Option<String>,
    /// The version of two-node-ha. 0.5.0 does not tell it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether this node's API server has answered since the node has got its role. `None` if the agent cannot ask it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_answers: Option<bool>,
    /// Whether a command that changes the pair has this node's lock.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub locked: bool,
    /// On the voter: the peer's pods, if the peer is or was away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workloads: Option<Summary>,
    /// On the node that has the volume mounted: the room for the datastore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room: Option<Room>,
    /// With `[storage]`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageStatus>,
    /// If there has been a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<LastBackups>,
}

/// The last good backups, in Unix seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBackups {
    /// This node's own file.
    pub file: Option<u64>,
    /// On the voter: the one in the repository.
    pub repository: Option<u64>,
    /// On the voter: when a part of the repository was last read back.
    pub verified: Option<u64>,
}

/// Sizes in bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Room {
    /// The volume's file system.
    pub total: u64,
    /// What is free of that.
    pub free: u64,
    /// All files of the datastore.
    pub files: u64,
    /// What would become free without them.
    pub unshared: u64,
    /// etcd's database, or a snapshot of k8s-dqlite.
    pub database: u64,
    /// What is free for the quarantine.
    pub own_disk_free: u64,
}
