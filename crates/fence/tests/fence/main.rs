//! The decision of fence-peer. Whole calls, with DRBD's and Pacemaker's own texts, are tested in `hooks`.
#![allow(clippy::unwrap_used)]

mod decisions;
mod interleavings;
mod words;
