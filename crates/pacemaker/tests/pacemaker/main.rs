//! Tests with what Pacemaker 2.1 and 3.0 have printed.
#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod cib;
mod constraints;
mod crm_mon;
mod one_name;
mod returning;
