//! Tests with what DRBD 8.4 and 9 have printed.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod copy_tracker;
mod request;
mod robust;
mod v84;
mod v9;
