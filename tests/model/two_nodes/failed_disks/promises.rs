//! What must hold in each world, and what each world must lead to.

use two_node_ha_planner::keepers::lead::Lead;

use super::super::model::{N, other};
use super::world::{Cib, State, World};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Broken {
    /// This node serves a copy that lacks an acknowledged write.
    ServesOlderCopy(N),
    /// The only disk with an acknowledged write is overwritten or invalidated.
    Overwrites,
    /// No voter appears by itself, although a copy is known to have every write.
    NoVoter,
    /// Both disks work, and the copies do not become the same by themselves.
    NoReplica,
}

impl World {
    pub fn find_loss(&self) -> Option<Broken> {
        let is_older = |n: &N| {
            self.find_served(*n)
                .is_some_and(|at| !self.nodes[at].disk.is_complete)
        };
        let served = (0..2).find(is_older).map(Broken::ServesOlderCopy);
        served.or(self.has_overwritten.then_some(Broken::Overwrites))
    }

    pub fn find_voter(&self) -> Option<N> {
        (0..2).find(|n| self.find_served(*n).is_some() && self.may_be_primary(*n))
    }

    /// Whether this node's disk has every write, and the product can know that: a person has chosen it, DRBD can compare
    /// it with the peer's, both records agree, or the peer has never been in a position to write alone.
    fn is_known_complete(&self, n: N) -> bool {
        let (disk, peer) = (self.nodes[n].disk, &self.nodes[other(n)]);
        let is_comparable = peer.disk.works && peer.disk.state != State::Inconsistent;
        let is_chosen = self.nodes[n].record == Some(Lead::Chosen);
        let is_agreed = self.nodes[n].is_ahead() && peer.record == Some(Lead::Behind);
        let is_plain = is_comparable || is_agreed || !peer.has_led;
        disk.works && disk.is_complete && (is_chosen || is_plain) && !self.is_split()
    }

    /// Only a person resolves that.
    fn is_split(&self) -> bool {
        self.nodes
            .iter()
            .all(|node| node.disk.works && node.disk.has_own_generation)
    }

    fn is_whole(&self) -> bool {
        self.is_recorded_even()
            && self
                .nodes
                .iter()
                .all(|node| node.is_even() && node.cib == Cib::default())
    }

    /// What has yet to happen without a person's help.
    pub fn find_debt(&self) -> Option<Broken> {
        if !self.is_known_complete(0) && !self.is_known_complete(1) {
            return None;
        }
        if self.find_voter().is_none() {
            return Some(Broken::NoVoter);
        }
        let can_be_whole = self
            .nodes
            .iter()
            .all(|node| node.disk.works && !node.disk.is_given_up);
        (can_be_whole && !self.is_split() && !self.is_whole()).then_some(Broken::NoReplica)
    }
}
