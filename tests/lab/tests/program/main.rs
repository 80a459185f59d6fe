//! Tests of the lab's program that boot no node.

#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod priority;
mod skips;
