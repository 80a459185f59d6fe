//! Crash-safe file system operations. Each function leaves either the old or the new state, also after a crash, and the
//! new state is durable when the function returns.
//!
//! All functions are built on the primitives in [`effects`]. The test-only feature [`power`] can simulate a power cut
//! before each primitive.

pub mod access;
pub mod atomic;
pub mod beneath;
mod change;
mod compare;
pub mod effects;
mod fault;
mod file_error;
pub mod growing;
pub mod immutable;
pub mod link;
pub mod linked_copy;
pub mod lock;
#[cfg(any(test, feature = "power"))]
#[allow(clippy::unwrap_used, reason = "a part of tests")]
pub mod power;
pub mod space;
mod sparse;
mod sys;
pub mod tree;

pub use compare::Error;
pub use effects::sync_directory;
pub use file_error::{FileError, io_error, show_path};
pub use sparse::{SparseReader, find_data};

use std::io;
use std::path::Path;

/// Creates a directory and its missing parents with mode 0700, durably. An existing directory is left as it is.
pub fn private_directory(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let parent = path.parent().unwrap_or(Path::new("/"));
    private_directory(parent)?;
    match effects::make_directory(path, 0o700) {
        // Another process has created the directory meanwhile.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => Ok(()),
        Err(error) => Err(error),
        // The directory's own name must be durable before anything below it is.
        Ok(()) => effects::sync_directory(parent),
    }
}

/// The entries of a directory; none if it does not exist.
pub fn list_if_there(path: &Path) -> io::Result<Vec<std::fs::DirEntry>> {
    match std::fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.collect(),
    }
}

/// Renames within one file system, and syncs both parent directories.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    effects::rename(from, to)?;
    sync_sides(from, to)
}

/// Renames like [`rename`], but fails with `EEXIST` if the new name is taken, even by an empty directory.
pub fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    effects::rename_new(from, to)?;
    sync_sides(from, to)
}

fn sync_sides(from: &Path, to: &Path) -> io::Result<()> {
    let (from, to) = (from.parent(), to.parent());
    // If both paths have the same parent, sync it only once: each flush waits for the disk, and on a replicated volume
    // for the peer's disk too.
    let sides = [from, to.filter(|to| Some(*to) != from)];
    sides
        .into_iter()
        .flatten()
        .try_for_each(effects::sync_directory)
}

/// Removes a file if it exists.
pub fn remove_file_if_there(path: &Path) -> io::Result<()> {
    match effects::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_removed_where_there_is_one_and_what_cannot_be_removed_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("mark");
        std::fs::write(&path, "").unwrap();
        for _ in 0..2 {
            remove_file_if_there(&path).unwrap();
            assert!(!path.exists());
        }
        std::fs::create_dir(&path).unwrap();
        let error = remove_file_if_there(&path).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::IsADirectory);
    }
}
