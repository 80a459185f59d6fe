//! Tests of the kernel's loop devices and of their names from udev.

#![allow(clippy::unwrap_used)] // A test that panics has failed.

mod attaching;
mod bench;
mod growing;
mod udev_rules;
