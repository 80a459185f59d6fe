//! The record of a volume's [`Lead`], on the system's disk: one word, whose file has the time of its last change.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use two_node_ha_disk::{atomic, effects, private_directory};
use two_node_ha_drbd::lead::Lead;

/// All have the same length, so that one can be written over another.
const WORDS: [(Lead, &str); 4] = [
    (Lead::Even, "even  \n"),
    (Lead::Ahead, "ahead \n"),
    (Lead::Behind, "behind\n"),
    (Lead::Chosen, "chosen\n"),
];

/// The record could not be written.
#[derive(Debug, thiserror::Error)]
#[error("writing {}: {cause}", .path.display())]
pub struct Error {
    path: PathBuf,
    cause: io::Error,
}

/// `None` without a record. One that cannot be read or understood counts as [`Lead::Ahead`], which gives nothing up.
#[must_use]
pub fn read(path: &Path) -> Option<Lead> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => None,
        Err(_) => Some(Lead::Ahead),
        Ok(text) => {
            let found = WORDS.iter().find(|(_, word)| word.trim() == text.trim());
            Some(found.map_or(Lead::Ahead, |(lead, _)| *lead))
        }
    }
}

/// When the record has got its present value.
#[must_use]
pub fn read_time(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|file| file.modified()).ok()
}

/// Writes the record durably, unless it has this value. An existing one is changed in place, which needs no free space.
///
/// # Errors
///
/// If the disk does not take it.
pub fn write(path: &Path, lead: Lead) -> Result<(), Error> {
    let word = WORDS.iter().find(|(one, _)| *one == lead);
    let word = word.map_or("", |(_, word)| word).as_bytes();
    let written = match fs::read(path) {
        Ok(present) if present == word => Ok(()),
        Ok(present) if present.len() == word.len() => File::options()
            .write(true)
            .open(path)
            .and_then(|file| effects::write_at(&file, word, 0).and_then(|()| effects::sync(&file))),
        Ok(_) | Err(_) => (path.parent().map_or(Ok(()), private_directory))
            .and_then(|()| atomic::replace(path, word)),
    };
    written.map_err(|cause| Error {
        path: path.into(),
        cause,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lead_is_read_as_it_was_written_and_a_damaged_record_gives_nothing_up() {
        let state = tempfile::tempdir().unwrap();
        let path = state.path().join("lead");
        assert_eq!(read(&path), None);
        for (lead, word) in WORDS.into_iter().chain(WORDS.into_iter().rev()) {
            write(&path, lead).unwrap();
            assert_eq!((read(&path), word.len()), (Some(lead), 7));
        }
        for damaged in [&b""[..], b"behind, or not", b"\xff\xfe"] {
            fs::write(&path, damaged).unwrap();
            assert_eq!(read(&path), Some(Lead::Ahead));
            write(&path, Lead::Even).unwrap();
            assert_eq!(read(&path), Some(Lead::Even));
        }
    }

    #[test]
    fn the_time_is_that_of_the_last_change() {
        let state = tempfile::tempdir().unwrap();
        let path = state.path().join("lead");
        write(&path, Lead::Ahead).unwrap();
        let file = File::open(&path).unwrap();
        file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        write(&path, Lead::Ahead).unwrap();
        assert_eq!(read_time(&path), Some(SystemTime::UNIX_EPOCH));
        write(&path, Lead::Even).unwrap();
        assert_ne!(read_time(&path), Some(SystemTime::UNIX_EPOCH));
    }
}
