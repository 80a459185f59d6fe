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
        /// The round, returned with the answer.
        round: u64,
    },
    /// Notify the peer that something changed here.
    WakePeer,
    /// Reply to the failover unit.
    ReplyToHold(HoldReply),
    /// Record who owns the databases on the volume. Nothing depends on the success.
    NoteVolume(VolumeOwner),
    /// Record that the peer doubts whether the copies of the volume are equal. Nothing depends on the success.
    NoteDoubt(Doubt),
    /// Remove the mark that this agent disconnected DRBD, because DRBD looks for its peer again. Nothing depends on the
    /// success.
    ForgetOwnDisconnect,
    /// Add both agents' views to the evidence of a split brain. Nothing waits for it.
    CompleteEvidence,
    /// Remove the handler's event file with this ticket.
    HandlerDone(Ticket),
    /// Read the datastore like this from now on.
    ReadDatastore(ReadPolicy),
    /// Treat connections to the databases' ports on the peer like this from now on. What an earlier agent left is
    /// removed before the machine begins. Nothing depends on the success.
    PeerPorts(PeerPorts),
    /// Publish this to everyone who asks.
    Publish(Box<Snapshot>),
    /// Withdraw the promise that this node is a voter, until the next [`Action::Publish`].
    Retract,
    /// Report to the peer that the databases are stopped, before the next [`Action::Publish`] does.
    DatabasesStopped,
    /// Answer the request with this ticket.
    Answer(Ticket, Result<(), String>),
    /// Write the message to the journal.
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

/// How the datastore on this node is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReadPolicy {
    /// No confirmed voter runs here. Nothing is read, and the count of missing answers is reset.
    None,
    /// The voter runs, but may fail to answer: its volume is suspended, or a step is being taken. Nothing is read, and
    /// a read that is under way does not count either.
    Excused,
    /// The voter runs and has to answer.
    Running {
        /// Returned with each answer.
        round: u64,
        /// Which answers are reported to the machine.
        reported: ReportedAnswers,
        /// Whether live watches are reported as well. Dead ones always are.
        doubted: bool,
    },
    /// The k8s-dqlite of a spare runs. Its answers are not counted, and only its watches are checked.
    Spare {
        /// Returned with each result.
        round: u64,
        /// Whether live watches are reported as well. Dead ones always are.
        doubted: bool,
    },
}

/// Which answers of the datastore are reported. The others change nothing and wake nobody, so that a settled agent
/// sleeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ReportedAnswers {
    /// The last read was answered. Only a missing answer is reported, or one while raft names another voter.
    Misses,
    /// Missing answers are being counted, so every answer is reported.
    Any,
}

/// The treatment of this node's own new connections to the databases' ports on the peer.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum PeerPorts {
    /// The connections go out to the network.
    #[default]
    Open,
    /// This node refuses them at once, because the peer is off.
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
    /// Whether the peer has sent its configuration.
    pub peer_configuration_known: bool,
}

/// A message for the journal that is not part of a decision.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Notice {
    /// The steps were taken, and nothing observable changed.
    NothingChanged(Vec<Step>),
    /// The peer had this node fenced, for this reason.
    WasFenced(String),
    /// The peer is about to become the voter, and this node stops its databases for it.
    StopsForPeer,
    /// The named handler was called too long ago to demote this node for it.
    TooLate(String),
    /// The named handler asked for a demotion, but this node is not primary.
    NotPrimary(String),
}
