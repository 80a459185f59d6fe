//! Tests that read snapshots, and restore backups.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod namespace;
mod restored;
mod snapshot;
