//! Pacemaker and DRBD's resource agent. Pacemaker may promote any node that has a score, and not only the best one.

use two_node_ha_drbd::lead::forbids_promotion;

use super::super::model::{N, other};
use super::world::{Cib, Drbd, Fencing, Membership, Mutant, Start, State, World};

impl World {
    /// Whether Pacemaker on this node starts anything.
    fn is_acting(&self, n: N) -> bool {
        match self.nodes[n].membership {
            Membership::Unseen => false,
            Membership::Lost => !self.fencing.is_stonith(),
            Membership::Online | Membership::Down => true,
        }
    }

    pub fn change_cib(&mut self, n: N, change: impl FnOnce(&mut Cib)) {
        change(&mut self.nodes[n].cib);
        match self.nodes[n].membership {
            Membership::Online => self.nodes[other(n)].cib = self.nodes[n].cib,
            Membership::Unseen | Membership::Lost | Membership::Down => self.newer = Some(n),
        }
    }

    /// The nodes form a cluster, with the CIB of `from`.
    pub fn join(mut self, from: N) -> Option<Self> {
        let is_apart = |n: N| self.nodes[n].is_on && self.nodes[n].membership != Membership::Online;
        let may_win = self.fencing == Fencing::Witness || self.newer != Some(other(from));
        if !(is_apart(0) && is_apart(1) && may_win) {
            return None;
        }
        self.nodes[other(from)].cib = self.nodes[from].cib;
        self.newer = None;
        for node in &mut self.nodes {
            node.membership = Membership::Online;
        }
        Some(self)
    }

    pub fn get_vote(mut self, n: N) -> Option<Self> {
        let is_alone = self.nodes[n].is_on && !self.nodes[other(n)].is_on;
        let is_waiting = self.nodes[n].membership == Membership::Unseen;
        self.nodes[n].membership = Membership::Lost;
        (self.fencing == Fencing::Witness && is_alone && is_waiting).then_some(self)
    }

    pub fn fence(mut self, n: N) -> Option<Self> {
        let is_due = self.nodes[n].membership == Membership::Lost && self.fencing.is_stonith();
        self.nodes[n].membership = Membership::Down;
        is_due.then_some(self)
    }

    /// What `ocf:two-node-ha:drbd` does around the actions of DRBD's own resource agent.
    fn guard(&mut self, n: N, mutant: Mutant) {
        let own = self.observe_holding(n);
        if own.lacks_needed_copy(self.is_connected()) {
            self.isolate(n, mutant);
        }
        if let Some(lead) = own.find_urgent_record(self.nodes[n].record) {
            self.record(n, Some(lead), mutant);
        }
    }

    pub fn start_drbd(mut self, n: N, mutant: Mutant) -> Option<Self> {
        let node = self.nodes[n];
        if !self.is_acting(n) || node.drbd.is_some() || node.is_standby || node.has_given_up {
            return None;
        }
        if mutant != Mutant::StartsUnguarded {
            self.guard(n, mutant);
        }
        self.nodes[n].drbd = Some(Drbd::DISKLESS);
        self.attach(n).or_else(|| {
            self.drbd(n).start = Start::Failed;
            self.guard(n, mutant);
            Some(self)
        })
    }

    pub fn stop_drbd(mut self, n: N, mutant: Mutant) -> Option<Self> {
        let drbd = self.nodes[n].drbd?;
        let is_due = self.nodes[n].is_standby || drbd.start == Start::Failed;
        if !is_due || !self.is_acting(n) || drbd.is_primary || self.runs_handler(n) {
            return None;
        }
        self.nodes[n].has_given_up |= drbd.start == Start::Failed;
        self.guard(n, mutant);
        self.take_down(n);
        Some(self)
    }

    /// Whether Pacemaker may have the primary on this node.
    pub fn may_be_primary(&self, n: N) -> bool {
        let node = &self.nodes[n];
        let has_score = |drbd: Drbd| {
            let has_data = drbd.own >= State::Consistent || drbd.peer == State::UpToDate;
            has_data && drbd.start != Start::Failed && !drbd.must_demote
        };
        node.drbd.is_some_and(has_score)
            && !node.is_standby
            && !node.cib.bans[other(n)]
            && node.cib.allows != Some(other(n))
    }

    /// `drbd_set_role`.
    pub fn promote(mut self, n: N, mutant: Mutant) -> Option<Self> {
        let is_vacant = self.nodes.iter().all(|node| !node.is_primary());
        if !is_vacant || !self.is_acting(n) || !self.may_be_primary(n) {
            return None;
        }
        let drbd = *self.drbd(n);
        let is_refused = forbids_promotion(self.nodes[n].record, &self.read_sides(n)?);
        if drbd.own == State::Failed || is_refused && mutant != Mutant::PromotesUnguarded {
            return None;
        }
        if drbd.peer == State::Unknown && self.fencing != Fencing::None {
            if !self.call_fence_peer(n, mutant)? {
                return None;
            }
            self.drbd(n).own = State::UpToDate;
        }
        self.drbd(n).is_primary = true;
        Some(self)
    }

    /// It waits for local-io-error, and a suspended volume cannot be unmounted.
    pub fn demote(mut self, n: N) -> Option<Self> {
        let drbd = self.nodes[n].drbd.as_mut()?;
        if !drbd.is_primary || drbd.own == State::Failed || drbd.is_fencing {
            return None;
        }
        (drbd.is_primary, drbd.must_demote, drbd.is_suspended) = (false, false, false);
        self.is_acting(n).then_some(self)
    }

    /// unfence-peer or the agent removes fence-peer's constraint once both copies are the same.
    pub fn unfence(mut self, n: N) -> Option<Self> {
        let drbd = self.nodes[n].drbd?;
        let is_even = drbd.own == State::UpToDate && drbd.peer == State::UpToDate;
        if !is_even || self.nodes[n].cib.allows != Some(n) {
            return None;
        }
        self.change_cib(n, |cib| cib.allows = None);
        Some(self)
    }
}
