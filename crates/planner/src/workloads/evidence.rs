//! Whether the peer runs no pods.
//!
//! A fencing alone does not prove that. A fenced node boots, and starts its kubelet as soon as this agent tells it that a
//! voter runs, whether Pacemaker runs there or not. So each such contact *spends* the fencings that have begun before
//! it. No times are compared, since clocks jump.

use std::collections::BTreeSet;

/// What Pacemaker knows about the fencings of the peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Fencings {
    /// An identifier of each successful one. `two-node-ha alone` adds one, too.
    pub done: BTreeSet<String>,
    /// Whether one is under way. A device may answer only after the node has booted again.
    pub pending: bool,
    /// Whether the peer has stayed out of the cluster since a fencing.
    pub still_out: bool,
}

/// The fencings that prove nothing any more. It has to outlive the agent, but not the boot: the fencer's history ends
/// with that, too.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Ledger {
    /// `None` from a contact until the history has been read: all fencings count as spent meanwhile.
    spent: Option<BTreeSet<String>>,
    /// Whether there was no contact since Pacemaker was asked.
    answer_is_current: bool,
}

impl Ledger {
    /// A ledger with a saved value of [`Self::spent`].
    #[must_use]
    pub const fn new(spent: Option<BTreeSet<String>>) -> Self {
        Self {
            spent,
            answer_is_current: false,
        }
    }

    /// The spent fencings; `None` if the history has to be read to know them.
    #[must_use]
    pub const fn spent(&self) -> Option<&BTreeSet<String>> {
        self.spent.as_ref()
    }

    /// Records that the peer may start its kubelet from now on.
    pub fn contact(&mut self) {
        *self = Self::new(None);
    }

    /// Records that Pacemaker is about to be asked.
    pub fn asking(&mut self) {
        self.answer_is_current = true;
    }

    /// Takes Pacemaker's answer, and returns the fencing which proves that the peer runs no pods.
    pub fn answered(&mut self, fencings: &Fencings) -> Option<String> {
        if !std::mem::take(&mut self.answer_is_current) || fencings.pending {
            return None;
        }
        let spent = self.spent.get_or_insert_with(|| fencings.done.clone());
        let unspent = fencings.done.difference(spent).last();
        unspent.filter(|_| fencings.still_out).cloned()
    }
}
