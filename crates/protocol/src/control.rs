//! The messages between the agent and the commands on its node, over `agent.sock`: lines of JSON, one request per
//! connection. A hold lasts as long as its connection.

use serde::{Deserialize, Serialize};
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::keepers::Intent;
use two_node_ha_planner::observation::{Drbd, Mount, Observation, Request as Wanted, Services};
use two_node_ha_planner::record::{Resolution, Trust};
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::plan::Step as SplitStep;
use two_node_ha_planner::workloads::Summary;
use two_node_ha_planner::{Decision, State};
use two_node_ha_versioned::{Unreadable, Versioned};

use crate::history::{Drill, Takeover};
use crate::storage::{ClaimsOrder, Order, StorageStatus};

/// The version of these messages. Version 1 requests omit the version field, for compatibility with older commands and
/// agents; later versions must include it. A version mismatch after an upgrade is reported as such.
pub const VERSION: u32 = 1;

/// A command's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "request", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Request {
    /// Asks for the status once.
    Status,
    /// Asks for the status at once. What the agent would have to read for it is as it last was, and a condition has its age.
    LastStatus,
    /// Asks for the status now, and again at each change.
    Watch,
    /// Asks for the last observation and the decision for it.
    Plan,
    /// Asks for this node's report as one side of a split brain.
    Side {
        /// Whether the databases' logs have to be read, too.
        logs: bool,
        /// Whether the storage is meant, and not the datastore's volume.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        storage: bool,
    },
    /// Has the agent execute this step of the resolution of a split brain.
    Resolve {
        /// The step.
        step: SplitStep,
        /// The resolution that the operator has chosen.
        resolution: Resolution,
        /// Whether the storage is meant, and not the datastore's volume.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        storage: bool,
    },
    /// Overwrites the peer's blocks that are known to differ with this node's data.
    MendCopy,
    /// Accepts this node's copy of the volume despite any doubt, because the other copy is permanently lost.
    TrustCopy,
    /// Has the agent check at once whether the peer's pods may move.
    CheckWorkloads,
    /// Has the agent do something about the storage.
    Storage {
        /// What to do.
        order: Order,
    },
    /// Asks the voter for the claims on the storage.
    Claims {
        /// What to do first.
        order: ClaimsOrder,
    },
    /// From the failover unit: the node has to be the voter while this connection lasts.
    Hold,
    /// From the failover unit, on the same connection or a new one: the node has to release the volume.
    Release,
}

impl Versioned for Request {
    const VERSION: u32 = VERSION;
    const FIELD: &'static str = "version";
}

impl Request {
    /// Parses a request from a line.
    ///
    /// # Errors
    ///
    /// A text for the user of the command.
    pub fn read(line: &str) -> Result<Self, String> {
        let mut value = Self::value_from_json(line.as_bytes()).map_err(|why| match why {
            Unreadable::Malformed(why) => format!("this is no request: {why}"),
            Unreadable::Newer { found, known, .. } => format!(
                "the command uses protocol version {found} with the agent, which knows {known}: the agent is older \
                 than the command; restart it, `systemctl restart two-node-ha-k8s`"
            ),
        })?;
        // The type has no field for the version, and refuses unknown fields.
        if let Some(fields) = value.as_object_mut() {
            fields.remove(Self::FIELD);
        }
        serde_json::from_value(value).map_err(|error| format!("this is no request: {error}"))
    }
}

impl Response {
    /// Parses a response from a line.
    ///
    /// # Errors
    ///
    /// A text for the user of the command.
    pub fn read(line: &str) -> Result<Self, String> {
        serde_json::from_str(line).map_err(|error| {
            format!(
                "the agent's answer is invalid: {error}. If two-node-ha was upgraded after the agent started, \
                 restart the agent: `systemctl restart two-node-ha-k8s`"
            )
        })
    }
}

/// The agent's answers.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "response", rename_all = "kebab-case")]
pub enum Response {
    /// The response to [`Request::Status`], [`Request::LastStatus`] and [`Request::Watch`].
    Status(Box<Status>),
    /// The response to [`Request::Plan`].
    Plan {
        /// The agent's observation.
        observation: Box<Observation>,
        /// The decision for it.
        decision: Box<Decision>,
        /// What each keeper is about to do.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        keepers: Vec<Intent>,
    },
    /// The response to [`Request::Claims`].
    Claims {
        /// Sorted by their claims.
        entries: Vec<Entry>,
    },
    /// The response to [`Request::Side`].
    Side(Box<Side>),
    /// The response to the other requests of commands: the step is done.
    Taken,
    /// The response to a hold: the current progress.
    Progress {
        /// The progress as text.
        text: String,
    },
    /// The response to a hold: the voter is running.
    Working,
    /// The response to a hold: this node cannot be the voter.
    Unhealthy {
        /// The reason.
        reason: String,
    },
    /// The response to a release: the volume is free.
    Released,
    /// The request is invalid, or was refused.
    Refused {
        /// The reason.
        reason: String,
    },
}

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
