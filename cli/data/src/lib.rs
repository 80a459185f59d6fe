//! The commands that save, restore and compare data: backups, claims, snapshots, and the copies of a volume.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[macro_use]
extern crate two_node_ha_site;

pub mod commands;
