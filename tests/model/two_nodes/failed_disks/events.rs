//! The events, and the world after each.

use super::super::model::{N, other};
use super::world::{Disk, Membership, Mutant, Start, State, World};

/// What happens on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Event {
    Boots,
    Joins,
    GetsVote,
    Fences,
    StartsDrbd,
    StopsDrbd,
    ForgetsFailure,
    Promotes,
    Demotes,
    Unfences,
    Connects,
    RefusesLate,
    AdmitsResync,
    EndsResync,
    HandlesResyncEnd,
    EndsFencePeer,
    HandlesFailure,
    KeepsLead,
    AsksPeer,
    KeepsDisk,
    CableReturns,
    EndsStandby,

    Writes,
    DiskReturns,
    DiskIsReplaced,
    /// By a person, or by the resource agent's `drbdadm adjust`.
    Attaches,
    /// By the resource agent's `drbdadm adjust`, after a start that has failed.
    ConnectsUnstarted,

    DiskFails,
    LosesPower,
    CableFails,
    GoesOnStandby,
    /// Pacemaker demotes the node without a need.
    Moves,
    /// `alone --give-up`, beside a live peer that has lost writes.
    GivesUpPeer,
    /// `alone`, while the peer is off with a failed disk.
    GoesAlone,
}

/// These happen sooner or later.
pub const CERTAIN: [Event; 22] = [
    Event::HandlesFailure,
    Event::EndsFencePeer,
    Event::HandlesResyncEnd,
    Event::KeepsLead,
    Event::AsksPeer,
    Event::KeepsDisk,
    Event::Fences,
    Event::Joins,
    Event::StopsDrbd,
    Event::StartsDrbd,
    Event::Connects,
    Event::RefusesLate,
    Event::AdmitsResync,
    Event::EndsResync,
    Event::Unfences,
    Event::Demotes,
    Event::Promotes,
    Event::GetsVote,
    Event::ForgetsFailure,
    Event::Boots,
    Event::CableReturns,
    Event::EndsStandby,
];

/// These may happen any number of times, or never.
pub const POSSIBLE: [Event; 5] = [
    Event::Writes,
    Event::DiskReturns,
    Event::DiskIsReplaced,
    Event::Attaches,
    Event::ConnectsUnstarted,
];

/// Faults and commands. A search counts them.
pub const FAULTS: [Event; 7] = [
    Event::DiskFails,
    Event::LosesPower,
    Event::CableFails,
    Event::GoesOnStandby,
    Event::Moves,
    Event::GivesUpPeer,
    Event::GoesAlone,
];

impl World {
    /// The world after the event, if that can happen and changes anything.
    pub fn apply(&self, event: Event, n: N, mutant: Mutant) -> Option<Self> {
        let mut then = self.change(event, n, mutant)?;
        for n in [0, 1] {
            then.write_metadata(n);
            if then.nodes[n].answer.is_some() && !then.observe(n).needs_peer() {
                then.nodes[n].answer = None;
            }
            then.trace_lead(n);
            then.trace_writes(event == Event::Writes, n);
        }
        (then != *self).then_some(then)
    }

    fn change(mut self, event: Event, n: N, mutant: Mutant) -> Option<Self> {
        let node = self.nodes[n];
        let has_start_failed = self
            .nodes
            .iter()
            .filter_map(|node| node.drbd)
            .any(|drbd| drbd.start == Start::Failed);
        match event {
            Event::Joins => return self.join(n),
            Event::GetsVote => return self.get_vote(n),
            Event::Fences => return self.fence(n),
            Event::StartsDrbd => return self.start_drbd(n, mutant),
            Event::StopsDrbd => return self.stop_drbd(n, mutant),
            Event::Promotes => return self.promote(n, mutant),
            Event::Demotes if !self.may_be_primary(n) => return self.demote(n),
            Event::Moves => return self.demote(n),
            Event::Unfences => return self.unfence(n),
            Event::Connects if n == 0 && !has_start_failed => return self.connect(),
            Event::ConnectsUnstarted if n == 0 && has_start_failed => return self.connect(),
            Event::RefusesLate => return self.refuse_late(n),
            Event::AdmitsResync => return self.admit_resync(n, mutant),
            Event::EndsResync => return self.end_resync(n),
            Event::HandlesResyncEnd => return self.handle_resync_end(n, mutant),
            Event::EndsFencePeer => return self.end_fence_peer(n, mutant),
            Event::HandlesFailure => return self.handle_failure(n, mutant),
            Event::KeepsLead => return self.keep_lead(n, mutant),
            Event::AsksPeer => return self.ask_peer(n, mutant),
            Event::KeepsDisk => return self.keep_disk(n),
            Event::Attaches => return self.attach_as_it_is(n),
            Event::Writes => return self.write(n),
            Event::GivesUpPeer => return self.give_up_peer(n),
            Event::GoesAlone => return self.go_alone(n),
            Event::Boots if !node.is_on && !self.is_awaited(n) => self.nodes[n].is_on = true,
            Event::ForgetsFailure if node.has_given_up => self.nodes[n].has_given_up = false,
            Event::CableReturns if n == 0 && !self.has_cable => self.has_cable = true,
            Event::EndsStandby if node.is_standby => self.nodes[n].is_standby = false,
            Event::GoesOnStandby if node.is_on => self.nodes[n].is_standby = true,
            Event::DiskReturns if !node.disk.works => self.nodes[n].disk.works = true,
            Event::DiskIsReplaced if !node.disk.works && node.own() != Some(State::Failed) => {
                self.nodes[n].disk = Disk::EMPTY;
            }
            Event::DiskFails if node.disk.works => {
                self.nodes[n].disk.works = false;
                if node.is_attached() {
                    self.drop_disk(n);
                }
            }
            Event::LosesPower if node.is_on => self.cut_power(n),
            Event::CableFails if n == 0 => {
                self.has_cable = false;
                self.disconnect();
            }
            _ => return None,
        }
        Some(self)
    }

    /// Whether the peer is about to fence this node.
    fn is_awaited(&self, n: N) -> bool {
        self.fencing.is_stonith() && self.nodes[other(n)].membership == Membership::Lost
    }

    fn cut_power(&mut self, n: N) {
        let serves_peer = self.is_connected()
            && self.nodes[other(n)].is_primary()
            && !self.nodes[other(n)].is_attached();
        let node = &mut self.nodes[n];
        node.disk.is_crashed_primary |= node.is_attached() && (node.is_primary() || serves_peer);
        (node.is_on, node.is_isolated, node.has_given_up) = (false, false, false);
        (node.drbd, node.answer, node.membership) = (None, None, Membership::Unseen);
        let peer = &mut self.nodes[other(n)];
        if peer.membership == Membership::Online {
            peer.membership = Membership::Lost;
        }
        self.disconnect();
    }
}
