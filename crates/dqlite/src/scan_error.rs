//! Errors of reading a state directory.

use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use two_node_ha_disk::FileError;

/// Maximum number of scan attempts while the directory keeps changing.
pub(crate) const ATTEMPTS: u32 = 20;

/// Why a directory could not be read.
#[derive(Debug, Error)]
pub enum ScanError {
    /// A file or directory cannot be read.
    #[error(transparent)]
    Io(#[from] FileError),
    /// A file has the unsupported format 2.
    #[error(
        "{} has format 2, which only builds of dqlite with DQLITE_NEXT write, and which cannot be checked",
        .0.display()
    )]
    Next(PathBuf),
    /// A node changes the directory faster than it can be read.
    #[error(
        "{} has changed while it was read, {ATTEMPTS} times in a row: stop the node, or read a copy",
        .0.display()
    )]
    Unsettled(PathBuf),
}

pub(crate) fn io_error(path: &Path) -> impl Fn(io::Error) -> ScanError + '_ {
    |source| two_node_ha_disk::io_error("read", path)(source).into()
}
