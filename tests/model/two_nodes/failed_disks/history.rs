//! What has happened to a node, whatever it has recorded. Only the promises and the assumptions read it.

use two_node_ha_planner::keepers::lead::Lead;

use super::super::model::{N, other};
use super::world::{Node, State, World};

impl Node {
    pub fn is_even(&self) -> bool {
        self.drbd
            .is_some_and(|drbd| drbd.own == State::UpToDate && drbd.peer == State::UpToDate)
    }

    fn has_lost_disk(&self) -> bool {
        let is_dropped = matches!(self.own(), Some(State::Diskless | State::Failed));
        !self.disk.works || self.has_given_up || is_dropped
    }

    /// Whether a write may reach this disk alone. local-io-error cannot tell whether the disk or the connection went first.
    fn leads(&self) -> bool {
        let drbd = self
            .drbd
            .filter(|drbd| matches!(drbd.own, State::UpToDate | State::Failed));
        drbd.is_some_and(|drbd| match drbd.peer {
            State::UpToDate => false,
            State::Unknown => drbd.is_primary && !drbd.is_suspended,
            _ => true,
        })
    }
}

impl World {
    pub fn is_recorded_even(&self) -> bool {
        self.nodes
            .iter()
            .all(|node| node.record.is_none_or(|it| it == Lead::Even))
    }

    pub fn trace_lead(&mut self, n: N) {
        let node = self.nodes[n];
        let has_ended = node.is_even() && self.is_recorded_even();
        self.nodes[n].has_led =
            node.leads() || self.nodes[other(n)].has_lost_disk() || node.has_led && !has_ended;
    }

    pub fn trace_writes(&mut self, has_written: bool, n: N) {
        let node = self.nodes[n];
        let is_only_copy = node.disk.is_complete && !self.nodes[other(n)].disk.is_complete;
        let is_unasked = has_written && !node.drbd.is_some_and(|drbd| drbd.has_claim);
        // A lead from before the last resync is about to be taken back.
        let is_recorded = node.is_ahead() && !node.is_even();
        self.nodes[n].has_unrecorded_write =
            is_only_copy && !is_recorded && (node.has_unrecorded_write || is_unasked);
    }
}
