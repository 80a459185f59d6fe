//! Backups of the datastore and the claims in a repository of restic.
//!
//! A backup is two snapshots that share a tag. The first has `/claims/NAMESPACE/NAME`. The second has `/datastore.tar` and
//! `/claims.json`, and is made only if the first is sound: restic also leaves a snapshot when it has failed to read
//! files. Marking the first one instead would need an exclusive lock, which a dead voter's lock forbids for half an hour.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod catalog;
mod cloning;
pub mod environment;
mod error;
pub mod fetch;
mod inventory;
pub mod manifest;
mod program;
mod restic;
mod selection;
pub mod send;
mod upkeep;

pub use error::Error;
pub use restic::Restic;
