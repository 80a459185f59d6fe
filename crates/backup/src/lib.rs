//! The keys of a datastore in a file, and the way back.
//!
//! A backup is read through etcd's API at one revision, and restored through that API as the differences to what is
//! there. Copying a database's files back would turn its revision back, which watchers do not notice, and would bring
//! the identity of a member with it. This way one file fits both datastores, and any two nodes.
//!
//! Datastore and file have the keys in the same order, so no function holds more than a page of each.

pub mod bolt;
mod error;
mod file;
mod gzip;
mod keys;
pub mod namespace;
pub mod objects;
mod restore;
mod snapshot;
mod summary;

pub use error::Error;
pub use file::{Contents, Manifest, Origin, read, read_manifest, write, write_plain};
pub use keys::{Change, END, Entry, FIRST, HEALTH, KeyStore, Page};
pub use restore::{Counts, Plan, plan, restore};
pub use snapshot::Snapshot;
pub use summary::{Summary, Weight};
