//! The channel between the two agents: typed requests over ssh, with one forced command.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod client;
pub mod keys;
pub mod next_key;
mod numbered;
pub mod server;
pub mod sessions;
