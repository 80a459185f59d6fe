//! The fence-peer handler in the model. The real [`decide()`] decides. Anything may happen between an observation and
//! the operation that follows, as if the handler were paused.

use two_node_ha_config::FencingMode;
use two_node_ha_drbd::DiskState;
use two_node_ha_fence::answer::{Code, FenceCode};
use two_node_ha_fence::decide::{Next as Decided, decide};
use two_node_ha_fence::situation::{Cluster, Done, FencerRecord, Removal, Situation};
use two_node_ha_fence::{ConstraintState, Disks, KnownNodes, Subject, View};
use two_node_ha_pacemaker::fence::Returning;
use two_node_ha_pacemaker::{FencingConstraint, PeerMembership};

use super::agents::{Driver, Mutant};
use super::model::*;
use super::step::{Broken, Did, Next};

/// The fence-peer handler on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Handler {
    Quiet,
    Works(Call),
}

/// A call of fence-peer, and what the handler knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Call {
    /// The call came from `drbdadm primary`, and not from a primary that lost its peer.
    pub promotes: bool,
    /// DRBD has been connected since the call, and ignores the answer.
    pub stale: bool,
    /// The next operation; `None` if an observation is next.
    operation: Option<Operation>,
    seen: Option<Seen>,
    /// Whether the constraint existed at the first observation.
    found: Option<bool>,
    placed: bool,
    /// The marks that this call has given to constraints, by placing and by renewing them.
    placed_mark: Option<u8>,
    renewed_mark: Option<u8>,
    alive: Option<bool>,
    fenced: bool,
    has_vote: Option<bool>,
    removal: Removal,
    trouble: bool,
    /// The handler's time is up.
    last: bool,
}

/// The state of the cluster at the last observation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Seen {
    peer_status: PeerStatus,
    quorate: bool,
    constraint: Option<Constraint>,
}

/// An operation of fence-peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Operation {
    Place,
    Renew,
    Remove,
    TakeBack,
    AskPeer,
    AskFencer,
    AskCorosync,
    Claim,
    ClaimNothing,
    Wait,
}

/// Everything that a decision depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Case {
    n: N,
    fencing: bool,
    witness: bool,
    unconfirmed: bool,
    peer_doubts: bool,
    primary: bool,
    local: Local,
    peer: Remote,
    call: Call,
}

/// DRBD's state of this node's copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Local {
    UpToDate,
    Consistent,
    Inconsistent,
    Diskless,
}

/// DRBD's state of the peer's copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Remote {
    UpToDate,
    Inconsistent,
    Unknown,
}

impl Handler {
    /// The handler, just called by DRBD.
    pub fn called(promotes: bool) -> Self {
        Self::Works(Call {
            promotes,
            stale: false,
            operation: None,
            seen: None,
            found: None,
            placed: false,
            placed_mark: None,
            renewed_mark: None,
            alive: None,
            fenced: false,
            has_vote: None,
            removal: Removal::NotTried,
            trouble: false,
            last: false,
        })
    }

    /// Marks the call as stale: DRBD is connected again, and does not wait for the answer.
    pub fn overtaken(self) -> Self {
        match self {
            Self::Quiet => Self::Quiet,
            Self::Works(call) => Self::Works(Call {
                stale: true,
                ..call
            }),
        }
    }

    /// Renames the marks of this call as the existing constraints' marks are renamed. A mark without a constraint can
    /// match nothing any more; it only matters whether two of this call's own marks are equal.
    pub fn rename(&mut self, name: impl Fn(u8) -> Option<u8>) {
        let Self::Works(call) = self else { return };
        let (placed, renewed) = (call.placed_mark, call.renewed_mark);
        let own = |mark: u8| {
            name(mark).unwrap_or(match mark {
                mark if Some(mark) == placed => GONE - 2,
                mark if Some(mark) == renewed => GONE - 1,
                _ => GONE,
            })
        };
        call.placed_mark = placed.map(own);
        call.renewed_mark = renewed.map(own);
        if let Some(constraint) = call.seen.as_mut().and_then(|seen| seen.constraint.as_mut()) {
            constraint.mark = own(constraint.mark);
        }
    }
}

fn marked(constraint: Constraint) -> FencingConstraint {
    FencingConstraint::new("r0", "ms", NAMES[constraint.allows])
        .marked_with(&constraint.mark.to_string())
}

impl Case {
    fn of(world: &World, n: N, call: Call) -> Self {
        let node = &world.nodes[n];
        Self {
            n,
            fencing: world.fencing,
            witness: world.witness.is_some(),
            unconfirmed: world.watched(n).unconfirmed,
            peer_doubts: world.witness.is_some_and(|it| it.has_last_node),
            primary: node.is_primary(),
            local: match (node.partial, node.certain) {
                _ if node.diskless => Local::Diskless,
                (true, _) => Local::Inconsistent,
                (false, true) => Local::UpToDate,
                (false, false) => Local::Consistent,
            },
            peer: match (world.linked, world.syncing) {
                (false, _) => Remote::Unknown,
                (true, _) if world.nodes[other(n)].diskless => Remote::Unknown,
                (true, Some(target)) if target != n => Remote::Inconsistent,
                (true, _) if world.watched(n).peer_outdated => Remote::Inconsistent,
                (true, _) => Remote::UpToDate,
            },
            call,
        }
    }

    /// The operation that the real decision leads to.
    fn decide(&self, mutant: Mutant) -> Operation {
        let Self { n, call, .. } = *self;
        let own = |mark: u8| marked(Constraint { allows: n, mark });
        let seen = call.seen.expect("it has looked");
        let is_online = seen.peer_status == PeerStatus::Online;
        let subject = Subject {
            volume: two_node_ha_config::VolumeKind::Datastore,
            resource: "r0".into(),
            me: NAMES[n].into(),
            peer: NAMES[other(n)].into(),
            mode: match self.fencing {
                true => FencingMode::Stonith,
                false => FencingMode::Constraint,
            },
            witness: self.witness && (is_online || mutant != Mutant::TrustsOldConstraint),
            consent: is_online && mutant == Mutant::TrustsOnlinePeer,
            unconfirmed: self.unconfirmed,
            peer_doubts: self.peer_doubts,
        };
        let view = View {
            peer: match seen.peer_status {
                PeerStatus::Online => PeerMembership::Online,
                PeerStatus::Lost => PeerMembership::UncleanOffline,
                PeerStatus::Down => PeerMembership::CleanOffline,
                PeerStatus::Back => PeerMembership::Pending,
            },
            returns: (seen.peer_status == PeerStatus::Back && mutant != Mutant::WaitsForJoin)
                .then_some(Returning::Fenced),
            has_left: false,
            quorum: seen.quorate,
            fencing_enabled: self.fencing,
            maintenance: false,
            knows: KnownNodes::Both,
            ours: Some(FencingConstraint::new("r0", "ms", NAMES[n])),
            role: "Promoted",
            constraint: match seen.constraint {
                None => ConstraintState::Absent,
                Some(constraint) if constraint.allows == n => {
                    ConstraintState::Mine(marked(constraint))
                }
                Some(constraint) => ConstraintState::AgainstMe(marked(constraint)),
            },
        };
        let marks = [call.placed_mark, call.renewed_mark];
        let done = Done {
            found: call.found.unwrap_or(false),
            placed: call.placed,
            tried: call.placed_mark.map(own).into_iter().collect(),
            removal: call.removal,
            marks: marks
                .into_iter()
                .flatten()
                .filter_map(|mark| own(mark).mark)
                .collect(),
            alive: call
                .alive
                .map(|yes| yes.then_some(()).ok_or_else(String::new)),
            fenced: call.fenced.then(|| FencerRecord::Confirmed("`off`".into())),
            has_vote: call
                .has_vote
                .map(|has| has || mutant == Mutant::TrustsCibQuorum),
            last_error: call.trouble.then(String::new),
            // A lost node may be fenced at any time in this model, whoever asks for it.
            lost_since: None,
            fencing_requested: false,
        };
        let disks = Ok(Disks {
            local: vec![match self.local {
                Local::UpToDate => DiskState::UpToDate,
                Local::Consistent => DiskState::Consistent,
                Local::Inconsistent => DiskState::Inconsistent,
                Local::Diskless => DiskState::Diskless,
            }],
            peer: vec![match self.peer {
                Remote::UpToDate => DiskState::UpToDate,
                Remote::Inconsistent => DiskState::Inconsistent,
                Remote::Unknown => DiskState::DUnknown,
            }],
            primary: self.primary,
            peer_primary: self.peer == Remote::Unknown,
        });
        let next = decide(&Situation {
            subject: &subject,
            disks: &disks,
            cluster: &Cluster::Seen(view),
            done: &done,
            elapsed: std::time::Duration::from_secs(6),
            last: call.last,
            // A change that failed once fails again, however often it is tried in the same world.
            over: true,
        });
        match next {
            Decided::Wait(_) | Decided::FencePeer => Operation::Wait,
            Decided::Place => Operation::Place,
            Decided::Renew => Operation::Renew,
            Decided::Remove => Operation::Remove,
            Decided::TakeBack => Operation::TakeBack,
            Decided::AskPeer => Operation::AskPeer,
            Decided::AskCorosync => Operation::AskCorosync,
            Decided::AskFencer => Operation::AskFencer,
            Decided::Answer(answer) => match answer.code {
                Code::Fence(FenceCode::Broken) => Operation::ClaimNothing,
                Code::Fence(_) | Code::Resync(_) | Code::Ignored => Operation::Claim,
            },
        }
    }
}

impl Driver<'_> {
    /// The next possible events of fence-peer on a node.
    pub fn handler(&mut self, world: &World, n: N, next: &mut Vec<Next>) {
        let Handler::Works(call) = world.nodes[n].handler else {
            return;
        };
        if !world.nodes[n].on {
            return;
        }
        match call.operation {
            None => self.handler_observes(world, n, call, next),
            Some(operation) => {
                let mut then = *world;
                act(&mut then, n, call, operation);
                let did = match operation {
                    Operation::Place
                    | Operation::Renew
                    | Operation::Remove
                    | Operation::TakeBack
                        if !world.cib_answers(n) =>
                    {
                        Did::HandlerUnanswered(n, operation)
                    }
                    // It asks again and again, and time passes meanwhile.
                    Operation::AskCorosync if !has_vote_alone(world, n) => {
                        Did::HandlerUnanswered(n, operation)
                    }
                    operation => Did::Handler(n, operation),
                };
                next.push(Next::of(did, then));
            }
        }
    }

    fn handler_observes(&mut self, world: &World, n: N, mut call: Call, next: &mut Vec<Next>) {
        let node = &world.nodes[n];
        let seen = *call.seen.get_or_insert(Seen {
            peer_status: node.peer_status,
            quorate: node.quorate,
            constraint: node.constraint,
        });
        let mine = seen.constraint.filter(|c| c.allows == n);
        call.found.get_or_insert(mine.is_some());
        call.placed |= mine.is_some_and(|c| Some(c.mark) == call.placed_mark);
        let mut decided = |call: Call| {
            let case = Case::of(world, n, call);
            let mutant = self.agents.mutant;
            let decided = self.decisions.entry(case);
            *decided.or_insert_with(|| case.decide(mutant))
        };
        let operation = decided(call);
        let mut push = |did, call: Call| {
            let mut then = *world;
            then.nodes[n].handler = Handler::Works(call);
            next.push(Next::of(did, then));
        };
        if operation != Operation::Wait {
            push(
                Did::HandlerObserves(n),
                Call {
                    operation: Some(operation),
                    ..call
                },
            );
            return;
        }
        // The handler observes again until something changes, or its time is up.
        let waits = Call {
            seen: None,
            alive: None,
            fenced: false,
            has_vote: None,
            ..call
        };
        push(Did::HandlerObserves(n), waits);
        push(
            Did::HandlerTimesOut(n),
            Call {
                last: true,
                ..waits
            },
        );
        // Only the time-out can end this wait, because the peer rejoins the cluster only after the promotion.
        if call.promotes && seen.peer_status == PeerStatus::Back {
            if let Some(next) = next.last_mut() {
                next.broken = Some(Broken::WaitsForItself(n));
            }
        }
    }
}

fn has_vote_alone(world: &World, n: N) -> bool {
    !world.together() && world.witness.is_some_and(|it| it.vote == Some(n))
}

/// Carries out the decided operation in the world as it is by then.
fn act(then: &mut World, n: N, mut call: Call, operation: Operation) {
    let current = then.nodes[n].constraint;
    let answers = then.cib_answers(n);
    call.operation = None;
    match operation {
        Operation::Wait => {}
        Operation::Place => {
            let mark = then.mark();
            call.trouble = !answers;
            call.seen = call.seen.filter(|_| false);
            if !answers || current.is_none() {
                call.placed_mark = Some(mark);
            }
            if answers && current.is_none() {
                let ours = Constraint { allows: n, mark };
                then.constrain(n, Some(ours));
                call.placed = true;
                if then.nodes[n].peer_status == PeerStatus::Online {
                    call.seen = Some(Seen {
                        peer_status: PeerStatus::Online,
                        quorate: then.nodes[n].quorate,
                        constraint: Some(ours),
                    });
                }
            }
        }
        Operation::Renew => {
            let read = call.seen.and_then(|seen| seen.constraint);
            call.alive = None;
            call.fenced = false;
            let mark = then.mark();
            call.renewed_mark = Some(mark);
            if answers && read == current {
                let ours = Constraint { allows: n, mark };
                then.constrain(n, Some(ours));
                call.trouble = false;
                call.seen = call.seen.map(|seen| Seen {
                    constraint: Some(ours),
                    ..seen
                });
            } else {
                call.trouble = true;
                call.seen = None;
            }
        }
        Operation::Remove | Operation::TakeBack => {
            let seen = call.seen.and_then(|seen| seen.constraint);
            let mark = match operation {
                Operation::Remove => seen.map(|c| c.mark).or(call.placed_mark),
                _ => call.placed_mark,
            };
            call.trouble = !answers;
            call.removal = if answers {
                Removal::Settled
            } else {
                Removal::Failed
            };
            if answers && current.is_some_and(|c| Some(c.mark) == mark) {
                then.constrain(n, None);
            }
        }
        Operation::AskPeer => call.alive = Some(then.reaches()),
        Operation::AskCorosync => call.has_vote = Some(has_vote_alone(then, n)),
        Operation::AskFencer => {
            call.fenced = true;
            call.seen = call
                .seen
                .filter(|seen| seen.peer_status == PeerStatus::Down);
        }
        Operation::Claim | Operation::ClaimNothing => {
            let node = &mut then.nodes[n];
            node.handler = Handler::Quiet;
            match (call.stale, call.promotes, operation == Operation::Claim) {
                // DRBD ignores the answer, and Pacemaker tries the promotion again.
                (true, ..) => {}
                (false, false, true) => node.suspended = node.diskless,
                (false, true, true) => {
                    if node.stage == Stage::Secondary {
                        node.stage = Stage::Primary;
                        node.certain = true;
                    }
                }
                (false, false, false) => {}
                (false, true, false) => node.failed = true,
            }
            return;
        }
    }
    then.nodes[n].handler = Handler::Works(call);
}
