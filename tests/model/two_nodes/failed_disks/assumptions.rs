//! The orders of events that the search leaves out. Each of them can lose a write, as a test shows.

use two_node_ha_planner::keepers::lead::{Lead, Step};

use super::super::model::{N, other};
use super::events::{Event, FAULTS};
use super::world::{Fencing, Link, Mutant, Node, State, World};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assumption {
    /// DRBD does not connect while local-io-error runs.
    NoConnectionDuringHandler,
    /// If a write has missed the failed disk, or has reached only that one without a record, local-io-error ends before
    /// the next fault, demotion or stop. Nothing says before which copy is the newer one.
    NoFaultDuringHandler,
    /// No write is acknowledged while a disk fails between the end of a resync and the record of that.
    NoFailureAtResyncEnd,
    /// The source of a resync does not lose its disk between DRBD's handshake and the end of before-resync-target, while
    /// its record lacks a write. DRBD then calls the target UpToDate again.
    NoFailureAtResyncStart,
    /// Without stonith, a node writes alone before its constraint or its ban is there. Nothing else fails meanwhile,
    /// and no node is promoted before the keepers have acted. Without any fencing, the end of a person's choice is also
    /// recorded before Pacemaker stops the peer's DRBD.
    UnfencedIsUndisturbed,
}

/// None depends on the agent, unless there is no stonith.
pub const ALL: [Assumption; 5] = [
    Assumption::NoConnectionDuringHandler,
    Assumption::NoFaultDuringHandler,
    Assumption::NoFailureAtResyncEnd,
    Assumption::NoFailureAtResyncStart,
    Assumption::UnfencedIsUndisturbed,
];

impl Assumption {
    /// Whether this event on node `n` is left out.
    pub fn excludes(self, world: &World, event: Event, n: N, mutant: Mutant) -> bool {
        let node = &world.nodes[n];
        let is_failing = |is: fn(&Node) -> bool| {
            world
                .nodes
                .iter()
                .any(|node| node.own() == Some(State::Failed) && is(node))
        };
        match (self, event) {
            (
                Self::NoConnectionDuringHandler,
                Event::Connects | Event::ConnectsUnstarted | Event::RefusesLate,
            ) => is_failing(|_| true),
            (Self::NoFaultDuringHandler, _) => {
                is_disturbance(event)
                    && is_failing(|node| !node.disk.is_complete || node.has_unrecorded_write)
            }
            (Self::NoFailureAtResyncEnd, Event::Writes) => {
                world.is_connected() && is_failing(Node::is_ahead)
            }
            (Self::NoFailureAtResyncStart, Event::DiskFails) => {
                node.has_unrecorded_write
                    && !node.is_ahead()
                    && world.link == Link::BeforeResync(other(n))
            }
            (Self::UnfencedIsUndisturbed, Event::StopsDrbd)
                if has_ended_choice(world, other(n), mutant) =>
            {
                true
            }
            (Self::UnfencedIsUndisturbed, _) => {
                (is_disturbance(event) || event == Event::Promotes) && is_unguarded(world, mutant)
            }
            _ => false,
        }
    }
}

fn is_disturbance(event: Event) -> bool {
    FAULTS.contains(&event) || matches!(event, Event::Demotes | Event::StopsDrbd)
}

fn has_ended_choice(world: &World, n: N, mutant: Mutant) -> bool {
    world.fencing == Fencing::None
        && world.nodes[n].record == Some(Lead::Chosen)
        && matches!(world.find_step(n, mutant), Some(Step::Record(_)))
}

/// Whether a disk lacks a write, and what keeps it from being promoted is still under way.
fn is_unguarded(world: &World, mutant: Mutant) -> bool {
    let is_under_way = |n: N| match world.fencing {
        Fencing::Devices | Fencing::Witness => false,
        Fencing::Constraint => world.nodes[n].drbd.is_some_and(|drbd| drbd.is_fencing),
        Fencing::None => world.find_step(n, mutant).is_some(),
    };
    world.nodes.iter().any(|node| !node.disk.is_complete) && (0..2).any(is_under_way)
}
