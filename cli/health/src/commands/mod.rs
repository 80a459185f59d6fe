//! The commands that say how the pair is, one file or folder each.

pub mod check;
pub mod doctor;
pub mod metrics;
pub mod notify;
pub mod plan;
pub mod status;
