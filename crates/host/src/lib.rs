//! This machine: systemd, the snap, mounts and locks, the records on its disk, and the channel to its peer.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod backing_disk;
pub mod certificates;
pub mod claim_snapshots;
pub mod claims_clone;
pub mod conditions;
pub mod connection;
pub mod containerd;
pub mod crypttab;
pub mod detour;
pub mod disk_counters;
pub mod disk_health;
pub mod encryption;
pub mod freezer;
pub mod holder;
pub mod http;
pub mod hung_drbd;
pub mod links;
pub mod live;
pub mod lock;
pub mod mounts;
pub mod network;
pub mod oom;
pub mod pause;
pub mod peer;
pub mod peer_ports;
pub mod probe;
pub mod proc_text;
pub mod quorum;
pub mod random;
pub mod release;
mod restarts;
#[cfg(any(test, feature = "testing"))]
pub mod scripted_systemd;
pub mod shell;
pub mod shut_links;
pub mod snap;
pub mod socket;
pub mod store;
pub mod systemctl;
pub mod systemd;
pub mod tls;
mod updates;
pub mod volume_size;
pub mod wait;
