//! Repairs a damaged directory with the smallest possible loss.
//!
//! [`Plan::of`] determines the steps to a directory on which dqlite starts, and what they lose; it changes nothing.
//! [`apply`] applies the steps to a copy. The caller makes the copy, and gives it the original's name once it has been
//! verified, so the original is never modified.
//!
//! Lossless steps are tried first, then restoring missing data from other directories, and only then steps that lose
//! entries.
//!
//! One kind of damage comes from a volume that was read-only for a while. dqlite then leaves open segments behind, and
//! takes them for the newest at its next start, although later entries have been closed since. Such a segment contains
//! no trace of its age. Dropping a stale one loses nothing, but staleness cannot be proven, so this repair is opt-in
//! ([`RepairTrust::Offered`], `raft repair --offered`). While the agent runs, it moves these segments away as soon as a
//! snapshot covers them ([`crate::StaleSegments`]).

mod apply;
mod encode;
mod plan;
mod rollback;
mod simulation;
mod source;

pub use apply::{ApplyError, apply};
pub use plan::{Plan, PlanError, Planned, RepairTrust, Scope};
pub use source::{Source, SourceLog};
