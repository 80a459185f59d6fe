//! The state of both nodes, and what is wrong with it.

pub mod gather;
mod newest;
pub mod picture;
pub mod quorum;
pub mod silence;
#[cfg(test)]
pub mod situations;

pub use gather::picture_of;
