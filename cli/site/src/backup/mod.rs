//! This node's backups. The file's format is in the crate `backup`.

pub mod file;
pub mod make;
pub mod names;
pub mod place;
pub mod repository;
pub mod snapshot;
mod unpack;
pub mod whole;

pub use make::{Made, make};
