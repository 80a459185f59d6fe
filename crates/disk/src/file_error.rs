//! The error of a system call on a file.

use std::io;
use std::path::{Path, PathBuf};

/// A system call on a file or a directory has failed.
#[derive(Debug, thiserror::Error)]
#[error("cannot {doing} {}: {source}", path.display())]
pub struct FileError {
    /// A verb, such as `read`.
    pub doing: &'static str,
    /// Its object.
    pub path: PathBuf,
    /// The kernel's answer.
    pub source: io::Error,
}

/// Adds the operation and its object to an I/O error, for `map_err`.
pub fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> FileError {
    move |source| FileError {
        doing,
        path: path.to_owned(),
        source,
    }
}
