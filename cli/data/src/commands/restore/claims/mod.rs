//! Gives claims the files of a backup, or of a snapshot.
//!
//! The files go into a directory of their own, while the application runs. Only when all are compared are the volumes taken
//! away, so that no pod starts; the pods are ended; and the directories are renamed. The new directory gets its name last,
//! so the storage and Kubernetes always show what is left to do.

mod cancel;
mod choice;
mod error;
mod steps;
#[cfg(test)]
mod tests;
mod wanted;

pub use cancel::Cancel;
pub use choice::{choose, show};
pub use error::Error;
pub use steps::{Restore, begin_empty};
pub use wanted::Wanted;
