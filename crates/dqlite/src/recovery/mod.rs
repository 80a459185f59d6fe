//! Forces a new raft configuration in which this node is the only voter, after the old voters are lost. This does the
//! raft part of `k8sd cluster-recover`, in place.
//!
//! [`Plan::of`] only reads. [`apply`] does what `raft_recover` of libdqlite does (`uvRecover` in `uv.c`,
//! `uvSegmentLoadOpen` and `uvSegmentCreateClosedWithConfiguration` in `uv_segment.c`, equal in 1.11 and 1.18). Every
//! open segment is cut off after its last entry and becomes a closed one, unused segments are removed, and a closed
//! segment with one CHANGE entry is added, which contains the new configuration. The caller writes `info.yaml` and
//! `cluster.yaml`.
//!
//! Four things differ from libdqlite:
//! - The new entry has the log's term, see [`Plan::term`]. With libdqlite it always has term 1.
//! - The new segment gets its final name only once it is complete and durable. libdqlite writes it under its final
//!   name; after a crash there, dqlite may not start, or not with all entries.
//! - The snapshot's data file is not read, so that a recovery takes equally long for large and small databases.
//!   libdqlite loads it.
//! - Damage that libdqlite would silently move away as `corrupt-*`, with the entries in it, is refused.
//!
//! After an interruption at any point the log is unchanged, or has the new entry at its end; no entry is ever lost.
//! Planning and applying again completes the recovery without adding a second entry.

mod apply;
mod configuration;
mod plan;

pub use apply::{ApplyError, RecoveryStats, apply};
pub use configuration::{MembershipError, sole_voter};
pub use plan::{Closing, Plan, PlanError};
