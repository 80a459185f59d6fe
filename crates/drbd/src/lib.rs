//! DRBD's state as typed values: one model for the 8.4 of mainline kernels and for LINBIT's DRBD 9.
//!
//! [`parse_events2`], [`Event`] and [`parse_proc_drbd`] turn text into values.
//! [`query`] is the only interface to the running system. That module only reads, using calls that are safe everywhere,
//! inside a handler too. No code in this crate changes DRBD's state, and [`ReadOnly`] is a runner that refuses all
//! calls of DRBD's programs that could.
//!
//! No input makes the parsers panic. A state name that this crate does not know is kept as `Unrecognised`, and never
//! mistaken for a known one.

mod apply;
mod copy_tracker;
mod event;
mod generation;
mod handler;
pub mod isolation;
pub mod lead;
mod model;
mod proc;
pub mod query;
mod read_only;
pub mod request;
mod states;
mod string_enum;

pub use apply::parse_events2;
pub use copy_tracker::{CopyEvent, CopySide, CopyTracker};
pub use event::{Event, Key, ParseError, Snapshot, Target};
pub use generation::{Generation, Version};
pub use handler::{Decision, Handler};
pub use model::{Path, Peer, PeerVolume, Resource, State, Volume};
pub use proc::{ProcDrbd, ProcMinor, parse_proc_drbd};
pub use read_only::ReadOnly;
pub use states::{ConnectionState, DiskState, ReplicationState, Role, Suspension};
