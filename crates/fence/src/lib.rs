//! The answers of DRBD's handlers, and the decision of fence-peer: plain values, without a clock or I/O.
//!
//! The handlers' program observes, executes each decision, and observes again. The planner's exploration of two nodes
//! uses the same decision.

pub mod answer;
pub mod decide;
mod disks;
mod reasons;
pub mod situation;
mod view;

pub use decide::decide;
pub use disks::{Data, Disks};
pub use view::{ConstraintState, KnownNodes, Subject, View};
