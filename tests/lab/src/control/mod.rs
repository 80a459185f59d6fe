//! The lab's guest service in a node, at the other end of a serial line.

pub mod fence;
pub mod guest;
mod output;
pub mod wire;
