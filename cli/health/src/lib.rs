//! The state of both nodes, and what is wrong with it.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[macro_use]
extern crate two_node_ha_site;

#[cfg(test)]
mod channels;
pub mod commands;
pub mod conditions;
pub mod copy;
pub mod doctor;
pub mod gather;
mod newest;
mod outlook;
pub mod picture;
pub mod quorum;
pub mod silence;
#[cfg(any(test, feature = "testing"))]
pub mod situations;

pub use gather::picture_of;
pub use outlook::Outlook;
