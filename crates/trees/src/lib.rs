//! Describes a tree of files, and compares a copy with that description.
//!
//! rsync, cp and restic each lose something in silence, and none of them notices its own losses. So whatever they have
//! copied is [walked](Walk), [paired](pair) with the description of its original, and [mended](Pair::mend) where the
//! description has all that is needed.
//!
//! A description has no sockets, which belong to processes, and no times but that of the last modification.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]

mod compare;
mod content;
mod entry;
mod error;
mod group;
mod mend;
mod passes;
#[cfg(feature = "testing")]
#[allow(clippy::unwrap_used, reason = "a part of tests")]
pub mod random;
mod stream;
mod walk;

pub use compare::{Aspect, Pair, pair};
pub use content::{Digests, GoOn, dig_holes, digest, write_sparse};
pub use entry::{Attribute, Entry, Room};
pub use error::Error;
pub use group::set_group;
pub use mend::create_sparse;
pub use passes::{load_inodes, visit_extents};
pub use stream::{Reader, Writer};
pub use walk::{Walk, is_unchanged};
