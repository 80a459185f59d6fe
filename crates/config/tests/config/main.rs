//! Tests of the configuration: whole files, their diagnostics, and the documents that are written from its keys.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod accepted;
mod anything;
mod application;
mod compare;
mod datastore;
mod defaults;
mod devices;
mod diagnostics;
mod example;
mod families;
mod keys;
mod manual;
mod released;
mod secrets;
mod storage;
