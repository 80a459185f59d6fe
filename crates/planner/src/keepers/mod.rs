//! The decisions of the keepers. Each looks after one thing beside the [machine](crate::machine), which must not wait
//! for it. Its `decide` is a function of its `View`, and is called anew after every step.

// An item whose name says all has no comment.
#![allow(missing_docs)]

pub mod address;
pub mod backup;
pub mod confirmation;
pub mod connection;
pub mod controllers;
pub mod corosync;
pub mod detour;
pub mod disk;
pub mod encryption;
pub mod fitness;
pub mod floating;
pub mod images;
pub mod late_disk;
pub mod lead;
pub mod links;
pub mod quorum;
pub mod relief;
pub mod resolution;
pub mod resync;
pub mod score;
pub mod stall;
pub mod storage;
#[cfg(test)]
mod tests;

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A keeper's decision. Each text is the reason; a duration says when to look again although nothing has happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next<S> {
    /// All is well.
    Rest(&'static str),
    Wait(String, Duration),
    /// It is left to a person.
    Blocked(String, Duration),
    Take(S, String),
}

fn take<S>(step: S, why: &str) -> Next<S> {
    Next::Take(step, why.into())
}

/// One change by a keeper.
pub trait Step {
    fn describe(&self) -> String;

    /// Whether it must not run beside a handler, or beside such a step of another keeper of the volume.
    fn uses_drbd(&self) -> bool {
        false
    }
}

/// What a keeper is doing or about to do, for `plan`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Intent {
    pub keeper: String,
    /// Its DRBD resource, if it has one.
    pub resource: Option<String>,
    pub reason: String,
    pub step: Option<String>,
}
