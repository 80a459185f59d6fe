//! The state of both nodes, and what is wrong with it.

#[cfg(test)]
mod channels;
pub mod conditions;
pub mod copy;
pub mod gather;
mod newest;
mod outlook;
pub mod picture;
pub mod quorum;
pub mod silence;
#[cfg(test)]
pub mod situations;

pub use gather::picture_of;
pub use outlook::Outlook;
