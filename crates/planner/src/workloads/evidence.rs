//! Whether the peer runs no pods.
//!
//! A fencing alone does not prove that. A fenced node boots, and starts its kubelet as soon as this agent tells it that a
//! voter runs, whether Pacemaker runs there or not. So each such contact *spends* the fencings that have begun before
//! it. No times are compared, since clocks jump.
//!
//! With a witness, a fencing may be nothing but a wait for the peer's watchdog, and the fencer's history does not say
//! which it was. That watchdog resets only a node that has lost its quorum. A node whose cluster services are stopped,
//! or that has had no quorum since its boot, runs on. So such a fencing counts only if the peer was lost as a member:
//! it was seen as one since the last contact and since Pacemaker has started here, and was not seen to leave.
//!
//! A peer that shuts down says itself when its containers are dead. That *halt* counts as a fencing does, until the next
//! contact or the peer's next join. The message may be delayed beyond both, so it needs a ticket, which a contact voids.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// What Pacemaker knows about the fencings of the peer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Fencings {
    /// An identifier of each successful one. `two-node-ha alone` adds one, too.
    pub done: BTreeSet<String>,
    /// Whether one is under way. A device may answer only after the node has booted again.
    pub pending: bool,
    /// Whether the peer has stayed out of the cluster since a fencing.
    pub still_out: bool,
    /// What else is needed if the pair has a witness.
    pub watchdog: Option<Watchdog>,
    /// An identifier of the peer's last join. It is read only after a halt.
    pub join: Option<String>,
}

/// What a peer that shuts down has to name when its containers are dead.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Ticket {
    /// No two tickets have the same.
    pub id: String,
    /// An identifier of the peer's last join.
    pub join: String,
}

/// The facts that show whether the peer's watchdog can be relied on.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Watchdog {
    /// An identifier of this run of Pacemaker on this node. A new run fences a peer that it has never seen.
    pub run: String,
    /// The peer's place in the cluster, read after the history.
    pub peer: Presence,
    /// The fencings that a person has confirmed.
    pub confirmed: BTreeSet<String>,
}

/// The peer's place in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Presence {
    /// It is online, so it resets itself if it loses the quorum.
    Member,
    /// It has left cleanly.
    Left,
    /// It is lost, fenced or joining.
    Other,
}

/// The fencings that prove nothing any more. It has to outlive the agent, but not the boot: the fencer's history ends
/// with that, too.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Ledger {
    /// `None` from a contact until the history has been read: all fencings count as spent meanwhile.
    spent: Option<BTreeSet<String>>,
    /// The run of Pacemaker in which the peer was seen as a member, after the last contact.
    member_in: Option<String>,
    /// Whether there was no contact since Pacemaker was asked.
    answer_is_current: bool,
    /// The last ticket since the last contact.
    issued: Option<Ticket>,
    /// The ticket with which the peer has said that it has halted.
    halt: Option<Ticket>,
}

impl Ledger {
    /// A ledger with a saved value of [`Self::spent`].
    #[must_use]
    pub const fn new(spent: Option<BTreeSet<String>>) -> Self {
        Self {
            spent,
            member_in: None,
            answer_is_current: false,
            issued: None,
            halt: None,
        }
    }

    /// Adds a saved value of [`Self::member_in`]. A contact has ended that, whatever was saved.
    #[must_use]
    pub fn with_member_in(mut self, run: Option<String>) -> Self {
        self.member_in = run.filter(|_| self.spent.is_some());
        self
    }

    /// Adds a saved value of [`Self::halt`]. A contact has ended that, whatever was saved.
    #[must_use]
    pub fn with_halt(mut self, halt: Option<Ticket>) -> Self {
        self.halt = halt.filter(|_| self.spent.is_some());
        self
    }

    /// The ticket with which the peer has said that it has halted, after the last contact.
    #[must_use]
    pub const fn halt(&self) -> Option<&Ticket> {
        self.halt.as_ref()
    }

    /// Records the ticket that the peer is about to get.
    pub fn issue(&mut self, ticket: Ticket) {
        self.issued = Some(ticket);
    }

    /// Records that the peer's containers are dead. Returns false if the ticket is void.
    pub fn note_halt(&mut self, id: &str) -> bool {
        let ticket = self.issued.take_if(|ticket| ticket.id == id);
        ticket.map(|ticket| self.halt = Some(ticket)).is_some()
    }

    /// The run of Pacemaker in which a watchdog's fencing of the peer counts.
    #[must_use]
    pub fn member_in(&self) -> Option<&str> {
        self.member_in.as_deref()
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

    /// Whether the fencing that [`Self::answered`] has returned still counts, if the CIB has had the peer as fenced just now.
    /// `run` is that of Pacemaker after that reading, in a pair with a witness. A halt needs a whole new answer.
    #[must_use]
    pub fn still_holds(&self, run: Option<&str>) -> bool {
        self.spent.is_some()
            && self.halt.is_none()
            && run.is_none_or(|run| self.member_in() == Some(run))
    }

    /// Takes Pacemaker's answer, and returns the fencing or the halt which proves that the peer runs no pods.
    pub fn answered(&mut self, fencings: &Fencings) -> Option<String> {
        if !std::mem::take(&mut self.answer_is_current) || fencings.pending {
            return None;
        }
        let spent = self.spent.get_or_insert_with(|| fencings.done.clone());
        if let Some(watchdog) = &fencings.watchdog {
            if self.member_in.as_ref() != Some(&watchdog.run) {
                spent.extend(fencings.done.difference(&watchdog.confirmed).cloned());
            }
            match watchdog.peer {
                Presence::Member => self.member_in = Some(watchdog.run.clone()),
                // Pacemaker records a fencing in two steps, between which the peer seems to have left.
                Presence::Left if fencings.done.is_subset(spent) => self.member_in = None,
                Presence::Left | Presence::Other => {}
            }
        }
        let unspent = fencings.done.difference(spent).last();
        let halt = self
            .halt
            .as_ref()
            .filter(|halt| fencings.join.as_ref() == Some(&halt.join));
        unspent
            .filter(|_| fencings.still_out)
            .or(halt.map(|halt| &halt.id))
            .cloned()
    }
}
