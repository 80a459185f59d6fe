//! Comparing a copy of a directory with its original, and the errors of copying.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use two_node_ha_command::Interrupt;

use crate::sparse::data_ranges;

/// Why a directory could not be copied.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// An operation on a file or directory failed.
    #[error("copying {path}: {source}")]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The caller has interrupted the copy.
    #[error("the copy of {path} was cancelled")]
    Interrupted {
        /// The directory that was being copied.
        path: PathBuf,
    },
    /// The copy differs from the original when both are read back.
    #[error(
        "{copy} was copied from {original} and reads back differently: either something still \
         writes to the original, or the disk under the copy is failing. Nothing was replaced"
    )]
    Differs {
        /// The original file.
        original: PathBuf,
        /// The copied file.
        copy: PathBuf,
    },
}

pub(crate) fn io_error(path: &Path) -> impl FnOnce(io::Error) -> Error + '_ {
    move |source| Error::Io {
        path: path.to_path_buf(),
        source,
    }
}

pub(crate) fn check_interrupt(interrupt: &Interrupt, path: &Path) -> Result<(), Error> {
    if interrupt.is_set() {
        return Err(Error::Interrupted { path: path.into() });
    }
    Ok(())
}

pub(crate) fn entries(directory: &Path) -> Result<Vec<fs::DirEntry>, Error> {
    let mut all = fs::read_dir(directory)
        .and_then(Iterator::collect::<io::Result<Vec<_>>>)
        .map_err(io_error(directory))?;
    all.sort_by_key(fs::DirEntry::file_name);
    Ok(all)
}

/// Compares two directories by reading them back: entries, link targets, and the content of regular files. `kept`
/// selects the regular files by name. Other kinds of files hold no data and are ignored.
pub(crate) fn compare(
    original: &Path,
    copy: &Path,
    kept: &dyn Fn(&str) -> bool,
    interrupt: &Interrupt,
) -> Result<(), Error> {
    let differs = |original: &Path, copy: &Path| Error::Differs {
        original: original.to_path_buf(),
        copy: copy.to_path_buf(),
    };
    let mut theirs = entries(copy)?.into_iter();
    for entry in entries(original)? {
        let source = entry.path();
        let kind = entry.file_type().map_err(io_error(&source))?;
        let name = entry.file_name();
        let counts =
            kind.is_dir() || kind.is_symlink() || (kind.is_file() && kept(&name.to_string_lossy()));
        if !counts {
            continue;
        }
        check_interrupt(interrupt, original)?;
        let Some(other) = theirs.next().filter(|other| other.file_name() == name) else {
            return Err(differs(&source, copy));
        };
        let target = other.path();
        let same = if kind.is_dir() {
            compare(&source, &target, kept, interrupt)?;
            true
        } else if kind.is_symlink() {
            fs::read_link(&source).map_err(io_error(&source))?
                == fs::read_link(&target).map_err(io_error(&target))?
        } else {
            same_content(&source, &target).map_err(io_error(&target))?
        };
        if !same {
            return Err(differs(&source, &target));
        }
    }
    match theirs.next() {
        Some(extra) => Err(differs(original, &extra.path())),
        None => Ok(()),
    }
}

/// Compares two files. Ranges that are holes in both files are equal and are not read.
fn same_content(one: &Path, other: &Path) -> io::Result<bool> {
    let (one, other) = (File::open(one)?, File::open(other)?);
    let (meta, theirs) = (one.metadata()?, other.metadata()?);
    if (meta.dev(), meta.ino()) == (theirs.dev(), theirs.ino()) {
        return Ok(true);
    }
    if meta.len() != theirs.len() {
        return Ok(false);
    }
    let mut ranges = data_ranges(&one, meta.len())?;
    ranges.extend(data_ranges(&other, meta.len())?);
    let (mut left, mut right) = (vec![0; 1 << 16], vec![0; 1 << 16]);
    for (mut position, end) in ranges {
        while position < end {
            let n = usize::try_from(end - position).map_or(left.len(), |n| n.min(left.len()));
            one.read_exact_at(&mut left[..n], position)?;
            other.read_exact_at(&mut right[..n], position)?;
            if left[..n] != right[..n] {
                return Ok(false);
            }
            position += n as u64;
        }
    }
    Ok(true)
}
