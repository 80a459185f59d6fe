//! Observation: reads everything that a decision depends on from the system.

pub mod evidence;
pub mod node;
pub mod split_brain;
pub mod units;
pub mod volume;
pub mod volume_access;
