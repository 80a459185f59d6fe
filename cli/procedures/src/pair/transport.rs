//! The interface to ssh and to the workers.

use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_node::Paths;

use crate::tasks::{Answer, Ask};

pub trait Transport {
    /// Starts the worker on this node. Fails if the node is locked.
    fn start_worker(&self) -> Result<Box<dyn Channel>, String>;

    fn log_in(&self, destination: &str, paths: &Paths) -> Result<Box<dyn Remote>, String>;
}

/// A login on another host.
pub trait Remote {
    /// `uname -n`
    fn host(&self) -> &str;

    /// A call of a program there, with the rights of root. The arguments arrive unchanged.
    fn call(&self, words: &[&str], deadline: Duration) -> Call;

    /// Starts the worker there.
    fn start_worker(&self) -> Result<Box<dyn Channel>, String>;
}

/// A worker, which answers in the order of the questions, and ends when this is dropped.
pub trait Channel {
    fn send(&self, ask: &Ask) -> Result<(), String>;

    fn receive(&self, within: Duration) -> Result<Answer, String>;
}
