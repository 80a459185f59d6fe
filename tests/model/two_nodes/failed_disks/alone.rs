//! `two-node-ha alone`: a person gives up the writes on a failed disk.

use two_node_ha_planner::keepers::lead::Lead;

use super::super::model::{N, other};
use super::world::{Fencing, Membership, State, World};

impl World {
    /// A person accepts this node's copy, if that is consistent and not in use.
    fn choose(mut self, n: N) -> Option<Self> {
        let node = self.nodes[n];
        if node.own() < Some(State::Outdated) || node.is_primary() || self.is_connected() {
            return None;
        }
        self.nodes[n].record = Some(Lead::Chosen);
        (
            self.nodes[n].disk.is_complete,
            self.nodes[n].disk.is_given_up,
        ) = (true, false);
        let lost = &mut self.nodes[other(n)].disk;
        (lost.is_complete, lost.is_given_up) = (false, lost.state != State::Inconsistent);
        let allows = (self.fencing != Fencing::None).then_some(n);
        self.change_cib(n, |cib| (cib.allows, cib.bans[other(n)]) = (allows, false));
        (self.drbd(n).own, self.drbd(n).peer) = (State::UpToDate, State::Outdated);
        self.nodes[n].disk.has_own_generation = true;
        Some(self)
    }

    pub fn give_up_peer(mut self, n: N) -> Option<Self> {
        let is_online = self.nodes[n].membership == Membership::Online;
        if !is_online
            || !self.observe(other(n)).has_lost_writes()
            || self.nodes[other(n)].is_primary()
        {
            return None;
        }
        self.nodes[other(n)].record = Some(Lead::Behind);
        self.choose(n)
    }

    pub fn go_alone(mut self, n: N) -> Option<Self> {
        let peer = self.nodes[other(n)];
        if peer.is_on || peer.disk.works {
            return None;
        }
        self.nodes[n].membership = Membership::Down;
        self.choose(n)
    }
}
