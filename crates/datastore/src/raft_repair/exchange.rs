//! Exchanges a directory for its repaired copy.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use two_node_ha_disk::io_error;
use two_node_ha_disk::{self as disk, effects};

use super::journal::{Inode, Journal, Phase};
use super::{Error, STATE, not_in_use};

/// Whether the directory is the repaired copy.
pub(super) fn is_done(dir: &Path, journal: &Journal) -> Result<bool, Error> {
    Ok(Some(Inode::of(dir)?) == journal.other)
}

/// Makes the exchange durable and records it.
pub(super) fn settle(dir: &Path, aside: &Path, journal: &Journal) -> Result<(), Error> {
    for side in [dir.parent().unwrap_or(dir), aside] {
        disk::sync_directory(side).map_err(io_error("sync", side))?;
    }
    let mut journal = journal.clone();
    journal.phase = Phase::Done;
    journal.write(aside)
}

/// A file's name, inode, size, and time of its last change in seconds and nanoseconds.
pub type Fingerprint = (String, u64, u64, i64, i64);

/// The fingerprints of a directory's files, which show whether they have changed.
pub fn fingerprint(dir: &Path) -> Result<Vec<Fingerprint>, Error> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).map_err(io_error("read", dir))? {
        let entry = entry.map_err(io_error("read", dir))?;
        let path = entry.path();
        let meta = entry.metadata().map_err(io_error("look at", &path))?;
        if meta.is_dir() {
            continue;
        }
        let name = entry.file_name().to_string_lossy().into_owned();
        let (seconds, nanoseconds) = (meta.mtime(), meta.mtime_nsec());
        files.push((name, meta.ino(), meta.size(), seconds, nanoseconds));
    }
    files.sort();
    Ok(files)
}

/// Exchanges a repaired directory for its original. The repaired files, and everything that was written to them since,
/// are kept in the place of the original.
pub fn undo(aside: &Path) -> Result<std::path::PathBuf, Error> {
    let aside = &aside.canonicalize().map_err(io_error("find", aside))?;
    let nothing = |detail: String| Error::NothingToUndo {
        aside: aside.clone(),
        detail,
    };
    let Some(journal) = Journal::read(aside)? else {
        return Err(nothing(
            "it is not a repair folder: there is no journal.json in it".to_owned(),
        ));
    };
    let (dir, original) = (journal.directory.as_path(), aside.join(STATE));
    let _lock = super::lock(dir)?;
    if !original.is_dir() || Inode::of(&original)? != journal.original {
        return Err(nothing(format!(
            "the original of {} is not in it: the repair was undone already, or never finished",
            dir.display()
        )));
    }
    if !is_done(dir, &journal)? {
        return Err(nothing(format!(
            "the content of {} is newer than the result of this repair: undo later repairs first",
            dir.display()
        )));
    }
    not_in_use(dir)?;
    effects::exchange(&original, dir).map_err(io_error("exchange for its original", dir))?;
    for side in [dir.parent().unwrap_or(dir), aside.as_path()] {
        disk::sync_directory(side).map_err(io_error("sync", side))?;
    }
    let mut journal = journal;
    journal.phase = Phase::Undone;
    journal.write(aside)?;
    Ok(journal.directory)
}
