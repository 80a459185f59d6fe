//! The state of both nodes, as plain values.

use two_node_ha_planner::keepers::lead::{Holding, Lead};

use super::super::model::{N, other};

/// What keeps two nodes from going on alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Fencing {
    Devices,
    /// A node that boots alone gets a quorum, and either CIB may win when the nodes meet.
    Witness,
    /// DRBD calls fence-peer, and the writes go on meanwhile.
    Constraint,
    /// DRBD calls no fence-peer, and attaches a consistent disk as `UpToDate`.
    None,
}

impl Fencing {
    pub fn is_stonith(self) -> bool {
        matches!(self, Self::Devices | Self::Witness)
    }
}

/// A safeguard that is taken out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    None,
    /// All of them, as up to version 0.4.0: no record, no isolation, no ban.
    KeepsNoLead,
    NeverIsolates,
    /// Only the keeper isolates, and not local-io-error.
    IsolatesLate,
    /// The resource agent does nothing before this action.
    StartsUnguarded,
    PromotesUnguarded,
    NeverBans,
    FencePeerRecordsNothing,
    FailureRecordsNothing,
    /// A node whose record says "even" takes that for the peer's answer as well.
    NeverAsksPeer,
    NeverStartsWithoutDisk,
    /// The record "behind" needs no confirmation.
    TrustsBehind,
    /// The peer is told the record, even beside an outdated disk.
    ReportsRecord,
}

/// DRBD's state of a disk, in DRBD's order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    Diskless,
    /// local-io-error runs. The peer is told afterwards.
    Failed,
    Inconsistent,
    Outdated,
    Unknown,
    Consistent,
    UpToDate,
}

/// A backing device, with DRBD's metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Disk {
    pub works: bool,
    /// It has every acknowledged write that no person has given up. No program sees this.
    pub is_complete: bool,
    /// Inconsistent, Outdated or Consistent.
    pub state: State,
    pub is_empty: bool,
    pub calls_peer_outdated: bool,
    /// It has got a new current UUID since both copies were the same.
    pub has_own_generation: bool,
    pub is_crashed_primary: bool,
    /// A person has given its writes up.
    pub is_given_up: bool,
}

impl Disk {
    pub const EMPTY: Self = Self {
        works: true,
        is_complete: false,
        state: State::Inconsistent,
        is_empty: true,
        calls_peer_outdated: false,
        has_own_generation: false,
        is_crashed_primary: false,
        is_given_up: false,
    };
}

/// DRBD on a node where it is up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Drbd {
    pub own: State,
    pub peer: State,
    pub is_primary: bool,
    pub is_suspended: bool,
    /// fence-peer runs for a primary that has lost its peer.
    pub is_fencing: bool,
    /// fence-peer has let it go on alone since the last connection.
    pub has_claim: bool,
    /// unfence-peer or after-resync-target is about to run.
    pub has_resync_ended: bool,
    /// It was primary when its disk failed, and the agent has it demoted.
    pub must_demote: bool,
    /// It has shown its users a generation of the data that the peer does not have.
    pub has_exposed_more: bool,
    pub start: Start,
}

/// How DRBD came up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Start {
    Usual,
    /// The attach has failed, and Pacemaker is about to stop DRBD. A notification may connect it until then.
    Failed,
    /// By the keeper, which has not attached the disk since.
    WithoutDisk,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Link {
    Down,
    Connected,
    /// The bitmaps are exchanged, and before-resync-target runs on this node.
    BeforeResync(N),
    Resync(N),
}

/// The peer, as Pacemaker on a node sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Membership {
    /// This node has had no quorum since its boot.
    Unseen,
    Online,
    Lost,
    Down,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Cib {
    /// The node that fence-peer's constraint allows.
    pub allows: Option<N>,
    /// Whether each node has banned its peer.
    pub bans: [bool; 2],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Node {
    pub is_on: bool,
    pub disk: Disk,
    pub drbd: Option<Drbd>,
    pub record: Option<Lead>,
    pub is_isolated: bool,
    /// The peer's last answer to the keeper.
    pub answer: Option<Holding>,
    pub membership: Membership,
    pub cib: Cib,
    pub is_standby: bool,
    /// Pacemaker has stopped trying to start DRBD.
    pub has_given_up: bool,
    /// It may have written alone, or the peer's disk has failed, since both nodes recorded equal copies.
    pub has_led: bool,
    /// Only its disk has an acknowledged write, which no handler has preceded and the agent has not recorded yet.
    pub has_unrecorded_write: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct World {
    pub fencing: Fencing,
    pub nodes: [Node; 2],
    pub has_cable: bool,
    pub link: Link,
    /// The node whose CIB has changes that the other one lacks.
    pub newer: Option<N>,
    /// The only disk with an acknowledged write was overwritten or invalidated.
    pub has_overwritten: bool,
}

impl Node {
    pub fn is_primary(&self) -> bool {
        self.drbd.is_some_and(|drbd| drbd.is_primary)
    }

    /// DRBD's state of this node's disk, if it is up.
    pub fn own(&self) -> Option<State> {
        self.drbd.map(|drbd| drbd.own)
    }

    pub fn is_attached(&self) -> bool {
        self.own() > Some(State::Failed)
    }

    pub fn is_ahead(&self) -> bool {
        self.record.is_some_and(Lead::is_ahead)
    }
}

impl World {
    /// haone is the voter, and all is well.
    pub fn new(fencing: Fencing, mutant: Mutant) -> Self {
        let node = |is_primary| Node {
            is_on: true,
            disk: Disk {
                is_complete: true,
                state: State::Consistent,
                is_empty: false,
                ..Disk::EMPTY
            },
            drbd: Some(Drbd {
                own: State::UpToDate,
                peer: State::UpToDate,
                is_primary,
                ..Drbd::DISKLESS
            }),
            record: (mutant != Mutant::KeepsNoLead).then_some(Lead::Even),
            is_isolated: false,
            answer: None,
            membership: Membership::Online,
            cib: Cib::default(),
            is_standby: false,
            has_given_up: false,
            has_led: false,
            has_unrecorded_write: false,
        };
        Self {
            fencing,
            nodes: [node(true), node(false)],
            has_cable: true,
            link: Link::Connected,
            newer: None,
            has_overwritten: false,
        }
    }

    /// DRBD on a node where it is up.
    pub fn drbd(&mut self, n: N) -> &mut Drbd {
        self.nodes[n].drbd.as_mut().expect("DRBD is up")
    }

    pub fn is_connected(&self) -> bool {
        self.link != Link::Down
    }

    /// The node whose disk this node's clients read, if it serves them.
    pub fn find_served(&self, n: N) -> Option<N> {
        let drbd = self.nodes[n].drbd?;
        let is_current = |n: N| self.nodes[n].own() == Some(State::UpToDate);
        let served = match is_current(n) {
            _ if !drbd.is_primary || drbd.is_suspended => return None,
            true => n,
            false if self.is_connected() && drbd.peer == State::UpToDate => other(n),
            false => return None,
        };
        (is_current(served) && !self.nodes[served].disk.is_given_up).then_some(served)
    }
}

impl Drbd {
    pub const DISKLESS: Self = Self {
        own: State::Diskless,
        peer: State::Unknown,
        is_primary: false,
        is_suspended: false,
        is_fencing: false,
        has_claim: false,
        has_resync_ended: false,
        must_demote: false,
        has_exposed_more: false,
        start: Start::Usual,
    };
}
