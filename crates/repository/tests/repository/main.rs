//! Backups with the real restic, XFS and control groups.

#![allow(clippy::unwrap_used)]

mod faults;
mod formats;
mod round_trip;
mod site;
