//! The orders of events that the search leaves out. Each of them can lose a write, as a test shows.

use super::super::model::{N, other};
use super::events::{Event, FAULTS};
use super::world::{Fencing, Link, Mutant, Node, State, World};
use crate::keepers::lead::{Lead, Step};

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
    /// and no node is promoted before the keepers have acted.
    UnfencedIsUndisturbed,
    /// Only beside a fourth fault. The agent records a write before its disk fails, unless DRBD or the peer's record shows the
    /// lead. It records that a copy is current again before a write reaches that alone, and the end of a person's choice
    /// before Pacemaker stops the peer's DRBD.
    AgentIsPrompt,
}

/// Those that three faults need. None depends on the agent, unless there is no stonith.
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
        let is_late = node.has_unrecorded_write && !node.is_ahead();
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
                is_late && world.link == Link::BeforeResync(other(n))
            }
            (Self::AgentIsPrompt, Event::Writes) => world.write(n).is_some_and(|then| {
                let is_alone =
                    |n: N| then.nodes[n].disk.is_complete && !then.nodes[other(n)].disk.is_complete;
                (0..2).any(|n| then.nodes[n].record == Some(Lead::Behind) && is_alone(n))
            }),
            (Self::AgentIsPrompt, Event::DiskFails) => is_late && !is_lead_evident(world, n),
            (Self::AgentIsPrompt, Event::StopsDrbd) => {
                world.nodes[other(n)].record == Some(Lead::Chosen)
                    && matches!(world.find_step(other(n), mutant), Some(Step::Record(_)))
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

fn is_lead_evident(world: &World, n: N) -> bool {
    let node = &world.nodes[n];
    let knows_peer =
        node.record == Some(Lead::Even) && world.nodes[other(n)].record == Some(Lead::Behind);
    match node
        .drbd
        .filter(|_| node.is_attached())
        .map(|drbd| drbd.peer)
    {
        Some(peer) if world.is_connected() => peer <= State::Failed,
        Some(peer) => peer != State::Unknown || knows_peer,
        None => !node.is_on && knows_peer,
    }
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
