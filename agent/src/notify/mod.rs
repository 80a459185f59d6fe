//! Messages to a person: when one is due, and how it is sent.

pub mod memory;
pub mod send;
