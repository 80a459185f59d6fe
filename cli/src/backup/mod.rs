//! This node's backups. The file's format is in the crate `backup`.

mod make;
pub mod names;
pub mod snapshot;

pub use make::{Made, make};
