//! The commands that change the pair, with the login on the other node, the locks, and the tasks that each node carries out.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[macro_use]
extern crate two_node_ha_site;

pub mod commands;
mod first_setup;
mod joining;
pub mod older_data;
pub mod pair;
pub mod procedure;
pub mod serving;
mod snap_file;
pub mod tasks;
pub mod until_both;
mod witness;
