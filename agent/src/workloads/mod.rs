//! Moves the pods of a node that is off. It works beside the planner's machine, and never delays the
//! voter: a failure is a warning, and is tried again.

pub mod cached_client;
pub mod idle_leases;
mod ledger_file;
mod mover;
mod slow_steps;
mod state;
#[cfg(test)]
mod tests;
mod thread;
mod tracker;
mod watchdog;

pub use state::{Situation, WorkloadState};
pub use thread::run;
