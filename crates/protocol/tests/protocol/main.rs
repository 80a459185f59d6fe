//! Tests of the agents' messages: their format, and their size.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod claims;
mod contract;
mod largest;
