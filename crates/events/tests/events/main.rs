//! Tests of the handlers' events: their format, and the directory that holds them.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod contract;
mod store;
