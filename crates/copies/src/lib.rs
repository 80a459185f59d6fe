//! Protected copies of the data below DRBD: creating, listing, verifying, restoring and removing them.
//!
//! A copy is made just before this node's data is overwritten: by a resync, by the resolution of a split brain, or by a
//! restore. The copy contains the *backing* data including DRBD's own metadata at the end, so that the exact state can
//! be restored.
//!
//! | method | requires | cost |
//! |---|---|---|
//! | reflink (`FICLONE`) | backing file on btrfs or XFS | milliseconds |
//! | LVM snapshot | backing device is a logical volume | a process |
//! | sparse copy | nothing | reads everything, writes what is not zero |
//!
//! The directory ([`Config`]'s `hooks.copy_dir`, 0700) contains `NAME.img` (not for LVM snapshots) and `NAME.json`
//! ([`Record`]) for each copy. The record is the last file to get its final name and the first to lose it, so that
//! every listed copy is complete. The next call removes what a crash has left under other names. Each resource has one
//! lock, which the kernel releases when its holder dies.
//!
//! This crate never changes the state of DRBD.

mod drop;
mod error;
pub mod extended;
pub mod lead;
mod limits;
mod lvm;
mod make;
mod metadata;
mod open;
mod pace;
pub mod postponed;
mod record;
mod restore;
mod resync;
mod source;
mod space;
mod sparse;
mod store;
mod sys;
pub mod unconfirmed;
pub mod witness_connection;

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use two_node_ha_command::{Runner, System};
use two_node_ha_config::{Config, VolumeKind};

pub use error::{Error, Refused};
pub use limits::{Limits, Progress};
pub use metadata::Generation;
pub use open::{Holder, holders};
pub use record::{CopyReason, Method, Record, VERSION};
pub use restore::{Restored, Target};
pub use resync::{Cleanup, LocalDisk, Protection};
pub use source::generation_on;
pub use sparse::Digest;
pub use store::{Copy, Listing};

/// The protected copies of one resource on this node.
pub struct Copies {
    /// The resource's name.
    resource: String,
    /// The directory of the copies.
    dir: PathBuf,
    /// The backing data: a regular file or a block device.
    backing: PathBuf,
    /// How many copies from before a resync are kept; 0 disables copies.
    keep: u32,
    /// For the storage, only a reflink or a snapshot is tried before a resync.
    volume: VolumeKind,
    /// Root directory for all paths; tests use another than `/`.
    root: PathBuf,
    runner: Box<dyn Runner>,
}

impl Copies {
    /// The protected copies of the configured resource. Accesses no file yet. Tests use another `root` than `/`.
    #[must_use]
    pub fn open(config: &Config, root: &Path) -> Self {
        let backing = config.volume.backing.path();
        let rooted = |path: &Path| root.join(path.strip_prefix("/").unwrap_or(path));
        Self {
            resource: config.volume.resource.clone(),
            dir: rooted(&config.hooks.copy_dir),
            backing: rooted(backing),
            keep: config.hooks.copies,
            volume: config.volume.kind(),
            root: root.to_owned(),
            runner: Box::new(System::new()),
        }
    }

    /// Replaces the runner for LVM's programs.
    #[must_use]
    pub fn with_runner(mut self, runner: Box<dyn Runner>) -> Self {
        self.runner = runner;
        self
    }

    /// The resource's name.
    #[must_use]
    pub fn resource(&self) -> &str {
        &self.resource
    }

    /// The directory of the copies.
    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The path of the backing data.
    #[must_use]
    pub fn backing(&self) -> &Path {
        &self.backing
    }

    /// Whether the backing data is a logical volume, or a file on a kind of file system that has reflinks.
    #[must_use]
    pub fn may_have_snapshots(&self) -> bool {
        use nix::sys::statfs::{BTRFS_SUPER_MAGIC, XFS_SUPER_MAGIC, statfs};
        match source::Source::open(&self.backing) {
            Ok(source) if source.device => lvm::is_volume(&self.root, source.rdev),
            _ => statfs(&self.backing).is_ok_and(|found| {
                [BTRFS_SUPER_MAGIC, XFS_SUPER_MAGIC].contains(&found.filesystem_type())
            }),
        }
    }

    /// How many copies from before a resync are kept.
    #[must_use]
    pub fn keep(&self) -> u32 {
        self.keep
    }
}

impl std::fmt::Debug for Copies {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Copies")
            .field("resource", &self.resource)
            .field("dir", &self.dir)
            .field("backing", &self.backing)
            .field("keep", &self.keep)
            .finish_non_exhaustive()
    }
}
