//! The mark `FILE.growing` beside a backing file whose new part DRBD has not seen yet. It has the size from before.
//!
//! DRBD's metadata is at the old end meanwhile. After a power cut the new part is cut off again. drbdmeta could move
//! the metadata instead, but drbd-utils 9.22 shifts the bitmap when it does, and a resync then skips blocks.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use crate::{atomic, effects};

/// The least by which a volume grows, in bytes. A file system may leave less than this unused at its end.
pub const SMALLEST_STEP: u64 = 16 << 20;

/// DRBD's superblock is the last whole block of this size.
const BLOCK: usize = 4096;

fn mark_of(path: &Path) -> io::Result<PathBuf> {
    let mut name = path.canonicalize()?.into_os_string();
    name.push(".growing");
    Ok(name.into())
}

/// Records the size that DRBD knows, before the file is extended.
pub fn begin(path: &Path, size: u64) -> io::Result<()> {
    atomic::replace(&mark_of(path)?, format!("{size}\n").as_bytes())
}

/// Removes the mark, durably.
pub fn end(path: &Path) -> io::Result<()> {
    let mark = mark_of(path)?;
    if !mark.exists() {
        return Ok(());
    }
    effects::remove_file(&mark)?;
    mark.parent().map_or(Ok(()), effects::sync_directory)
}

/// The size from before, if the file is marked and DRBD has not moved to its new end.
pub fn old_size(path: &Path, file: &File) -> io::Result<Option<u64>> {
    let mark = match fs::read(mark_of(path)?) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        mark => mark?,
    };
    let size = file.metadata()?.len();
    let old = String::from_utf8_lossy(&mark).trim().parse().ok();
    let Some(old) = old.filter(|old| (BLOCK as u64..size).contains(old)) else {
        return Ok(None);
    };
    Ok((ends_with_zeros(file, size)? && !ends_with_zeros(file, old)?).then_some(old))
}

fn ends_with_zeros(file: &File, size: u64) -> io::Result<bool> {
    let mut block = [0; BLOCK];
    file.read_exact_at(&mut block, (size / BLOCK as u64 - 1) * BLOCK as u64)?;
    Ok(block == [0; BLOCK])
}

/// Cuts the new part off, unless DRBD uses it, and removes the mark. No loop device may have the new size. Returns
/// whether the file has shrunk.
pub fn take_back(path: &Path, file: &File) -> io::Result<bool> {
    let old = old_size(path, file)?;
    if let Some(old) = old {
        effects::set_size(file, old)?;
        effects::sync(file)?;
    }
    end(path)?;
    Ok(old.is_some())
}
