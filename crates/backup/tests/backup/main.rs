//! Tests that read snapshots, and restore backups.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod restored;
mod snapshot;
