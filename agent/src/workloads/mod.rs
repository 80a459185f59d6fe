//! Moves the pods of a node that is off. It works beside the planner's machine, and never delays the
//! voter: a failure is a warning, and is tried again.

mod ended_leaders;
pub mod idle_leases;
mod ledger_file;
mod mover;
mod reboot;
pub mod role_change;
mod slow_steps;
mod state;
#[cfg(test)]
mod tests;
mod thread;
mod tracker;
mod voter_label;
mod watchdog;
mod withdrawal;

pub use state::{Situation, WorkloadState};
pub use thread::run;
