//! Nodes below a temporary directory, for the tests of this crate and of those that use it.

#![allow(clippy::unwrap_used, clippy::new_without_default)]

pub mod microk8s;
mod node;

pub use node::*;
