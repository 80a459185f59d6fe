//! The machine's actions: what the agent has to do, for whom, and what it publishes.

use super::input::Ticket;
use crate::decision::Decision;
use crate::observation::Observation;
use crate::record::{Doubt, Resolution, VolumeOwner};
use crate::report::Report;
use crate::split_brain::plan as resolve;
use crate::step::Step;

/// An action of the agent. Actions that need no answer are carried out in their order, before anything else.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Action {
    /// Observe the node, and pass the result to [`Machine::observed`](super::Machine::observed).
    Observe,
    /// Carry out the task, and pass the result to [`Machine::done`](super::Machine::done).
    Execute(Task),
    /// End the current task, as far as it can end early.
    Interrupt,
    /// Ask the peer for its report. The answer is [`Input::PeerAnswered`](super::Input::PeerAnswered).
    AskPeer,
    /// Ask Pacemaker about the peer. The answer is [`Input::PacemakerAnswered`](super::Input::PacemakerAnswered).
    AskPacemaker,
    /// Ask Pacemaker about the promotion of both nodes. The answer is
    /// [`Input::PromotionAnswered`](super::Input::PromotionAnswered).
    AskPromotion {
        /// A sequence number, returned with the answer so that stale answers can be ignored.
        round: u64,
    },
    /// Notify the peer that something changed here.
    WakePeer,
    /// Reply to the failover unit.
    ReplyToHold(HoldReply),
    /// Record who owns the databases on the volume. A failure is ignored.
    NoteVolume(VolumeOwner),
    /// Record that the peer doubts whether the copies of the volume are equal. A failure is ignored.
    NoteDoubt(Doubt),
    /// Remove the marker file which says that this agent disconnected DRBD, now that DRBD is connecting or connected
    /// again. A failure is ignored.
    ForgetOwnDisconnect,
    /// Add both agents' views to the evidence of a split brain. Nothing waits for it.
    CompleteEvidence,
    /// Remove the handler's event file with this ticket.
    HandlerDone(Ticket),
    /// Set the policy for the datastore's health-check reads.
    ReadDatastore(ReadPolicy),
    /// Set the policy for connections to the peer's database ports. Rules left by an earlier agent are removed before
    /// the machine starts. A failure is ignored.
    PeerPorts(PeerPorts),
    /// Publish the snapshot as the answer to status queries.
    Publish(Box<Snapshot>),
    /// Stop reporting to the peer that this node is a voter, until the next [`Action::Publish`].
    Retract,
    /// Report to the peer that the databases are stopped, without waiting for the next [`Action::Publish`].
    DatabasesStopped,
    /// Answer the request with this ticket.
    Answer(Ticket, Result<(), String>),
    /// Log the message.
    Log(Notice),
}

/// A task for the executor.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Task {
    /// Take a step of a plan.
    Take(Step),
    /// Stop the databases, because the peer is about to become the voter.
    StopForPeer,
    /// Take a step of a split brain's resolution.
    Resolve(resolve::Step, Box<Resolution>),
    /// Have Pacemaker demote this node, as the named handler asked.
    Demote(String),
}

impl Task {
    /// Describes the task for people, with the node that it is done on.
    #[must_use]
    pub fn describe(&self, node: &str) -> String {
        match self {
            Self::Take(step) => step.describe(),
            Self::StopForPeer => "stop the k8s services for the peer".into(),
            Self::Resolve(step, resolution) => step.describe(node, &resolution.loser),
            Self::Demote(handler) => {
                format!("have Pacemaker demote {node}, as {handler} requests")
            }
        }
    }
}

/// The policy for health-check reads of the local datastore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReadPolicy {
    /// No confirmed voter runs here. Nothing is read, and the count of missing answers is reset.
    None,
    /// The voter runs, but failed reads are expected: its volume is suspended, or a step is being taken. Nothing is
    /// read, and a read that is under way does not count either.
    Excused,
    /// The voter runs and has to answer.
    Running {
        /// A sequence number, returned with each result so that stale results can be ignored.
        round: u64,
        /// Which answers are reported to the machine.
        reported: ReportedAnswers,
        /// Whether successful checks of the datastore's watches are reported too. Failed checks are always reported.
        doubted: bool,
    },
    /// This node runs k8s-dqlite as a spare. Reads depend on the voter and are not counted; only the local watches are
    /// checked.
    Spare {
        /// A sequence number, returned with each result so that stale results can be ignored.
        round: u64,
        /// Whether successful checks of the datastore's watches are reported too. Failed checks are always reported.
        doubted: bool,
    },
}

/// Which health-check results are reported to the machine. The others are dropped, so that an idle agent is not woken.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReportedAnswers {
    /// The last read succeeded. Report only a failed read, or a successful read while raft names another voter.
    Misses,
    /// The last read failed. Report every result, so that the machine can count consecutive failures.
    Any,
}

/// The treatment of this node's own new connections to the databases' ports on the peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum PeerPorts {
    /// The connections go out to the network.
    #[default]
    Open,
    /// This node refuses the connections at once, because the peer is off.
    Refused,
}

/// A reply to the failover unit.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum HoldReply {
    /// The voter works.
    Working,
    /// This node cannot be the voter, for this reason.
    Unhealthy(String),
    /// The volume is free.
    Released,
}

/// The node's state, as published to everyone who asks.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Snapshot {
    /// The node's observation.
    pub observation: Observation,
    /// The planner's decision.
    pub decision: Decision,
    /// The task that is being done.
    pub doing: Option<Task>,
    /// The report that the peer may rely on.
    pub report: Report,
}

/// A log message that is not part of a decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Notice {
    /// The steps were taken, and nothing observable changed.
    NothingChanged(Vec<Step>),
    /// The peer had this node fenced, for this reason.
    WasFenced(String),
    /// The peer is about to become the voter, and this node stops its databases for it.
    StopsForPeer,
    /// The named handler's demotion request has expired.
    TooLate(String),
    /// The named handler asked for a demotion, but this node is not primary.
    NotPrimary(String),
}
