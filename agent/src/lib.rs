//! The agent: the daemon that observes this node, asks the planner, and takes its steps.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod act;
pub mod daemon;
pub mod forwarder;
pub mod gate;
pub mod keepers;
mod observe;
mod storage;
mod thread;
pub mod trust;
mod view;
mod workloads;

pub use keepers::lead::guard as lead_guard;
pub use storage::list_claim_directories;
