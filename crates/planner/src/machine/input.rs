//! The machine's inputs: what happened, what was observed, and how a task ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use two_node_ha_config::Facts;

use crate::Database;
use crate::observation::{
    Directories, Drbd, Known, Mount, MountPoint, PeerNode, Promotion, Request, Services, Snap,
    Standing,
};
use crate::record::{Epoch, Journal, Resolution, Trust};
use crate::report::Report;
use crate::split_brain::plan as resolve;

/// A point in time: the time since the agent started, by a clock that never goes back.
pub type Moment = Duration;

/// Identifies a request or an event file that the agent keeps until the machine has dealt with it.
pub type Ticket = u64;

/// An event that the machine reacts to.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Input {
    /// Something on this node changed: a unit, a mount, DRBD, a hold or a handler's event file.
    Changed,
    /// The replication link or the peer's disk changed, or DRBD called a handler. A constraint may have come or gone,
    /// even if everything looks as before by now.
    LinkChanged,
    /// DRBD has begun to suspend the volume's I/O.
    Suspended,
    /// The peer's agent sent a request of any kind, so it is alive.
    PeerAlive,
    /// The peer's agent reports that something changed there.
    WokenByPeer,
    /// The peer's agent sent its configuration.
    PeerConfiguration(Facts),
    /// The peer's report, or why there is none.
    PeerAnswered(Result<Box<Report>, String>),
    /// Pacemaker's answer about the peer.
    PacemakerAnswered(Result<PeerNode, String>),
    /// Pacemaker's answer about the promotion of both nodes.
    PromotionAnswered {
        /// The sequence number of the query, used to detect stale answers.
        round: u64,
        /// The answer, or why there is none.
        answer: Result<Promotion, String>,
    },
    /// The peer is about to become the voter and asks this node to stop its databases.
    StopSpare {
        /// Identifies the request.
        ticket: Ticket,
        /// The peer's name, as the request states it.
        node: String,
        /// The epoch of the volume on the peer.
        epoch: u64,
    },
    /// The operator's command asks for a step of a split brain's resolution, here or through the peer.
    Resolve {
        /// Identifies the request.
        ticket: Ticket,
        /// The requested step.
        step: resolve::Step,
        /// The resolution that the step belongs to, as the command saw it.
        resolution: Box<Resolution>,
    },
    /// Pacemaker's request changed to this one: a hold began, is to be released, or ended.
    RequestChanged(Request),
    /// A read of the datastore ended. [`ReadPolicy`](super::ReadPolicy) says when one is made.
    DatastoreAnswered {
        /// The sequence number from [`ReadPolicy::Running`](super::ReadPolicy::Running) when the read began.
        round: u64,
        /// Why the datastore did not answer, if it did not.
        answer: Result<(), String>,
        /// The datastore answered, and raft names another node as the voter.
        elsewhere: bool,
    },
    /// Whether k8s-dqlite's watches on this node are alive. [`ReadPolicy`](super::ReadPolicy) says when they are
    /// checked.
    WatchesAnswered {
        /// The read policy's sequence number when the check began, used to detect stale results.
        round: u64,
        /// Why the watches count as dead, if they do.
        answer: Result<(), String>,
    },
    /// DRBD called a handler, which left an event file.
    HandlerCalled {
        /// Identifies the event file until [`Action::HandlerDone`](super::Action::HandlerDone).
        ticket: Ticket,
        /// The handler's name.
        handler: String,
        /// The task that the call leaves for the agent.
        follow_up: FollowUp,
        /// How long ago DRBD called the handler.
        age: Duration,
    },
}

/// The task that a call of one of DRBD's handlers leaves for the agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FollowUp {
    /// Nothing: the event is only logged.
    Nothing,
    /// Add to the split-brain evidence what the handler could not collect: both agents' reports.
    Evidence,
    /// Pacemaker has to demote this node, because it lost something that a primary needs.
    Demotion,
}

/// The observer's findings on this node. The machine extends them into an
/// [`Observation`](crate::observation::Observation).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Observed {
    /// The DRBD resource, as this node sees it.
    pub drbd: Drbd,
    /// The file system at the mount point.
    pub mount: Mount,
    /// The mount point itself, while nothing is mounted on it.
    pub mount_point: MountPoint,
    /// Pacemaker's request.
    pub request: Request,
    /// The id of the current hold. Each start of the failover unit gets a new one.
    pub hold: Option<u64>,
    /// Whether systemd runs or starts the failover unit.
    pub failover_unit: bool,
    /// Whether the host is shutting down.
    pub shutting_down: bool,
    /// The epoch record on the volume, while the volume is mounted here.
    pub epoch: Known<Epoch>,
    /// Whether the volume is unresponsive, so that the data observed from it is stale or missing.
    pub volume_silent: bool,
    /// Whether one of DRBD's handlers is running.
    pub handler_running: bool,
    /// Whether a marker file says that this agent disconnected DRBD. DRBD may have reconnected since.
    pub own_disconnect: bool,
    /// This node's journal.
    pub journal: Journal,
    /// Whether DRBD can be trusted when it reports that both copies are equal.
    pub trust: Trust,
    /// The directories of each database.
    pub databases: BTreeMap<Database, Directories>,
    /// The snap's services.
    pub services: Services,
    /// The services other than the datastore that are allowed to run but are currently down.
    pub down: BTreeSet<String>,
    /// The snap's state according to snapd.
    pub snap: Snap,
    /// The spare's place in the Kubernetes cluster.
    pub standing: Standing,
    /// Whether the token exists.
    pub token: bool,
    /// The resolution of a split brain that this node has recorded.
    pub resolution: Known<Resolution>,
    /// Whether DRBD reported a split brain that nobody has resolved. The observer does not check this while DRBD is
    /// connected.
    pub split_brain_reported: bool,
}

/// The result of a successful task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Outcome {
    /// The task succeeded and has no further result.
    Done,
    /// The voter on this node works.
    VoterConfirmed,
    /// The peer's databases are stopped.
    PeerStopped,
    /// DRBD is calling its fence-peer handler.
    FencePeerAsked,
    /// A fencing constraint is gone.
    ConstraintRemoved,
    /// The peer's logs are on the volume.
    LogsFetched,
    /// Pacemaker has fenced the peer.
    PeerFenced,
}

/// The kind of a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum FailureKind {
    /// The task was interrupted on request, which does not count as a fault.
    Interruption,
    /// The guard refused, because the node's state has changed since the plan was made.
    Guard,
    /// The peer did not answer, or refused.
    Peer,
    /// A write to this node's own disk or to the volume failed: the file system is full or read-only, for example.
    Disk,
    /// Any other cause.
    Other,
}

/// Why a task was not done.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Failure {
    /// The kind of the failure.
    pub kind: FailureKind,
    /// Whether systemd is shutting the host down, and refuses to start anything.
    pub shutting_down: bool,
    /// The error message.
    pub error: String,
    /// A description for people: the task, the cause, and what is known of full disks.
    pub why: String,
}
