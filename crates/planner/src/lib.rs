//! The decisions of two-node-ha, as pure functions and plain values. [`plan`](mod@plan) turns an
//! [observation](observation) and the [records](record) of a node into its next steps. [`machine`] decides when to
//! observe and to act, and [`report`] is what an agent reports to its peer. Nothing here uses a thread, a clock, a path
//! or a file.

pub mod claims;
pub mod condition;
mod decision;
pub mod encryption;
pub mod fitness;
pub mod images;
pub mod keepers;
mod log;
pub mod machine;
pub mod newest;
pub mod observation;
pub mod plan;
pub mod printable;
pub mod record;
pub mod report;
pub mod returning;
pub mod split_brain;
mod step;
#[cfg(test)]
mod tests;
pub mod workloads;
#[cfg(any(test, feature = "world"))]
pub mod world;

pub use decision::{Decision, State};
pub use plan::plan;
pub use step::{Step, Target};
pub use two_node_ha_config::Database;
