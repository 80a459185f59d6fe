//! A disk fails, returns with its data, or is replaced by an empty one, at any moment and beside other faults.
//!
//! The model has DRBD 8.4's disk states and metadata, and the real decisions of the keeper of the lead, of the handlers'
//! records and of fence-peer. It has no machine: a primary that reaches a current disk counts as the voter, and the
//! number of writes has no limit. The agents may be late by any time. A few orders of events are left out: see [`assumptions`].
//!
//! It also takes this for granted:
//!
//! - The system's disk keeps the record, and the routing rules can be set. A keeper's step follows its observation at
//!   once; only the peer's answer may be old.
//! - Corosync and ssh fail only with a node's power, and a fencing succeeds. A partition is a cut of DRBD's cable and
//!   then of one node's power.
//! - A resync ends on both nodes at once, so no copy is unconfirmed.
//! - A disk that returns has all that was written to it.
//! - No node serves a disk whose writes a person has given up. The epoch sees to that, on a node that has seen it.
//!
//! A person is needed after a split brain, and while the missing disk is that of a node that may have written alone.
//! If both disks have failed, both may have to return.

mod alone;
mod assumptions;
mod drbd;
mod events;
mod fence_peer;
mod handlers;
mod history;
mod keepers;
mod pacemaker;
mod promises;
mod search;
mod tests;
mod world;
