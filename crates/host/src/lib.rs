//! This machine: systemd, the snap and its containerd, processes, mounts, locks, and the records on its disk.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod backing_disk;
pub mod certificates;
pub mod claim_snapshots;
pub mod claims_clone;
pub mod connection;
pub mod containerd;
pub mod crypttab;
pub mod disk_counters;
pub mod disk_health;
pub mod freezer;
pub mod holder;
pub mod http;
pub mod links;
pub mod live;
pub mod lock;
pub mod mounts;
pub mod oom;
pub mod proc_text;
pub mod process;
pub mod random;
mod restarts;
#[cfg(any(test, feature = "testing"))]
pub mod scripted_systemd;
pub mod shell;
pub mod snap;
pub mod socket;
pub mod store;
pub mod systemctl;
pub mod systemd;
pub mod volume_size;
pub mod wait;
