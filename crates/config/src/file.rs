//! Reads a configuration file. Only this module touches the system, and it only reads. Agent, generator and hooks share
//! it, so that all three judge a file in the same way.

use std::fs::File;
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::SystemTime;

use rustix::fs::{Mode, OFlags};

/// Maximum file size in bytes.
const SIZE_LIMIT: u64 = 1 << 20;

/// A configuration file and its content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigFile {
    /// The file name shown in messages.
    pub name: String,
    /// The content.
    pub content: FileContent,
}

/// The content of a configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileContent {
    /// Neither a file nor a symbolic link exists at the path.
    Missing,
    /// The file cannot be read. Contains the reason.
    Unreadable(String),
    /// The file was read.
    Read {
        /// The file's contents.
        bytes: Vec<u8>,
        /// When the file was last written, if the file system has that time.
        modified: Option<SystemTime>,
    },
}

/// Reads the file at `path`; `name` is its name in messages. A boot, a failover or DRBD's kernel module waits for the
/// result, so FIFOs, devices and oversized files are rejected.
#[must_use]
pub fn read(path: &Path, name: &str) -> ConfigFile {
    let content = match content(path) {
        Ok((bytes, modified)) => FileContent::Read { bytes, modified },
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // A dangling link may point into a file system that is not mounted yet, so it does not count as a missing
            // file.
            if path.symlink_metadata().is_err() {
                FileContent::Missing
            } else {
                FileContent::Unreadable(format!(
                    "{error}; it is a link, and its target may not be mounted yet"
                ))
            }
        }
        Err(error) => FileContent::Unreadable(error.to_string()),
    };
    ConfigFile {
        name: name.to_owned(),
        content,
    }
}

/// Whether other users than the owner may read the file at `path`.
pub(crate) fn others_may_read(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|meta| meta.permissions().mode() & 0o044 != 0)
}

fn content(path: &Path) -> io::Result<(Vec<u8>, Option<SystemTime>)> {
    // Open first and check the descriptor, so that the path cannot be swapped in between. `NONBLOCK` is needed because
    // opening a FIFO without a writer blocks, and so may opening a device.
    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::NONBLOCK | OFlags::NOCTTY;
    let file = File::from(rustix::fs::open(path, flags, Mode::empty())?);
    let meta = file.metadata()?;
    if meta.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    if !meta.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let mut bytes = Vec::new();
    file.take(SIZE_LIMIT + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > SIZE_LIMIT {
        return Err(io::Error::other(format!(
            "it is larger than {} KiB, too large for a configuration",
            SIZE_LIMIT >> 10
        )));
    }
    Ok((bytes, meta.modified().ok()))
}
