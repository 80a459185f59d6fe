//! Whether a node that joins again was fenced, or had left cleanly, and runs nothing yet.

use crate::cib::Cib;
use crate::node_state::{NodeState, Record, Returning};
use crate::verdict::PeerMembership;

impl Cib {
    /// Whether the node is down because of a fencing, and has not joined since. A fencing deletes the record of what
    /// ran on a node; a node that leaves cleanly keeps it.
    #[must_use]
    pub fn is_fenced(&self, name: &str) -> bool {
        let mut states = self.states.iter().filter(|state| state.name == name);
        self.peer_state(name) == PeerMembership::CleanOffline
            && states.all(|state| state.drbd == Record::Erased)
    }

    /// Why DRBD cannot be running on the node of that name yet ([`NodeState::returns`]). If several entries have the
    /// name, each of them has to be in this state, or down.
    ///
    /// For a fenced node, the CIB has to be read again after the fencer's answer: at the end of a join the record is
    /// replaced, and may be absent for a moment.
    #[must_use]
    pub fn returns(&self, name: &str) -> Option<Returning> {
        let entries = || self.nodes.iter().filter(|node| node.name == name);
        let seen = entries().all(|entry| self.states.iter().any(|state| state.id == entry.id));
        if self.dc.is_none() || !seen {
            return None;
        }
        self.states
            .iter()
            .filter(|state| state.name == name || entries().any(|entry| entry.id == state.id))
            .filter(|state| state.judge() != PeerMembership::CleanOffline)
            .map(NodeState::returns)
            .reduce(|one, other| Some(one?.max(other?)))
            .flatten()
    }
}
