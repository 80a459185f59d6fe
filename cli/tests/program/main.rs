//! Tests of the program `two-node-ha`, as people and units call it.
#![allow(clippy::expect_used, clippy::unwrap_used)] // A test that panics has failed.

mod backup;
mod claims;
mod configuration;
mod copies;
mod forwarder;
mod give_up;
mod internal;
mod manual;
mod output;
mod raft;
mod raft_archives;
#[path = "../../../crates/dqlite/tests/dqlite/real/mod.rs"]
mod real;
mod release;
mod released;
mod released_upgrade;
mod render;
mod second;
mod terminal;
mod worker;
