//! What DRBD's handlers do with the record of the lead. DRBD waits for each.

use two_node_ha_drbd::DiskState;
use two_node_ha_drbd::lead::{Lead, Sides, follow, follow_failure, go_alone, needs_isolation};

use super::super::model::N;
use super::fence_peer::find_claim;
use super::world::{Drbd, Link, Mutant, State, World};

impl From<State> for DiskState {
    fn from(state: State) -> Self {
        match state {
            State::Diskless => Self::Diskless,
            State::Failed => Self::Failed,
            State::Inconsistent => Self::Inconsistent,
            State::Outdated => Self::Outdated,
            State::Unknown => Self::DUnknown,
            State::Consistent => Self::Consistent,
            State::UpToDate => Self::UpToDate,
        }
    }
}

impl World {
    pub fn read_sides(&self, n: N) -> Option<Sides> {
        self.nodes[n].drbd.map(|drbd| Sides {
            own: drbd.own.into(),
            peer: drbd.peer.into(),
            is_connected: self.is_connected(),
            is_writing: drbd.is_primary && !drbd.is_suspended,
        })
    }

    pub fn runs_handler(&self, n: N) -> bool {
        let runs =
            |drbd: Drbd| drbd.is_fencing || drbd.has_resync_ended || drbd.own == State::Failed;
        self.nodes[n].drbd.is_some_and(runs) || self.link == Link::BeforeResync(n)
    }

    pub fn record(&mut self, n: N, lead: Option<Lead>, mutant: Mutant) {
        if mutant != Mutant::KeepsNoLead {
            self.nodes[n].record = lead;
        }
    }

    pub fn isolate(&mut self, n: N, mutant: Mutant) {
        if mutant != Mutant::NeverIsolates {
            self.nodes[n].is_isolated = true;
            self.disconnect();
        }
    }

    /// Whether the answer is a claim. `None` while the handler waits.
    pub fn call_fence_peer(&mut self, n: N, mutant: Mutant) -> Option<bool> {
        let is_claim = find_claim(self, n)?;
        if is_claim {
            self.change_cib(n, |cib| cib.allows = Some(n));
            if mutant != Mutant::FencePeerRecordsNothing {
                self.record(n, Some(go_alone(self.nodes[n].record)), mutant);
            }
            (self.drbd(n).peer, self.drbd(n).has_claim) = (State::Outdated, true);
        }
        Some(is_claim)
    }

    /// fence-peer ends on a primary that has lost its peer.
    pub fn end_fence_peer(mut self, n: N, mutant: Mutant) -> Option<Self> {
        self.nodes[n].drbd.filter(|drbd| drbd.is_fencing)?;
        let is_claim = self.call_fence_peer(n, mutant)?;
        let drbd = self.drbd(n);
        drbd.is_fencing = false;
        drbd.is_suspended &= !is_claim;
        Some(self)
    }

    /// local-io-error.
    pub fn handle_failure(mut self, n: N, mutant: Mutant) -> Option<Self> {
        self.nodes[n]
            .drbd
            .filter(|drbd| drbd.own == State::Failed)?;
        if mutant != Mutant::FailureRecordsNothing {
            let lead = follow_failure(self.nodes[n].record, &self.read_sides(n)?);
            self.record(n, lead, mutant);
        }
        if needs_isolation(self.nodes[n].record, self.is_connected())
            && mutant != Mutant::IsolatesLate
        {
            self.isolate(n, mutant);
        }
        self.finish_detach(n);
        Some(self)
    }

    /// before-resync-target.
    pub fn admit_resync(mut self, n: N, mutant: Mutant) -> Option<Self> {
        if self.link != Link::BeforeResync(n) {
            return None;
        }
        if self.nodes[n].is_ahead() && self.drbd(n).own == State::Inconsistent {
            self.disconnect();
        } else {
            self.record(n, Some(Lead::Behind), mutant);
            self.begin_resync(n);
        }
        Some(self)
    }

    /// unfence-peer on the source, or after-resync-target.
    pub fn handle_resync_end(mut self, n: N, mutant: Mutant) -> Option<Self> {
        self.nodes[n].drbd.filter(|drbd| drbd.has_resync_ended)?;
        self.drbd(n).has_resync_ended = false;
        self.record(
            n,
            follow(self.nodes[n].record, &self.read_sides(n)?),
            mutant,
        );
        self.unfence(n).or(Some(self))
    }
}
