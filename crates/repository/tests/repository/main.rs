//! Backups with the real restic, XFS and control groups. `TWO_NODE_HA_TEST_RESTIC` names another restic.

#![allow(clippy::unwrap_used)]

mod exactness;
mod faults;
mod formats;
mod round_trip;
mod sharing;
mod site;
mod snapshots;
