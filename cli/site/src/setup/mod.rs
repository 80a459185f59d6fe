//! Generates the files and resources of DRBD, Corosync, Pacemaker and multipathd, and compares them with what is
//! installed.

pub mod aliases;
pub mod change;
pub mod cluster;
pub mod configuration;
pub mod dated;
pub mod device;
pub mod file;
pub mod forwarder;
pub mod found;
pub mod offline_volume;
pub mod reader;
pub mod rendered;
pub mod saved_cib;
pub mod swap;
pub mod watchdog;
