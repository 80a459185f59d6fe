//! The real binary: whole trees of its output, the sandbox in which systemd runs it, and systemd's checks of its units.

#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod common;
mod golden;
mod sandbox;
mod security;
mod verify;
