//! Backups of the datastore and the claims in a repository of restic, and [clones](cloner) of claims that stay on the storage.
//!
//! A backup is two snapshots that share a tag. The first has `/claims/NAMESPACE/NAME`. The second has `/datastore.tar`,
//! `/claims.json` and `/descriptions`, and is made only if the first is sound: restic also leaves a snapshot when it has
//! failed to read files. Marking the first one instead would need an exclusive lock, and the right to delete.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod catalog;
mod cause;
pub mod cloner;
mod cloning;
mod descriptions;
pub mod environment;
mod error;
pub mod fetch;
pub mod fill;
mod inventory;
mod judging;
mod locks;
pub mod manifest;
mod program;
mod restic;
pub mod retention;
mod secrets;
pub mod selection;
pub mod send;
pub mod sender;
mod upkeep;

pub use cause::shorten;
pub use error::Error;
pub use restic::Restic;
