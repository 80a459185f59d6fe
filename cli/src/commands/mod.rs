//! The small commands, one file each. The others are in `commands` of the crates beside `src`.

pub mod clear;
pub mod completions;
pub mod peer;
pub mod render;
pub mod timeline;
