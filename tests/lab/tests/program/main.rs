//! Tests of the lab's program that boot no node.

#![allow(clippy::unwrap_used)] // A test that panics has failed.

#[cfg(target_arch = "x86_64")]
mod preload;
mod priority;
mod skips;
