//! All interleavings of the agent's sweep, unfence-peer and the handlers, each of which may be paused at any step,
//! while the link drops and comes back. The lock delays nobody, as if each process had waited for it in vain.
//!
//! A handler's steps are those of [`decide`]. A process that deletes follows the program in [`Deleter`], which is that
//! of `two_node_ha_pacemaker::fence`. Each rule is needed: without it the model finds a claim that loses its
//! constraint.

use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use two_node_ha_config::FencingMode::{self, Constraint, Stonith};
use two_node_ha_drbd::DiskState;
use two_node_ha_pacemaker::fence::Returning;
use two_node_ha_pacemaker::{FencingConstraint, PeerMembership};

use two_node_ha_fence::answer::{Code, FenceCode};
use two_node_ha_fence::decide::{Next, decide};
use two_node_ha_fence::situation::{Cluster, Done, FencerRecord, Removal, Situation};
use two_node_ha_fence::{ConstraintState, Disks, KnownNodes, Subject, View};

/// How often the link drops, and how often each of the two deleting processes begins.
const DROPS: u8 = 2;
const ROUNDS: u8 = 1;

/// A mark of the constraint; each is used once.
type Mark = u8;

/// The limits of the exploration, and the rules that are in force.
#[derive(Debug, Clone, Copy)]
struct Rules {
    mode: FencingMode,
    peer: PeerMembership,
    /// A deleting process reads the constraint before it checks the copies.
    reads_first: bool,
    /// A deletion names the mark, and not the constraint alone.
    by_mark: bool,
    /// A handler renews the constraint that it relies on.
    renews: bool,
    /// A handler that gives up deletes the constraint that it has placed, but not one that it has renewed.
    own_only: bool,
    /// After how many decisions a handler is killed, and from which one on it makes its last attempt.
    turns: u8,
    last: u8,
}

const RIGHT: Rules = Rules {
    mode: Stonith,
    peer: PeerMembership::Online,
    reads_first: true,
    by_mark: true,
    renews: true,
    own_only: true,
    turns: 6,
    last: 3,
};

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct World {
    up: bool,
    drops: u8,
    /// DRBD has accepted a claim since the link was last lost.
    claimed: bool,
    constraint: Option<Mark>,
    next: Mark,
    handlers: Vec<Handler>,
    deleters: [Deleter; 2],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Deleter {
    Idle {
        rounds: u8,
    },
    /// After the first or the second step: the constraint that was read, and that the copies are the same.
    Half {
        rounds: u8,
        read: Option<Mark>,
    },
    Ready {
        rounds: u8,
        read: Option<Mark>,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Handler {
    /// The loss of the link that the handler was called for.
    called: u8,
    doing: Doing,
    seen: Seen,
}

/// The knowledge of a handler.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Default)]
struct Seen {
    turns: u8,
    began: bool,
    looked: Option<Option<Mark>>,
    found: bool,
    placed: bool,
    removed: bool,
    tried: Vec<Mark>,
    /// The handler has tried to place a constraint whose mark no longer exists anywhere.
    tried_others: bool,
    marks: Vec<Mark>,
    alive: Option<bool>,
    fenced: bool,
    trouble: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Doing {
    Look,
    Decide,
    Act(Deed),
    Gone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Deed {
    Wait,
    Place,
    Renew,
    Remove,
    TakeBack,
    AskPeer,
    AskFencer,
    Claim,
    ClaimNothing,
}

fn constraint(mark: Mark) -> FencingConstraint {
    FencingConstraint::new("r0", "ms", "alpha").marked_with(&mark.to_string())
}

fn name(mark: Mark) -> String {
    constraint(mark).mark.unwrap()
}

/// The decision of [`decide`], from what a handler knows and from the current link.
fn decided(rules: Rules, seen: &Seen, up: bool) -> Deed {
    let disk = |up| match up {
        true => DiskState::UpToDate,
        false => DiskState::DUnknown,
    };
    let disks = Ok(Disks {
        local: vec![DiskState::UpToDate],
        peer: vec![disk(up)],
        primary: true,
        peer_primary: false,
    });
    let next = decide(&Situation {
        subject: &Subject {
            volume: two_node_ha_config::VolumeKind::Datastore,
            resource: "r0".into(),
            me: "alpha".into(),
            peer: "beta".into(),
            mode: rules.mode,
            witness: false,
            consent: false,
            unconfirmed: false,
            peer_doubts: false,
        },
        disks: &disks,
        cluster: &Cluster::Seen(View {
            peer: rules.peer,
            returns: (rules.peer == PeerMembership::Pending).then_some(Returning::Fenced),
            has_left: false,
            quorum: true,
            fencing_enabled: true,
            maintenance: false,
            knows: KnownNodes::Both,
            ours: Some(FencingConstraint::new("r0", "ms", "alpha")),
            role: "Promoted",
            constraint: match seen.looked.flatten() {
                Some(mark) => ConstraintState::Mine(constraint(mark)),
                None => ConstraintState::Absent,
            },
        }),
        done: &Done {
            found: seen.found,
            placed: seen.placed,
            tried: {
                let others = seen.tried_others.then_some(Mark::MAX);
                let tried = seen.tried.iter().copied().chain(others);
                tried.map(constraint).collect()
            },
            // A deletion is not tried again, whatever its result: it names each mark only once.
            removal: match seen.removed {
                true => Removal::Settled,
                false => Removal::NotTried,
            },
            marks: seen.marks.iter().copied().map(name).collect(),
            alive: seen
                .alive
                .map(|alive| alive.then_some(()).ok_or_else(String::new)),
            fenced: seen.fenced.then(|| FencerRecord::Confirmed("`off`".into())),
            last_error: seen.trouble.then(String::new),
            ..Done::default()
        },
        elapsed: Duration::from_secs(6),
        last: seen.turns >= rules.last,
        over: false,
    });
    match next {
        Next::Wait(_) | Next::FencePeer => Deed::Wait,
        Next::Place => Deed::Place,
        Next::Renew => Deed::Renew,
        Next::Remove => Deed::Remove,
        Next::TakeBack => Deed::TakeBack,
        Next::AskPeer => Deed::AskPeer,
        Next::AskCorosync => panic!("there is no witness"),
        Next::AskFencer => Deed::AskFencer,
        Next::Answer(answer) => match answer.code {
            Code::Fence(FenceCode::Broken) => Deed::ClaimNothing,
            _ => Deed::Claim,
        },
    }
}

impl World {
    fn new(constraint: Option<Mark>) -> Self {
        Self {
            up: true,
            drops: 0,
            claimed: false,
            constraint,
            next: 1,
            handlers: Vec::new(),
            deleters: [Deleter::Idle { rounds: ROUNDS }; 2],
        }
    }

    /// DRBD relies on a claim whose constraint is gone: the peer may be promoted.
    fn broken(&self) -> bool {
        self.claimed && self.constraint.is_none()
    }

    /// Every world that is one step away.
    fn steps(&self, rules: Rules, decisions: &mut HashMap<(Seen, bool), Deed>) -> Vec<Self> {
        let mut worlds = Vec::new();
        if self.up && self.drops < DROPS {
            let mut world = self.clone();
            world.up = false;
            world.drops += 1;
            world.handlers.push(Handler {
                called: world.drops,
                doing: Doing::Look,
                seen: Seen::default(),
            });
            worlds.push(world);
        }
        if !self.up {
            let mut world = self.clone();
            world.up = true;
            world.claimed = false;
            worlds.push(world);
        }
        for index in 0..self.deleters.len() {
            worlds.extend(self.delete(rules, index));
        }
        for index in 0..self.handlers.len() {
            self.handle(rules, index, decisions, &mut worlds);
        }
        worlds
    }

    fn delete(&self, rules: Rules, index: usize) -> Option<Self> {
        let mut world = self.clone();
        world.deleters[index] = match self.deleters[index] {
            Deleter::Idle { rounds: 0 } => return None,
            Deleter::Idle { rounds } => match (rules.reads_first, self.up) {
                (true, _) => Deleter::Half {
                    rounds: rounds - 1,
                    read: self.constraint,
                },
                // There is nothing to do, and observing again changes nothing.
                (false, false) => return None,
                (false, true) => Deleter::Half {
                    rounds: rounds - 1,
                    read: None,
                },
            },
            // The constraint was read first, and there is none.
            Deleter::Half { rounds, read: None } if rules.reads_first => Deleter::Idle { rounds },
            Deleter::Half { rounds, read } => match (rules.reads_first, self.up) {
                (true, false) => Deleter::Idle { rounds },
                (true, true) => Deleter::Ready { rounds, read },
                (false, _) => Deleter::Ready {
                    rounds,
                    read: self.constraint,
                },
            },
            Deleter::Ready { rounds, read } => {
                if read.is_some() && (!rules.by_mark || read == self.constraint) {
                    world.constraint = None;
                }
                Deleter::Idle { rounds }
            }
        };
        Some(world)
    }

    fn handle(
        &self,
        rules: Rules,
        index: usize,
        decisions: &mut HashMap<(Seen, bool), Deed>,
        worlds: &mut Vec<Self>,
    ) {
        let mut world = self.clone();
        let handler = &mut world.handlers[index];
        let seen = &mut handler.seen;
        match handler.doing {
            Doing::Gone => return,
            Doing::Look => {
                seen.looked = Some(self.constraint);
                seen.found |= !seen.began && self.constraint.is_some();
                seen.began = true;
                seen.placed |= self
                    .constraint
                    .is_some_and(|mark| seen.tried.contains(&mark));
                handler.doing = Doing::Decide;
            }
            Doing::Decide => {
                let key = (seen.clone(), self.up);
                let deed = decisions.entry(key);
                let deed = *deed.or_insert_with_key(|(seen, up)| decided(rules, seen, *up));
                seen.turns += 1;
                handler.doing = match seen.turns > rules.turns {
                    true => Doing::Gone,
                    false => Doing::Act(deed),
                };
            }
            Doing::Act(deed) => {
                handler.doing = Doing::Decide;
                match deed {
                    Deed::Wait => {
                        seen.looked = None;
                        seen.alive = None;
                        seen.fenced = false;
                    }
                    Deed::Place => {
                        let mark = world.next;
                        world.next += 1;
                        seen.marks.push(mark);
                        seen.tried.push(mark);
                        seen.trouble = false;
                        if world.constraint.is_none() {
                            world.constraint = Some(mark);
                            seen.placed = true;
                            seen.looked = Some(Some(mark));
                        }
                        if !seen.placed || rules.peer != PeerMembership::Online {
                            seen.looked = None;
                        }
                    }
                    Deed::Renew if rules.renews => {
                        let mark = world.next;
                        world.next += 1;
                        seen.marks.push(mark);
                        seen.alive = None;
                        seen.fenced = false;
                        seen.trouble = seen.looked != Some(world.constraint);
                        if seen.trouble {
                            seen.looked = None;
                        } else {
                            world.constraint = Some(mark);
                            seen.looked = Some(Some(mark));
                        }
                    }
                    // The rule without marks: an existing constraint is relied on as it is.
                    Deed::Renew => seen.marks.extend(seen.looked.flatten()),
                    Deed::Remove | Deed::TakeBack => {
                        seen.removed = true;
                        let standing = seen.looked.flatten();
                        let deletes = |mark: Mark| match deed {
                            Deed::TakeBack if rules.own_only => seen.tried.contains(&mark),
                            _ => standing.or(seen.tried.last().copied()) == Some(mark),
                        };
                        if world.constraint.is_some_and(deletes) {
                            world.constraint = None;
                        }
                        seen.trouble = world.constraint.is_some();
                    }
                    Deed::AskPeer => {
                        let mut silent = self.clone();
                        silent.handlers[index].seen.alive = Some(false);
                        silent.handlers[index].doing = Doing::Decide;
                        worlds.push(silent);
                        seen.alive = Some(true);
                    }
                    Deed::AskFencer => {
                        seen.fenced = true;
                        if rules.peer != PeerMembership::CleanOffline {
                            seen.looked = None;
                        }
                    }
                    Deed::Claim => {
                        // DRBD drops the answer if the link has been up since the call.
                        world.claimed |= !self.up && handler.called == self.drops;
                        handler.doing = Doing::Gone;
                    }
                    Deed::ClaimNothing => handler.doing = Doing::Gone,
                }
                let handler = &mut world.handlers[index];
                if handler.doing == Doing::Decide && handler.seen.looked.is_none() {
                    handler.doing = Doing::Look;
                }
                if handler.doing == Doing::Gone {
                    handler.seen = Seen::default();
                }
            }
        }
        worlds.push(world);
    }

    /// The same world with its marks numbered from 0 in the order in which they appear, without marks that can no
    /// longer matter (none is used twice), and with the deleting processes sorted: worlds that differ in nothing else
    /// are explored once.
    fn canonical(mut self, rules: Rules) -> Self {
        for deleter in &mut self.deleters {
            match *deleter {
                Deleter::Half { rounds, read } | Deleter::Ready { rounds, read }
                    if rules.reads_first && rules.by_mark && read != self.constraint =>
                {
                    *deleter = Deleter::Idle { rounds };
                }
                Deleter::Idle { .. } | Deleter::Half { .. } | Deleter::Ready { .. } => {}
            }
        }
        self.deleters.sort();
        let looked = self.handlers.iter().filter_map(|h| h.seen.looked.flatten());
        let alive: Vec<Mark> = looked.chain(self.constraint).collect();
        for Handler { seen, .. } in &mut self.handlers {
            let tried = seen.tried.len();
            seen.tried.retain(|mark| alive.contains(mark));
            seen.tried_others |= seen.tried.len() < tried;
            seen.marks.retain(|mark| alive.contains(mark));
        }
        let mut known = Vec::new();
        let mut name = |mark: &mut Mark| {
            let known_as = known.iter().position(|known| known == mark);
            let index = known_as.unwrap_or_else(|| {
                known.push(*mark);
                known.len() - 1
            });
            *mark = Mark::try_from(index).unwrap();
        };
        self.constraint.as_mut().map(&mut name);
        for deleter in &mut self.deleters {
            match deleter {
                Deleter::Idle { .. } => {}
                Deleter::Half { read, .. } | Deleter::Ready { read, .. } => {
                    read.as_mut().map(&mut name);
                }
            }
        }
        for Handler { seen, .. } in &mut self.handlers {
            if let Some(Some(mark)) = &mut seen.looked {
                name(mark);
            }
            seen.tried.iter_mut().for_each(&mut name);
            seen.marks.iter_mut().for_each(&mut name);
        }
        self.next = Mark::try_from(known.len()).unwrap();
        self
    }
}

/// Explores everything. Returns the number of worlds, the number of claims in them, and the steps that lead to a
/// forbidden world, if there is one.
fn explore(rules: Rules) -> (usize, usize, Vec<Rc<World>>) {
    let mut decisions = HashMap::new();
    let mut open: Vec<Rc<World>> = [Some(0), None].map(|c| Rc::new(World::new(c))).into();
    let mut before: HashMap<Rc<World>, Option<Rc<World>>> =
        open.iter().map(|world| (Rc::clone(world), None)).collect();
    let mut claims = 0;
    while let Some(world) = open.pop() {
        if world.broken() {
            let mut way = vec![world];
            while let Some(Some(earlier)) = way.last().and_then(|last| before.get(last)) {
                way.push(Rc::clone(earlier));
            }
            way.reverse();
            return (before.len(), claims, way);
        }
        for next in world.steps(rules, &mut decisions) {
            let next = Rc::new(next.canonical(rules));
            if !before.contains_key(&next) {
                claims += usize::from(next.claimed && !world.claimed);
                before.insert(Rc::clone(&next), Some(Rc::clone(&world)));
                open.push(next);
            }
        }
    }
    (before.len(), claims, Vec::new())
}

#[test]
fn no_claim_loses_its_constraint_wherever_sweep_unfence_and_handlers_are_stopped() {
    // A handler that gives up after two attempts needs six turns, and only if I/O is suspended.
    for (mode, peer, turns, last) in [
        (Stonith, PeerMembership::Online, 6, 3),
        (Stonith, PeerMembership::CleanOffline, 5, 2),
        // The peer was fenced, and is back.
        (Stonith, PeerMembership::Pending, 5, 2),
        (Constraint, PeerMembership::Online, 5, 2),
        (Constraint, PeerMembership::UncleanOffline, 5, 2),
    ] {
        let rules = Rules {
            mode,
            peer,
            turns,
            last,
            ..RIGHT
        };
        let (worlds, claims, broken) = explore(rules);
        println!("{mode:?}, {peer:?}: {worlds} worlds, {claims} claims");
        assert!(claims > 0, "nothing was claimed: {rules:?}");
        let way: Vec<_> = broken.iter().map(|world| format!("{world:?}\n")).collect();
        assert!(broken.is_empty(), "{rules:?}\n{}", way.concat());
    }
}

#[test]
fn without_any_one_of_the_four_rules_a_claim_loses_its_constraint() {
    for rules in [
        Rules {
            reads_first: false,
            ..RIGHT
        },
        Rules {
            by_mark: false,
            ..RIGHT
        },
        Rules {
            renews: false,
            ..RIGHT
        },
        Rules {
            own_only: false,
            ..RIGHT
        },
    ] {
        let (_, _, broken) = explore(rules);
        assert!(!broken.is_empty(), "{rules:?}");
    }
}
