//! What the tests of all commands begin with.
#![allow(clippy::unwrap_used, reason = "a supply of tests")]

pub mod watchdog;
pub mod witness;
