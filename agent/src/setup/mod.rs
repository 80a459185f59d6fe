//! The files and resources for other programs, and their differences to the configuration.

pub mod change;
pub mod cluster;
pub mod device;
pub mod file;
pub mod forwarder;
pub mod rendered;
