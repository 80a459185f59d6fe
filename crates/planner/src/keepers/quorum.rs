//! The votes of a pair with a witness: together the nodes need the witness, and the last node needs nobody.
//!
//! Each node and the witness have one vote, and two are a quorum. A node that is alone with the only current data takes
//! a second vote. Its quorum device goes on running, so the witness votes for no other node while it reaches this one.
//!
//! The last node may lose the witness without being reset. So a node that starts alone asks the witness only if it has
//! the only current data: with the vote, any other would fence the good node.

use std::time::Duration;

use super::{Next, take};

/// The unit of the quorum device.
pub const DEVICE: &str = "corosync-qdevice.service";
/// The votes of two nodes and the witness.
pub const EXPECTED: u32 = 3;
/// The votes that are a quorum of those.
pub const QUORUM: u32 = 2;

/// How long pacemaker-controld gets to reset a node that has lost its quorum. One that works does so at once.
pub const RESET_AFTER: Duration = Duration::from_secs(2);

const SOON: Duration = Duration::from_secs(1);
/// No event tells of a peer that joins Corosync, or leaves it while its DRBD is down.
const LATER: Duration = Duration::from_secs(3);

/// The votes that Corosync counts on this node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Votes {
    pub quorate: bool,
    pub expected: u32,
    /// It changes whenever the members form anew.
    pub ring: String,
    pub members: Vec<Member>,
    /// Whether this node has no quorum although it reaches the witness, which then votes for the other node.
    pub is_outvoted: bool,
}

/// A node in Corosync's membership.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Member {
    pub id: u32,
    pub is_local: bool,
    pub votes: u32,
    /// Whether the witness votes for it.
    pub has_witness: bool,
    /// Whether its quorum device runs.
    pub has_device: bool,
}

impl Votes {
    #[must_use]
    pub fn own(&self) -> Member {
        let own = self.members.iter().find(|member| member.is_local);
        own.copied().unwrap_or_default()
    }

    #[must_use]
    pub fn peer(&self) -> Option<Member> {
        self.members.iter().find(|member| !member.is_local).copied()
    }

    /// Whether both nodes are members, with one vote each. The quorum device starts with no other votes.
    #[must_use]
    pub fn are_even(&self) -> bool {
        self.own().votes == 1 && self.peer().is_some_and(|peer| peer.votes == 1)
    }

    /// Whether both nodes are members, and their keepers have yet to let the witness vote.
    #[must_use]
    pub fn are_settling(&self) -> bool {
        self.peer()
            .is_some_and(|peer| !(self.are_even() && peer.has_device && self.own().has_device))
    }

    /// Whether this node is alone, and has a quorum without the witness.
    #[must_use]
    pub fn is_last_node(&self) -> bool {
        self.quorate && self.peer().is_none() && self.own().votes >= QUORUM
    }

    /// Whether this node keeps its quorum when Corosync reads its file again, which leaves it one vote.
    #[must_use]
    pub fn survives_reload(&self) -> bool {
        match self.peer() {
            Some(_) => self.are_even(),
            None => !self.quorate || self.own().has_witness && self.expected <= EXPECTED,
        }
    }
}

/// The state of the quorum device's unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Device {
    Stopped,
    Starting,
    Runs,
}

/// A node whose Corosync runs with a witness.
#[derive(Debug, Clone)]
pub struct View {
    pub votes: Votes,
    pub device: Device,
    /// Whether Corosync has been told that the witness's vote counts nothing.
    pub is_witness_waived: bool,
    /// Whether DRBD's metadata says that this copy is current, and the peer's older.
    pub has_only_copy: bool,
    /// Whether DRBD has no peer. It may notice a loss before Corosync does, and nothing wakes the keeper a second time.
    pub is_drbd_apart: bool,
    /// Whether Pacemaker has lost the peer, and has yet to fence it.
    pub is_fencing: bool,
    /// Whether this node lost its quorum [`RESET_AFTER`] ago, and Pacemaker, which resets a node for that, has not noticed.
    pub is_reset_overdue: bool,
    /// Whether `two-node-ha alone` is asking the witness.
    pub has_consent: bool,
    /// Whether this node has been without a quorum, or the votes uneven, for so long that the witness or the peer's agent
    /// would have answered.
    pub has_waited: bool,
    pub peer_agent: PeerAgent,
    /// Whether `maintenance on` could not pause the peer, because that was away.
    pub is_pause_deferred: bool,
    pub resume: Resume,
}

/// Whether the peer has missed `maintenance off`, and may still be paused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resume {
    Needless,
    Due,
    /// It has just been ordered in vain.
    Tried,
}

/// What is known of the peer's agent. One without `[witness]` does not help to give a vote back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerAgent {
    Helps,
    /// It has just been asked in vain.
    Unsure,
    NotAsked,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    TakeSecondVote,
    /// One node does that for both: the one with the lower id.
    EvenVotes,
    /// Gives this node so many votes.
    OutweighPeer(u32),
    CountWitness,
    StartDevice,
    StopDevice,
    AskPeer,
    PausePeer,
    ResumePeer,
    ForgetResume,
    Reset,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::TakeSecondVote => "give this node a second vote",
            Self::EvenVotes => "leave each node one vote",
            Self::OutweighPeer(_) => "give this node two more votes than its peer has",
            Self::CountWitness => "have the witness's vote count again",
            Self::StartDevice => "start corosync-qdevice",
            Self::StopDevice => "stop corosync-qdevice",
            Self::AskPeer => "ask the peer's agent for its votes",
            Self::PausePeer => "stop the peer's Corosync and Pacemaker, if the maintenance goes on",
            Self::ResumePeer => "start the peer's Corosync and Pacemaker, if they are paused",
            Self::ForgetResume => "forget that the peer has missed `maintenance off`",
            Self::Reset => "reset this node",
        }
        .into()
    }
}

/// Whether the quorum device may start.
#[must_use]
pub fn may_ask_witness(votes: &Votes, has_only_copy: bool, has_consent: bool) -> bool {
    match votes.peer() {
        Some(_) => votes.are_even(),
        None => votes.own().votes == 1 && (has_only_copy || has_consent),
    }
}

/// `None` is a node without Corosync, or whose Corosync has no witness yet.
#[must_use]
pub fn decide(view: &Option<View>) -> Next<Step> {
    match view {
        None => Next::Rest("no Corosync with a witness runs here"),
        Some(view) if view.votes.peer().is_some() => decide_together(view),
        Some(view) => match decide_alone(view) {
            // An order to a peer that is away takes long, so the votes go first.
            Next::Wait(_, LATER) if view.resume == Resume::Due => {
                take(Step::ResumePeer, "it was away at `maintenance off`")
            }
            next => next,
        },
    }
}

fn decide_together(view: &View) -> Next<Step> {
    let (own, peer) = (view.votes.own(), view.votes.peer().unwrap_or_default());
    if own.votes == 0 || peer.votes == 0 {
        Next::Wait(
            "a node has handed its vote over, and is leaving".into(),
            SOON,
        )
    } else if view.has_waited && own.votes == peer.votes + 1 && 2 * own.votes <= view.votes.expected
    {
        // With fewer expected votes, this node's are a quorum already, and the peer is about to finish evening them.
        take(
            Step::OutweighPeer(peer.votes + QUORUM),
            "the witness cannot vote while the votes are uneven",
        )
    } else if !view.votes.are_even() && own.id < peer.id {
        take(Step::EvenVotes, "both nodes are members again")
    } else if !view.votes.are_even() {
        Next::Wait(
            "the peer's agent has yet to leave each node one vote".into(),
            SOON,
        )
    } else if view.is_witness_waived {
        take(Step::CountWitness, "both nodes have one vote again")
    } else if view.device == Device::Stopped {
        take(
            Step::StartDevice,
            "without it, neither node outlives the other",
        )
    } else if view.resume != Resume::Needless {
        take(Step::ForgetResume, "it has joined")
    } else if view.peer_agent == PeerAgent::NotAsked {
        take(
            Step::AskPeer,
            "a second vote is given back only with its help",
        )
    } else if view.is_pause_deferred && view.peer_agent == PeerAgent::Helps {
        take(Step::PausePeer, "it was away at `maintenance on`")
    } else if view.has_only_copy
        || view.is_drbd_apart
        || view.device == Device::Starting
        || view.peer_agent == PeerAgent::Unsure
    {
        Next::Wait("both nodes are members, and need the witness".into(), LATER)
    } else {
        Next::Rest("both nodes are members, and need the witness")
    }
}

fn decide_alone(view: &View) -> Next<Step> {
    let View { votes, device, .. } = view;
    let wait = |why: &str, pause| Next::Wait(why.into(), pause);
    if view.is_reset_overdue && !votes.quorate {
        take(
            Step::Reset,
            "it has lost its quorum, pacemaker-controld hangs, and the peer is about to replace its pods",
        )
    } else if votes.is_last_node() {
        wait(
            "this is the last node: it needs no witness until its peer is back",
            LATER,
        )
    } else if view.has_consent {
        wait("a command is asking the witness", SOON)
    } else if !view.has_only_copy && votes.quorate {
        wait(
            "this node needs the witness until DRBD has recorded that it is alone",
            SOON,
        )
    } else if !view.has_only_copy && *device == Device::Runs {
        take(
            Step::StopDevice,
            "with the witness's vote, this node could fence one that has newer data",
        )
    } else if !view.has_only_copy {
        wait(
            "this node waits for its peer, which may have newer data",
            LATER,
        )
    } else if votes.is_outvoted {
        wait("the witness votes for the other node", SOON)
    } else if view.is_fencing && votes.quorate {
        // A peer that was only stalled could get the vote, and outlive the wait for its watchdog.
        wait("this node needs the witness until its peer is fenced", SOON)
    } else if (votes.quorate || view.has_waited) && view.peer_agent == PeerAgent::Helps {
        take(Step::TakeSecondVote, "it has the only current data")
    } else if *device == Device::Stopped {
        take(Step::StartDevice, "this node has the only current data")
    } else if view.peer_agent != PeerAgent::Helps {
        wait(
            "this node needs the witness: its peer's agent may run without [witness]",
            LATER,
        )
    } else {
        wait(
            "this node has the only current data, and asks the witness first",
            SOON,
        )
    }
}

/// The changes by which a node that leaves gives its peer a quorum of its own, as pairs of node and votes.
///
/// Corosync expects at least the sum of all votes, and the quorum device ends when that rises. So the vote is moved while
/// the witness bridges the gap. Without the witness the peer gets three of five.
#[must_use]
pub fn plan_handover(votes: &Votes) -> Vec<(u32, u32)> {
    let own = votes.own();
    match votes.peer() {
        Some(peer) if votes.are_even() && own.has_witness && peer.has_witness => {
            vec![(own.id, 0), (peer.id, QUORUM)]
        }
        Some(peer) if own.votes > 0 && peer.votes > 0 => {
            vec![(peer.id, own.votes + QUORUM), (own.id, 0)]
        }
        Some(_) | None => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
