//! The witness and the watchdogs. A node that boots alone gets a quorum, and a fencing is only a wait.
//!
//! The model takes this for granted:
//!
//! - The witness gives its vote to one node at a time. It may choose either, whatever their heuristics say.
//! - A node that has lost its quorum is reset within the wait of a fencing that begins afterwards. Until then it may
//!   act as if it had one.
//! - A stalled node wakes before its watchdog fires, and so some seconds before the wait for that ends. A peer that has
//!   lost its quorum by then resets itself within those seconds.
//! - Pacemaker misses a node before that has booted again.
//! - A second vote ends when the nodes meet. `two-node-ha-host` plays how Corosync counts meanwhile.
//! - DRBD stops with a node's cluster services, and a constraint is on the disk as soon as it is placed.

mod disks;
mod last_node;
mod quorum;
mod tests;

use super::agents::Driver;
use super::model::*;
use super::step::{Did, Next};

/// What the world has only with a witness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Witness {
    /// The node that has the vote for itself alone.
    pub vote: Option<N>,
    /// Whether there are fence devices that work.
    pub devices: bool,
    /// Whether the nodes are of a version in which the last one needs no vote, and a voter does not wait for its spare's fencing.
    pub has_last_node: bool,
    /// A node that does not boot again.
    pub broken_down: Option<N>,
    pub nodes: [Watched; 2],
}

/// What a node has only with a witness. [`Node::quorate`] then means that it has had a quorum since Pacemaker's start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Watched {
    /// The node does not reach the witness.
    pub cut_off: bool,
    /// It notices nothing until it wakes, or its watchdog fires.
    pub stalled: bool,
    pub cluster: ClusterServices,
    /// The node has lost its quorum, and is about to be reset.
    pub doomed: bool,
    pub wait: Wait,
    /// Pacemaker has started DRBD.
    pub attached: bool,
    /// DRBD's metadata says that the peer's copy is older. DRBD then calls no fence-peer, and boots as UpToDate.
    pub peer_outdated: bool,
    /// The node was the target of a resync, and the source has not confirmed its end.
    pub unconfirmed: bool,
    /// The node that a deleted constraint allows, while the CIB on the disk still has it.
    pub deleted: Option<N>,
    /// The ledger has the peer as a member.
    pub saw_member: bool,
    /// The node has a quorum of its own.
    pub stands: bool,
    /// It has got its quorum without its peer, and has not met that since.
    pub started_alone: bool,
}

/// The state of Corosync, Pacemaker and sbd on a node that is on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum ClusterServices {
    #[default]
    Run,
    Stopping,
    Stopped,
}

/// The fencer's wait for the peer's watchdog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Wait {
    #[default]
    None,
    /// The peer has been without its quorum since before the wait, so its reset comes first.
    ForReset,
    MayEnd,
}

impl World {
    /// Without a witness, nothing is set in the result.
    pub fn watched(&self, n: N) -> Watched {
        self.witness.unwrap_or_default().nodes[n]
    }

    /// Whether Corosync runs on both nodes, and they reach each other.
    pub fn together(&self) -> bool {
        let runs =
            |n| self.watched(n).cluster != ClusterServices::Stopped && !self.watched(n).stalled;
        self.reaches() && runs(0) && runs(1)
    }

    /// Whether a node that is off may boot now.
    pub fn may_boot(&self, n: N) -> bool {
        let is_missed = self.nodes[other(n)].peer_status != PeerStatus::Online;
        self.witness
            .is_none_or(|witness| is_missed && witness.broken_down != Some(n))
    }

    /// Whether one node has broken down, and nothing proves that the other one has the newest data.
    pub fn lacks_proof(&self) -> bool {
        let gone = self.witness.and_then(|witness| witness.broken_down);
        gone.is_some_and(|gone| {
            let node = &self.nodes[other(gone)];
            self.watched(other(gone)).unconfirmed
                || !node.certain
                || node.partial
                || node.constraint.is_some_and(|c| c.allows == gone)
        })
    }

    /// This world, for each node that is off, if that never boots again.
    pub fn breakdowns(&self) -> impl Iterator<Item = Self> {
        let off = (0..2).filter(|n| self.witness.is_some() && !self.nodes[*n].on);
        off.map(|n| self.with(|witness| witness.broken_down = Some(n)))
    }

    fn with(mut self, change: impl FnOnce(&mut Witness)) -> Self {
        change(self.witness.as_mut().expect("there is a witness"));
        self
    }
}

/// The events that may happen only with a witness.
pub fn events(driver: &Driver<'_>, world: &World, next: &mut Vec<Next>) {
    if world.witness.is_some() {
        quorum::events(world, driver.agents.mutant, next);
        disks::events(world, driver.agents.mutant, next);
        last_node::events(world, driver.agents.mutant, next);
    }
}

/// The world after a fault that needs a witness, if it can happen.
pub fn fault(world: World, did: Did) -> Option<World> {
    let witness = world.witness?;
    let reaches = |n: N| !witness.nodes[n].cut_off;
    Some(match did {
        Did::CutOff(n) if reaches(n) => world.with(|w| w.nodes[n].cut_off = true),
        Did::Stalls(n)
            if reaches(n)
                && world.together()
                && world.nodes[n].quorate
                && !witness.nodes[n].doomed =>
        {
            let mut world = world.with(|w| (w.nodes[n].stalled, w.nodes[n].cut_off) = (true, true));
            (world.cable, world.network) = (false, false);
            world.unlink();
            world
        }
        Did::WitnessFails if reaches(0) && reaches(1) => {
            world.with(|w| w.nodes.iter_mut().for_each(|node| node.cut_off = true))
        }
        // The witness forgets its vote, and the node that had it loses its connection.
        Did::WitnessRestarts => {
            let holder = witness.vote?;
            let is_doomed = !world.together() && !witness.nodes[holder].stands;
            world.with(|w| (w.vote, w.nodes[holder].doomed) = (None, is_doomed))
        }
        Did::Leaves(n)
            if world.nodes[n].quorate && witness.nodes[n].cluster == ClusterServices::Run =>
        {
            let mut world = world.with(|w| w.nodes[n].cluster = ClusterServices::Stopping);
            world.nodes[n].wanted = false;
            world
        }
        _ => return None,
    })
}

/// Completes an event with what it means for the witness, the watchdogs, the disks and the ledgers.
pub fn follow(driver: &Driver<'_>, before: &World, next: &mut Next) {
    let Some(mut witness) = next.world.witness else {
        return;
    };
    disks::follow(before, next, &mut witness, driver.agents.mutant);
    last_node::follow(before, next, &mut witness);
    quorum::follow(before, next, &mut witness, driver.agents);
    next.world.witness = Some(witness);
}
