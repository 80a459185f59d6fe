//! The state of both nodes and of the cluster, as it was gathered.

use two_node_ha_config::Config;
use two_node_ha_drbd::Resource;
use two_node_ha_pacemaker as pacemaker;
use two_node_ha_planner::State;
use two_node_ha_planner::condition::Condition;
use two_node_ha_planner::keepers::quorum::Votes;
use two_node_ha_planner::observation::{Drbd, Mount, Role};
use two_node_ha_protocol::control::Status;

use super::silence::{NoCluster, Silence};
use crate::quorum::started_alone;

/// One of the two nodes.
#[derive(Debug, Clone)]
pub struct Node {
    pub name: String,
    /// Whether the command was typed here.
    pub here: bool,
    /// The status from its agent, or the reason for its silence.
    pub status: Result<Status, Silence>,
    /// Set only for the local node, when its agent does not answer.
    pub seen: Option<Seen>,
}

/// What a command has read itself, in place of the agent.
#[derive(Debug, Clone)]
pub struct Seen {
    pub drbd: Drbd,
    pub mount: Option<Mount>,
    pub conditions: Vec<Condition>,
}

/// The progress of a resync.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resync {
    /// What is left, in KiB.
    pub left: u64,
    /// KiB in a second, once that is known.
    pub speed: Option<u64>,
}

impl Resync {
    /// Compares two states of DRBD, `ms` milliseconds apart.
    pub fn between(before: &Resource, after: &Resource, ms: u64) -> Option<Self> {
        let left = after.resyncing().then(|| after.out_of_sync_kib())??;
        let done = before
            .out_of_sync_kib()
            .and_then(|before| before.checked_sub(left));
        let speed = done.map(|done| done.saturating_mul(1000) / ms.max(1));
        Some(Self {
            left,
            speed: speed.filter(|speed| *speed > 0),
        })
    }

    /// The seconds that are left at that speed.
    pub fn seconds(self) -> Option<u64> {
        self.speed.map(|speed| self.left / speed)
    }
}

/// The state of both nodes.
#[derive(Debug)]
pub struct PairStatus {
    /// In the order of the configuration.
    pub nodes: [Node; 2],
    /// The status from Pacemaker, or the reason why there is none.
    pub cluster: Result<pacemaker::Status, NoCluster>,
    pub resync: Option<Resync>,
    pub witness: Option<WitnessState>,
    pub config: Config,
}

/// The state of a witness that is configured, or that this node still has.
#[derive(Debug)]
pub enum WitnessState {
    /// `apply` has yet to add, change or remove it.
    Unapplied,
    /// Corosync's votes, or the reason why they are not known.
    Asked(Result<Votes, String>),
}

impl PairStatus {
    /// The node on which Pacemaker runs the voter's role.
    pub fn node_with_role(&self) -> Option<&str> {
        let cluster = self.cluster.as_ref().ok()?;
        cluster.active_on(&self.config.pacemaker.failover_resource)
    }

    /// The node whose agent says that it is the voter.
    pub fn voter(&self) -> Option<&Node> {
        self.nodes
            .iter()
            .find(|node| node.state() == Some(State::PrimaryRunning))
    }

    /// The voter, also if it is too busy to say so.
    pub(super) fn acting_voter(&self) -> Option<&Node> {
        let busy = |node: &&Node| self.busy_as(node) == Some(State::PrimaryRunning);
        // Its agent takes no step without DRBD's state, and its databases run on.
        let waits_for_drbd = |node: &&Node| {
            self.node_with_role() == Some(&node.name)
                && node
                    .status
                    .as_ref()
                    .is_ok_and(|own| own.state == State::PrimaryPrep && own.drbd.is_silent())
        };
        self.voter().or_else(|| {
            self.nodes
                .iter()
                .find(|node| busy(node) || waits_for_drbd(node))
        })
    }

    /// Infers the state of a peer whose agent timed out from its DRBD role. Returns `None` unless the peer is merely
    /// busy: DRBD is connected to it, and Pacemaker does not list it as offline. This node counts only if it has the volume.
    pub(super) fn busy_as(&self, node: &Node) -> Option<State> {
        let Err(Silence::NotYet(_)) = &node.status else {
            return None;
        };
        if let Some(seen) = &node.seen {
            return (seen.drbd.role == Role::Primary).then_some(State::PrimaryRunning);
        }
        let drbd = &self.here()?.drbd;
        match drbd.peer_role {
            _ if self.is_away(node) || !drbd.connected => None,
            Role::Primary => Some(State::PrimaryRunning),
            Role::Secondary => Some(State::SecondaryRunning),
            Role::Unknown => None,
        }
    }

    /// The status from the agent here.
    pub(super) fn here(&self) -> Option<&Status> {
        self.me().status.as_ref().ok()
    }

    /// The node where the command was typed.
    pub fn me(&self) -> &Node {
        &self.nodes[usize::from(!self.nodes[0].here)]
    }

    pub fn peer(&self) -> &Node {
        &self.nodes[usize::from(self.nodes[0].here)]
    }

    /// The peer of the named node.
    pub fn other(&self, name: &str) -> &Node {
        &self.nodes[usize::from(self.nodes[0].name == name)]
    }

    pub fn is_voter_here(&self) -> bool {
        self.voter().is_some_and(|voter| voter.here)
    }

    /// Returns the local node if it has not been set up yet.
    pub(super) fn not_set_up(&self) -> Option<&Node> {
        let new = |node: &&Node| matches!(node.status, Err(Silence::NotSetUp));
        self.nodes.iter().find(new)
    }

    /// Returns the local node if it waits for the end of its peer's takeover.
    pub(super) fn returning(&self) -> Option<&Node> {
        let waits = |node: &&Node| matches!(node.status, Err(Silence::Returning));
        self.nodes.iter().find(waits)
    }

    /// Whether the node here has started alone: there is no quorum until its peer is there.
    pub fn started_alone(&self) -> bool {
        self.cluster.as_ref().is_ok_and(started_alone) && !self.is_outvoted()
    }

    /// Whether Pacemaker has the node offline, which explains a silent agent.
    pub(super) fn is_away(&self, node: &Node) -> bool {
        let cluster = self.cluster.as_ref().ok();
        cluster.is_some_and(|cluster| !cluster.node(&node.name).is_some_and(|node| node.online))
    }
}

impl Node {
    /// The state that its agent has reported.
    pub fn state(&self) -> Option<State> {
        self.status.as_ref().ok().map(|status| status.state)
    }
}
