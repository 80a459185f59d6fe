//! Errors of attaching and detaching, with their remedies.

use std::io;
use std::path::{Path, PathBuf};

/// Why a file could not be attached or detached.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file does not exist.
    #[error(
        "the backing file {0:?} does not exist; make it on this node with \
         `(umask 077; fallocate -l SIZE {0:?})`, or correct backing_file in the configuration"
    )]
    Missing(PathBuf),
    /// The path is a block device.
    #[error(
        "{0:?} is a block device, which needs no loop device; give it as backing_device in the configuration"
    )]
    BlockDevice(PathBuf),
    /// Other users can write to a directory on the path, and so replace the volume's file.
    #[error(
        "others can write into {dir:?} (mode {mode:04o}, owner {owner}), and so put another file in the \
         place of {path:?}; run `chown root: {dir:?} && chmod go-w {dir:?}`, or move the file and correct \
         backing_file in the configuration"
    )]
    OpenDirectory {
        /// The backing file.
        path: PathBuf,
        /// The exposed directory.
        dir: PathBuf,
        /// The directory's permission bits.
        mode: u32,
        /// The directory owner's uid.
        owner: u32,
    },
    /// The path is a directory, a FIFO or the like.
    #[error("{0:?} is not a regular file; only a regular file can back a loop device")]
    NotRegular(PathBuf),
    /// The size is zero or not a multiple of a sector. The loop device would be smaller than the file, and DRBD would
    /// not find its internal metadata at the end.
    #[error(
        "{path:?} has {size} bytes, which is not a multiple of 512 above zero; recreate it with `fallocate -l SIZE \
         {path:?}`; if it holds data, `truncate -s %512 {path:?}` rounds it up"
    )]
    Size {
        /// The backing file.
        path: PathBuf,
        /// The file's size in bytes.
        size: u64,
    },
    /// The file is already attached in another way. Writing through two devices would destroy the data.
    #[error(
        "{path:?} is attached to {device:?} already, {how}; detach it with `losetup -d {device:?}`"
    )]
    Foreign {
        /// The backing file.
        path: PathBuf,
        /// The loop device.
        device: PathBuf,
        /// How that attachment differs.
        how: &'static str,
    },
    /// Another process holds the lock on the file.
    #[error(
        "{path:?} has been locked by another process for {seconds} s; `lslocks` shows which one. The first start \
         fills a large file with zeros, which may take minutes: `journalctl -u 'two-node-ha-loop@*'` shows the \
         progress"
    )]
    Locked {
        /// The backing file.
        path: PathBuf,
        /// How long this process has waited, in seconds.
        seconds: u64,
    },
    /// The stable name is taken by something other than a link.
    #[error("{link:?} exists and is not a link to the loop device; remove it, or move it aside")]
    LinkTaken {
        /// The path of the stable name.
        link: PathBuf,
    },
    /// The stable name does not lie below `/dev`.
    #[error("{0:?} is not a name below /dev")]
    BadLink(String),
    /// DRBD, a mount or another exclusive user has the device open.
    #[error(
        "{device:?} ({path:?}) is in use{holders}; take DRBD down first: `drbdadm down RESOURCE`"
    )]
    InUse {
        /// The backing file.
        path: PathBuf,
        /// The loop device.
        device: PathBuf,
        /// ` by NAME, NAME`, if the kernel reports the users.
        holders: String,
    },
    /// A process still has the device open. The kernel detaches the device when it is closed.
    #[error("{0:?} is still open somewhere; the kernel will detach it once it is closed")]
    StillOpen(PathBuf),
    /// The kernel has no loop devices.
    #[error("{0:?} is not there: this kernel has no loop devices; try `modprobe loop`")]
    NoLoop(PathBuf),
    /// Other processes have taken every free device before it could be attached.
    #[error(
        "no loop device could be attached: {0} times another process took the free one first; try again"
    )]
    Races(u32),
    /// Any other operation failed.
    #[error("cannot {doing} {path:?}: {error}")]
    Io {
        /// The operation.
        doing: &'static str,
        /// The file or device.
        path: PathBuf,
        /// The operating system's error.
        #[source]
        error: io::Error,
    },
}

/// Adds the operation and its object to an I/O error.
pub(crate) fn io<E: Into<io::Error>>(doing: &'static str, path: &Path) -> impl FnOnce(E) -> Error {
    move |error| Error::Io {
        doing,
        path: path.to_owned(),
        error: error.into(),
    }
}
