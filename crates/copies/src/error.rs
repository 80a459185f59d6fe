//! Errors of the operations on protected copies.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use thiserror::Error as ThisError;
use two_node_ha_config::VolumeKind;
use two_node_ha_disk::FileError;

/// Why an operation on copies failed.
#[derive(Debug, ThisError)]
pub enum Error {
    /// An operation on a file or directory failed.
    #[error(transparent)]
    Io(#[from] FileError),
    /// Another process is creating or removing copies of this resource.
    #[error(
        "another process has held {} for {:.1} s; `lslocks` shows which one",
        path.display(), waited.as_secs_f64()
    )]
    Busy {
        /// The lock file.
        path: PathBuf,
        /// How long this process has waited for the lock.
        waited: Duration,
    },
    /// No copy has this name.
    #[error("there is no copy `{name}` in {}; `{}` shows those that there are", dir.display(), volume.command("copies list"))]
    NoSuchCopy {
        /// Whose copies they are.
        volume: VolumeKind,
        /// The requested name.
        name: String,
        /// The directory of the copies.
        dir: PathBuf,
    },
    /// The copy's data or record has changed since it was made.
    #[error("the copy `{name}` is damaged: {what}")]
    Damaged {
        /// The copy's name.
        name: String,
        /// The damage, as text.
        what: String,
    },
    /// A program of LVM failed.
    #[error("{0}")]
    Lvm(String),
    /// The copy cannot be restored now.
    #[error("{0}")]
    NotNow(String),
}

/// Why no copy was made.
#[derive(Debug, ThisError)]
pub enum Refused {
    /// Copies are disabled by `hooks.copies = 0`.
    #[error("copies are turned off (hooks.copies = 0)")]
    TurnedOff,
    /// The storage is too large to be read before each resync.
    #[error("no copy is kept, because its disk has neither reflinks nor LVM snapshots")]
    NoSnapshot,
    /// Too little space is free.
    #[error(
        "a copy may need {needed}, and can use {free} of {} ({reserve} stay free for other programs); \
         free some space{}",
        path.display(), key.map(|key| format!(", or set {key} to another directory")).unwrap_or_default()
    )]
    Space {
        /// The key that would put the copy elsewhere.
        key: Option<&'static str>,
        /// Size of the copy, as text.
        needed: String,
        /// Usable free space, as text.
        free: String,
        /// Space that must stay free, as text.
        reserve: String,
        /// The directory or volume group.
        path: PathBuf,
    },
    /// The copy would not be complete in time at the measured speed.
    #[error(
        "a copy would take about {:.0} s at the measured {rate} a second, and {:.0} s were allowed",
        projected.as_secs_f64(), allowed.as_secs_f64()
    )]
    Slow {
        /// The estimated duration.
        projected: Duration,
        /// The allowed duration.
        allowed: Duration,
        /// Bytes per second, as text.
        rate: String,
    },
    /// The time limit was reached.
    #[error("no copy was ready after {:.1} s", allowed.as_secs_f64())]
    Deadline {
        /// The allowed duration.
        allowed: Duration,
    },
    /// The caller has cancelled the copy.
    #[error("the copy was cancelled for another operation; nothing of it is left")]
    Cancelled,
    /// The agent has tried, and gives this reason.
    #[error("{0}")]
    ByAgent(String),
    /// Any other operation failed.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// Adds the operation and its object to an I/O error, for `map_err`.
pub(crate) fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |source| two_node_ha_disk::io_error(doing, path)(source).into()
}
