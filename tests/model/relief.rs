//! Explores both nodes' trackers and decisions over time, with faults and repairs in every order.
//!
//! A move is one step here. `two_nodes` has what happens within it, with [`would_take_over`] as its trigger.

use std::collections::HashSet;
use std::time::Duration;

use two_node_ha_planner::fitness::{Fitness, Flaw, Part, Sample, Tracker};
use two_node_ha_planner::keepers::Next;
use two_node_ha_planner::keepers::fitness;
use two_node_ha_planner::keepers::relief::{Moves, Stakes, View, decide};
use two_node_ha_planner::world::relief::create_view;

const DELAY: Duration = Duration::from_secs(20);
const TICK: Duration = Duration::from_secs(10);
/// Enough for any wait to begin or to end, apart from a back-off.
const SETTLING: usize = 7;
/// Faults and repairs in one run.
const FLIPS: usize = 3;

/// Whether a fit node that believes this about its copies follows a voter's request.
pub fn would_take_over(is_current: bool) -> bool {
    matches!(
        decide(&Some(create_view(Fitness::Fit, is_current))),
        Next::Take(..)
    )
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Switch {
    Sick(usize),
    Drained(usize),
    /// Both nodes have the fault, from the same moment.
    Shared,
    /// Whichever node is the voter is sick.
    FollowsRole,
    /// Whichever node is the voter evicts its pods.
    Evicts,
    /// The switch hangs, and only the voter can tell.
    Silent,
    Stale,
    Held,
    MovesFail,
}

const SWITCHES: [Switch; 11] = [
    Switch::Sick(0),
    Switch::Sick(1),
    Switch::Drained(0),
    Switch::Drained(1),
    Switch::Shared,
    Switch::FollowsRole,
    Switch::Evicts,
    Switch::Silent,
    Switch::Stale,
    Switch::Held,
    Switch::MovesFail,
];

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct World {
    on: Vec<Switch>,
    voter: usize,
    trackers: [Tracker; 2],
    moves: [Option<Moves>; 2],
}

impl World {
    fn has(&self, switch: Switch) -> bool {
        self.on.contains(&switch)
    }

    fn is_sick(&self, node: usize) -> bool {
        self.has(Switch::Sick(node))
            || self.has(Switch::Shared)
            || self.has(Switch::FollowsRole) && node == self.voter
    }

    fn can_serve(&self, node: usize) -> bool {
        let evicts = self.has(Switch::Evicts) && node == self.voter;
        !(self.is_sick(node)
            || self.has(Switch::Drained(node))
            || self.has(Switch::Silent)
            || evicts)
    }

    fn flip(&self, switch: Switch) -> Self {
        let on = SWITCHES
            .into_iter()
            .filter(|one| self.has(*one) != (*one == switch));
        Self {
            on: on.collect(),
            ..self.clone()
        }
    }

    /// Returns whether a move has begun, and fails for one that makes things worse.
    fn tick(&mut self, now: Duration) -> bool {
        let (voter, spare) = (self.voter, 1 - self.voter);
        let [of_voter, of_spare] = [voter, spare].map(|node| {
            let parts = [
                (Part::ApiServer, self.is_sick(node)),
                (Part::Port, node == voter && self.has(Switch::Silent)),
                (Part::Pressure, node == voter && self.has(Switch::Evicts)),
                (
                    Part::Drain,
                    node == voter && self.has(Switch::Drained(node)),
                ),
            ];
            let flaws = parts
                .into_iter()
                .filter(|(_, fails)| *fails)
                .map(|(part, _)| Flaw {
                    part,
                    what: String::new(),
                    remedy: String::new(),
                });
            self.trackers[node].add(
                &Sample {
                    flaws: flaws.collect(),
                    ..Sample::default()
                },
                now,
                DELAY,
            )
        });
        self.moves
            .iter_mut()
            .flatten()
            .for_each(|moves| moves.ago += TICK);
        let Next::Take(request, _) = fitness::decide(&fitness::View {
            fitness: of_voter,
            is_voter: true,
            may_move: true,
            asked: None,
        }) else {
            return false;
        };
        let view = View {
            request,
            is_held: self.has(Switch::Held),
            stakes: Some(Stakes {
                served: usize::from(self.has(Switch::Drained(spare))),
                served_after: usize::from(!self.has(Switch::Drained(spare))),
                ..Stakes::default()
            }),
            moves: self.moves[spare],
            ..create_view(of_spare, !self.has(Switch::Stale))
        };
        let Next::Take(step, _) = decide(&Some(view)) else {
            return false;
        };
        // A voter names only one flaw, and may have another that is due sooner.
        assert!(
            !self.can_serve(voter)
                && (self.can_serve(spare) || self.has(Switch::Silent) && self.on.len() > 1),
            "{self:?}"
        );
        assert!(
            !self.has(Switch::Stale) && !self.has(Switch::Held),
            "{self:?}"
        );
        let has_arrived = !self.has(Switch::MovesFail);
        let count = Moves::count_next(self.moves[spare]) - u32::from(has_arrived && step.is_drain);
        self.moves[spare] = Some(Moves {
            count,
            ago: Duration::ZERO,
            has_arrived,
        });
        (self.voter, self.trackers) = (if has_arrived { spare } else { voter }, Default::default());
        true
    }

    /// Without further faults: the moves are bounded, and the role comes to a node that can serve, if it may.
    fn check_future(mut self, mut now: Duration, span: Duration) {
        let (mut moves, end) = (0, now + span);
        while now < end {
            now += TICK;
            moves += u32::from(self.tick(now));
        }
        let bounces = self.has(Switch::FollowsRole)
            || self.has(Switch::Evicts)
            || self.has(Switch::MovesFail);
        // Pauses of up to 160 minutes, and then of 4 hours, for each node.
        let most = 2 * (7 + span.as_secs() / (4 * 3600));
        assert!(
            u64::from(moves) <= if bounces { most } else { 1 },
            "{moves} moves: {self:?}"
        );
        let is_kept = bounces || self.has(Switch::Stale) || self.has(Switch::Held);
        assert!(
            is_kept || self.can_serve(self.voter) || !self.can_serve(1 - self.voter),
            "{self:?}"
        );
    }
}

#[test]
fn in_every_order_of_faults_the_role_goes_only_to_a_node_that_can_serve_and_comes_to_rest() {
    let (mut worlds, mut now, mut seen) =
        (HashSet::from([(World::default(), 0)]), Duration::ZERO, 0);
    for _ in 0..2 * SETTLING {
        now += TICK;
        let mut next = HashSet::new();
        for (world, used) in worlds {
            let flipped = SWITCHES
                .iter()
                .filter(|_| used < FLIPS)
                .map(|one| (world.flip(*one), used + 1));
            for (mut world, used) in flipped.chain([(world.clone(), used)]) {
                world.tick(now);
                next.insert((world, used));
            }
        }
        seen += next.len();
        worlds = next;
    }
    let ends: HashSet<_> = worlds.into_iter().map(|(world, _)| world).collect();
    println!("{seen} worlds, {} at the end", ends.len());
    for world in ends {
        world.check_future(now, Duration::from_secs(1200));
    }
}

#[test]
fn a_fault_that_follows_the_role_or_a_move_that_fails_is_answered_ever_more_slowly() {
    for on in [
        vec![Switch::FollowsRole],
        vec![Switch::Evicts],
        vec![Switch::Sick(0), Switch::MovesFail],
        vec![Switch::Drained(0), Switch::MovesFail],
    ] {
        World {
            on,
            ..World::default()
        }
        .check_future(Duration::ZERO, Duration::from_secs(3 * 24 * 3600));
    }
}

#[test]
fn nodes_that_are_drained_in_turn_never_wait_and_a_sick_one_is_told_how_long_it_does() {
    let (mut world, mut now) = (World::default(), Duration::ZERO);
    for _ in 0..6 {
        world.on = vec![Switch::Drained(world.voter)];
        assert!((0..SETTLING).any(|_| {
            now += TICK;
            world.tick(now)
        }));
    }
    let moves = Some(Moves {
        count: 3,
        ago: TICK,
        has_arrived: true,
    });
    let hindrance = View {
        moves,
        ..create_view(Fitness::Fit, true)
    }
    .find_hindrance()
    .unwrap();
    assert!(hindrance.contains("waits 20 minutes"), "{hindrance}");
}
