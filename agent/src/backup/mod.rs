//! This node's backups. The file's format is in the crate `backup`.

pub mod hold;
pub mod last;
mod make;
pub mod names;

pub use make::{Made, make};
