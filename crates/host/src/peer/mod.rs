//! The channel between the two agents: typed requests over ssh, with one forced command.

pub mod client;
pub mod keys;
pub mod next_key;
mod numbered;
pub mod server;
pub mod sessions;
