//! This node's backups. The file's format is in the crate `backup`.

mod make;
pub mod names;
pub mod place;
pub mod repository;
pub mod snapshot;
mod unpack;

pub use make::{Made, make};
pub use unpack::unpack;
