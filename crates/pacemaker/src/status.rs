//! The status of the cluster, as one node sees it.

use serde::{Deserialize, Serialize};

/// The output of `crm_mon`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The DC; `None` during an election.
    pub dc: Option<String>,
    /// Whether the partition with the DC has quorum; `None` without a DC.
    pub with_quorum: Option<bool>,
    /// `stonith-enabled`, or `fencing-enabled` from 3.0.2 on; `None` if it is absent.
    pub stonith_enabled: Option<bool>,
    /// Whether the cluster is in maintenance mode: Pacemaker then manages no resource.
    pub maintenance_mode: bool,
    /// `no-quorum-policy`.
    pub no_quorum_policy: Option<String>,
    /// The nodes.
    pub nodes: Vec<Node>,
    /// Every instance of every resource: one for each node that it runs on, or one if it runs nowhere.
    pub resources: Vec<ResourceInstance>,
    /// Failed operations that have not been cleaned up or expired.
    pub failures: Vec<FailedOperation>,
    /// The fencing history: running fencings first, then the newest.
    pub fence_history: Vec<FenceEvent>,
    /// The ids of the constraints that keep a resource, or its promotion, from a node.
    #[serde(default)]
    pub bans: Vec<String>,
}

/// A node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The node's name in the cluster.
    pub name: String,
    /// Corosync's node id.
    pub id: String,
    /// Member of the cluster, with a running Pacemaker.
    pub online: bool,
    /// Runs no resources, on request.
    pub standby: bool,
    /// The node's state is not known, and it must be fenced. Always false with fencing disabled: see
    /// [`Node::expected_up`].
    pub unclean: bool,
    /// The node is joining.
    pub pending: bool,
    /// Pacemaker leaves its resources alone.
    pub maintenance: bool,
    /// Whether the node should be in the cluster. An offline node that is expected up was lost, whatever
    /// [`Node::unclean`] says.
    pub expected_up: bool,
    /// The promotable resources that have given the node a score above 0. Pacemaker promotes no other one there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub promotable: Vec<String>,
    /// The resources whose failures on the node have reached their `migration-threshold`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_too_often: Vec<String>,
}

/// One instance of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResourceInstance {
    /// Id of the primitive; in a unique clone with its instance number (`r:0`).
    pub id: String,
    /// Such as `ocf:linbit:drbd`.
    pub agent: String,
    /// Whether the resource is active anywhere.
    pub active: bool,
    /// Whether its last operation failed.
    pub failed: bool,
    /// Whether Pacemaker leaves the instance alone until somebody cleans it up.
    pub blocked: bool,
    /// Whether Pacemaker may start and stop it.
    #[serde(skip)]
    pub managed: bool,
    /// Whether it is starting or stopping.
    #[serde(skip)]
    pub changing: bool,
    /// Whether it has the promoted role.
    #[serde(skip)]
    pub promoted: bool,
    /// The node the instance runs on.
    pub node: Option<String>,
    /// Id of the clone that this resource is an instance of.
    pub clone: Option<String>,
}

/// A failed operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedOperation {
    /// Such as `fs_res_start_0`.
    pub operation: String,
    /// The node on which the operation failed.
    pub node: String,
    /// The agent's reason; often empty.
    pub exit_reason: String,
}

impl FailedOperation {
    /// The operation, and the agent's reason if it has given one.
    #[must_use]
    pub fn describe(&self) -> String {
        match self.exit_reason.as_str() {
            "" => format!("{} has failed", self.operation),
            reason => format!("{} has failed: {reason}", self.operation),
        }
    }
}

/// The result of a fencing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FenceStatus {
    /// The device reports success.
    Success,
    /// The fencing failed.
    Failed,
    /// The fencing is running.
    Pending,
    /// A name that this crate does not know.
    Unrecognised(String),
}

impl FenceStatus {
    /// The status of that name.
    #[must_use]
    pub fn parse(text: &str) -> Self {
        match text {
            "success" => Self::Success,
            "failed" => Self::Failed,
            "pending" => Self::Pending,
            other => Self::Unrecognised(other.to_owned()),
        }
    }
}

/// One entry of the fencing history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceEvent {
    /// The node that was fenced.
    pub target: String,
    /// `off`, `reboot` or `on`.
    pub action: String,
    /// The result.
    pub status: FenceStatus,
    /// The node that executed the fencing.
    pub delegate: Option<String>,
    /// When the fencing ended, as Pacemaker formats it.
    pub completed: Option<String>,
    /// Why the fencing failed.
    pub reason: Option<String>,
}

impl FenceEvent {
    /// Whether the fencing has certainly powered the target off.
    #[must_use]
    pub fn powered_off(&self) -> bool {
        self.status == FenceStatus::Success && matches!(self.action.as_str(), "off" | "reboot")
    }

    /// Whether a person has confirmed the fencing, with `stonith_admin --confirm`.
    #[must_use]
    pub fn is_manual(&self) -> bool {
        self.delegate.as_deref() == Some("a human")
    }
}

impl Status {
    /// The node of that name. After a change of node ids, a cluster keeps several entries of one name: this is the one
    /// in the worst state.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes
            .iter()
            .filter(|node| node.name == name)
            .max_by_key(|node| node.peer_state().severity())
    }

    /// The instances of a resource, given the id of its primitive.
    pub fn instances<'a>(&'a self, id: &str) -> impl Iterator<Item = &'a ResourceInstance> {
        self.resources
            .iter()
            .filter(move |resource| resource.is(id))
    }

    /// The node where a resource is active.
    #[must_use]
    pub fn active_on(&self, id: &str) -> Option<&str> {
        self.instances(id)
            .find(|resource| resource.active)
            .and_then(|resource| resource.node.as_deref())
    }
}

impl ResourceInstance {
    /// Whether this resource is an instance of the primitive of that id (`r` as well as `r:0`).
    #[must_use]
    pub fn is(&self, id: &str) -> bool {
        match self.id.strip_prefix(id) {
            Some("") => true,
            Some(rest) => rest
                .strip_prefix(':')
                .is_some_and(|n| !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit())),
            None => false,
        }
    }
}
