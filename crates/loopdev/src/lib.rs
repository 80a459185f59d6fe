//! Attaches a backing file to a loop device, idempotently.
//!
//! The same file is never attached twice: an existing attachment is found by device and inode, not by name. A udev rule
//! gives the loop device its stable name (such as `/dev/lodrbd`); without udev, this crate creates the name.

mod attach;
mod blocks;
mod detach;
mod error;
mod grow;
mod link;
mod map;
mod private;
mod status;
mod sys;

use std::path::{Path, PathBuf};

pub use attach::{AttachRequest, Attached, attach};
pub use detach::{Detached, detach};
pub use error::Error;
pub use grow::{extend, use_whole_file};
pub use link::Link;
pub use status::{Device, status};

/// Paths of the system's directories. Only tests use others than [`Host::default`].
#[derive(Debug, Clone)]
pub struct Host {
    /// `/dev`
    pub dev: PathBuf,
    /// `/sys`
    pub sys: PathBuf,
    /// `/run/two-node-ha/loop`: the stable names for the udev rule.
    pub map: PathBuf,
    /// `/run/udev/control`: exists while udev runs.
    pub udev: PathBuf,
}

impl Host {
    /// The system's directories below `root`. `/sys` is always the real one.
    #[must_use]
    pub fn rooted(root: &Path) -> Self {
        Self {
            dev: root.join("dev"),
            sys: PathBuf::from("/sys"),
            map: root.join("run/two-node-ha/loop"),
            udev: root.join("run/udev/control"),
        }
    }
}

impl Default for Host {
    fn default() -> Self {
        Self::rooted(Path::new("/"))
    }
}
