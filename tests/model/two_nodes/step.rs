//! A step of the exploration: an event, the world after it, and what the world must never be.

use two_node_ha_planner::machine::PeerPorts;

use super::handler;
use super::model::*;

/// A violation of what must always hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Broken {
    TwoVoters,
    /// A voter serves or starts without an acknowledged write.
    StartedBehind(N),
    /// A link, a log or the record changes beneath a running database.
    ChangedBeneath,
    UnmountedBeneath(N),
    LeadsToNothing,
    RunsOnNothing(N),
    SplitBrain,
    /// The ports of a live peer stay refused, which keeps it from rejoining the cluster.
    RefusesLivePeer(N),
    /// fence-peer waits for something that waits for fence-peer.
    WaitsForItself(N),
    /// This node takes the pods of a peer whose kubelet runs.
    MovesRunningPods(N),
    /// A node that has started alone fences the one that has the only current data.
    FencesLastNode(N),
    /// No node becomes the voter any more, although nothing prevents it.
    NoVoter,
}

/// An event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Did {
    Began(N, Effect),
    Done(N, Effect),
    Failed(N, Effect),
    EndedEarly(N, Effect),
    HandlerEventRead(N),
    AskedToStop(N),
    InputArrives(N),
    Woken(N),
    ObservesAgain(N),
    SilenceTimesOut(N),
    QuestionArrives(N),
    QuestionIsLost(N),
    ReportArrives(N),
    NoReportArrives(N),
    PacemakerAnswers(N),
    PromotionAnswered(N),
    Connects(N),
    WayDown(N),
    StartTimesOut(N),
    UnitFails(N),
    StopTimesOut(N),
    Promoted(N),
    Mounted(N),
    UnitStarts(N),
    UnitStops(N),
    Unmounted(N),
    Demoted(N),
    Wanted(N),
    FailureForgotten(N),
    LosesPeer(N),
    Fences(N),
    Returns(N),
    Joined,
    Boots(N),
    AgentStarts(N),
    Resumes(N),
    CablesBack,
    Linked,
    Synced,
    Promotes(N),
    HandlerObserves(N),
    HandlerTimesOut(N),
    Handler(N, handler::Operation),
    HandlerUnanswered(N, handler::Operation),
    Writes(N),
    DiskFreed(N),
    // Faults and operators' commands.
    PowerCut(N),
    AgentKilled(N),
    AgentGone(N),
    Paused(N),
    LinkLost,
    Partition,
    Sigterm(N),
    Full(N),
    Move(N),
    /// The voter is unfit, and this node moves it here. What the node has checked may no longer hold.
    Relieves(N),
    HandlerReportsLoss(N),
    AnswerIsLost(N),
    RequestRepeated(N),
    SnapshotDamaged(N),
    DiskFails(N),
    // Only with a witness: faults and commands, then the other events.
    CutOff(N),
    /// The node stands still, for so long that its peer and the witness give it up.
    Stalls(N),
    Wakes(N),
    WatchdogFires(N),
    WitnessFails,
    WitnessRestarts,
    Leaves(N),
    GetsVote(N),
    TakesSecondVote(N),
    Resets(N),
    WaitBegins(N),
    WaitEnds(N),
    Left(N),
    ClusterStarts(N),
    WitnessBack,
    MetadataWritten(N),
    CopyConfirmed(N),
    CibWritten,
}

impl Did {
    /// Whether the event is a fault or an operator's command. Only so many of these happen.
    pub fn is_fault(self) -> bool {
        matches!(
            self,
            Self::PowerCut(_)
                | Self::AgentKilled(_)
                | Self::AgentGone(_)
                | Self::Paused(_)
                | Self::LinkLost
                | Self::Partition
                | Self::Sigterm(_)
                | Self::Full(_)
                | Self::Move(_)
                | Self::Relieves(_)
                | Self::HandlerReportsLoss(_)
                | Self::AnswerIsLost(_)
                | Self::RequestRepeated(_)
                | Self::SnapshotDamaged(_)
                | Self::DiskFails(_)
                | Self::CutOff(_)
                | Self::Stalls(_)
                | Self::WitnessFails
                | Self::WitnessRestarts
                | Self::Leaves(_)
        )
    }
}

/// An event, and the world after it.
#[derive(Debug, Clone, Copy)]
pub struct Next {
    pub did: Did,
    pub world: World,
    pub broken: Option<Broken>,
}

impl Next {
    pub fn of(did: Did, world: World) -> Self {
        Self {
            did,
            world,
            broken: None,
        }
    }
}

impl World {
    /// The violation that this world is, whatever happens next.
    pub fn broken(&self) -> Option<Broken> {
        let [a, b] = [0, 1].map(|n| self.serves(n));
        if a.is_some() && b.is_some() {
            return Some(Broken::TwoVoters);
        }
        for (n, log) in [a, b].into_iter().enumerate() {
            if log.is_some_and(|log| !log.starts_with(&self.acknowledged)) {
                return Some(Broken::StartedBehind(n));
            }
        }
        for (n, node) in self.nodes.iter().enumerate() {
            if node.services && node.leads[DQLITE] && !node.is_mounted() {
                return Some(Broken::RunsOnNothing(n));
            }
            // A last node may boot and go on while its stale peer, which cannot be promoted, has the witness's vote.
            let may_be_voter =
                node.is_primary() || !self.witness.is_some_and(|it| it.has_last_node);
            if node.on && may_be_voter && self.nodes[other(n)].services && self.would_move_pods(n) {
                return Some(Broken::MovesRunningPods(n));
            }
            // An agent without waiting inputs knows the state of the link.
            let idle =
                node.is_alive() && node.execution == Execution::Idle && node.pending_inputs == 0;
            let peer_alive = node.is_alive() && node.answered || idle && self.linked;
            if peer_alive && node.ports == PeerPorts::Refused {
                return Some(Broken::RefusesLivePeer(n));
            }
        }
        self.split.then_some(Broken::SplitBrain)
    }
}
