//! Tests of the evidence: its format, and its files.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod contract;
mod files;
