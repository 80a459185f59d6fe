//! The records of this project: `epoch.json` on the volume; `journal.json`, `trust.json`, `split-brain.json`,
//! `takeover.json`, `drills.json` and the accepted configuration on the node.
//!
//! Each record is replaced atomically, so that a power cut leaves the old or the new one and never a part of one. Each
//! has a format number, except for the accepted configuration, which is the operator's file.

pub mod accepted;
pub mod copies_give_way;
pub mod history;
pub mod hold;
pub mod image_tags;
pub mod image_transfer;
pub mod last_backup;
pub mod last_move;
pub mod notified;
pub mod takeover_copy;

use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::Serialize;

use two_node_ha_disk::{FileError, io_error};
use two_node_ha_disk::{atomic, beneath};
use two_node_ha_planner::record::{Epoch, Journal, Resolution, Trust};
use two_node_ha_versioned::{Unreadable, Versioned};

/// A record that is stored as a file.
pub trait Record: Serialize + Versioned {
    /// Reads the record. Returns `None` only if there is no file; one that cannot be read is an error.
    fn read(path: &Path) -> Result<Option<Self>, Error> {
        read(path)
    }

    /// Replaces the record atomically and durably. After an error the old record is still complete.
    fn write(&self, path: &Path) -> Result<(), Error> {
        write(path, self)
    }
}

impl Record for Epoch {}
impl Record for Journal {}
impl Record for Resolution {}
impl Record for Trust {}

/// Reads the journal, or begins a new one.
pub fn journal_or_new(path: &Path, node: &str) -> Result<Journal, Error> {
    Ok(Journal::read(path)?.unwrap_or_else(|| Journal::new(node)))
}

/// The time at which any file of a directory was last written to.
pub fn last_written(directory: &Path) -> io::Result<SystemTime> {
    let mut last = SystemTime::UNIX_EPOCH;
    for entry in std::fs::read_dir(directory)? {
        last = last.max(entry?.metadata()?.modified()?);
    }
    Ok(last)
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Io(#[from] FileError),
    /// The file is not the JSON that this version writes.
    #[error(
        "{path} is not a record of this project ({detail}); nothing was changed. Compare it with \
         the peer's view in `two-node-ha status`, and restore it from a backup or remove it only \
         when you know which node holds the newest data"
    )]
    Malformed {
        path: PathBuf,
        /// The parser's message.
        detail: String,
    },
    #[error("{path} {why}")]
    Newer {
        path: PathBuf,
        /// The format found, the newest supported one, and the remedy.
        why: Unreadable,
    },
}

/// Reads a record; `None` if there is no file.
fn read<T: Versioned>(path: &Path) -> Result<Option<T>, Error> {
    // Do not follow a symlink: on the volume, the peer could have planted it.
    let (directory, name) = (path.parent(), path.file_name().unwrap_or_default());
    let directory = directory.unwrap_or(Path::new("/"));
    let text = match beneath::read(directory, Path::new(name), beneath::SMALL) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(io_error("read", path)(error).into()),
    };
    T::from_json(&text).map(Some).map_err(|why| match why {
        Unreadable::Malformed(detail) => Error::Malformed {
            path: path.into(),
            detail,
        },
        Unreadable::Newer { .. } => Error::Newer {
            path: path.into(),
            why,
        },
    })
}

/// Replaces a record and makes it durable.
fn write<T: Serialize>(path: &Path, record: &T) -> Result<(), Error> {
    let io = |error| io_error("replace", path)(error);
    let mut text = serde_json::to_vec_pretty(record).map_err(|e| io(e.into()))?;
    text.push(b'\n');
    atomic::replace(path, &text).map_err(io)?;
    clear_unfinished(path);
    Ok(())
}

/// Removes the temporary files that a process left behind when it died while it replaced a record. Only the process
/// that replaces the record may call this.
pub fn clear_unfinished(path: &Path) {
    let (Some(directory), Some(name)) = (path.parent(), path.file_name()) else {
        return;
    };
    if let Err(error) = atomic::clear_unfinished(directory, |meant| name == meant) {
        tracing::debug!(
            "the remains of a {} cannot be removed: {error}",
            path.display()
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_planner::world::first_epoch;

    #[test]
    fn a_record_survives_being_written_and_read() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("epoch.json");
        assert_eq!(Epoch::read(&path).unwrap(), None);
        first_epoch("haone").write(&path).unwrap();
        assert_eq!(Epoch::read(&path).unwrap(), Some(first_epoch("haone")));
    }

    #[test]
    fn rewriting_a_record_removes_the_leftovers_of_a_power_cut() {
        let dir = tempfile::tempdir().unwrap();
        let left = dir.path().join("tmp-epoch.json.dslnrQ");
        std::fs::write(&left, "{").unwrap();
        first_epoch("haone")
            .write(&dir.path().join("epoch.json"))
            .unwrap();
        assert!(!left.exists());
    }

    #[test]
    fn a_newer_record_is_refused_and_not_guessed_at() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("epoch.json");
        std::fs::write(&path, r#"{"format": 2, "epoch": "seven"}"#).unwrap();
        let why = Epoch::read(&path).unwrap_err().to_string();
        let path = path.display();
        assert_eq!(
            why,
            format!("{path} has format 2, and this version knows 1: upgrade two-node-ha here")
        );
    }

    #[test]
    fn a_record_is_read_through_no_link_from_no_pipe_and_not_without_end() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("epoch.json");
        let whole = dir.path().join("whole.json");
        first_epoch("haone").write(&whole).unwrap();
        let plant: [fn(&Path, &Path); 4] = [
            |whole, path| std::os::unix::fs::symlink(whole, path).unwrap(),
            |_, path| std::os::unix::fs::symlink("/dev/zero", path).unwrap(),
            |_, path| nix::unistd::mkfifo(path, nix::sys::stat::Mode::S_IRWXU).unwrap(),
            |_, path| {
                let file = std::fs::File::create(path).unwrap();
                file.set_len(beneath::SMALL + 1).unwrap();
            },
        ];
        for plant in plant {
            plant(&whole, &path);
            let read = Epoch::read(&path);
            assert!(matches!(read, Err(Error::Io(_))), "{read:?}");
            std::fs::remove_file(&path).unwrap();
        }
    }

    #[test]
    fn half_a_record_is_an_error_and_not_an_absent_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("epoch.json");
        first_epoch("haone").write(&path).unwrap();
        let whole = std::fs::read(&path).unwrap();
        for length in 0..whole.len() - 2 {
            std::fs::write(&path, &whole[..length]).unwrap();
            assert!(
                matches!(Epoch::read(&path), Err(Error::Malformed { .. })),
                "{length} bytes"
            );
        }
    }

    #[test]
    fn a_directory_was_last_written_to_when_its_newest_file_was() {
        let dir = tempfile::tempdir().unwrap();
        for (name, seconds) in [("a", 10), ("b", 30), ("c", 20)] {
            let file = std::fs::File::create(dir.path().join(name)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(seconds))
                .unwrap();
        }
        let last = last_written(dir.path()).unwrap();
        assert_eq!(
            last,
            SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(30)
        );
    }
}
