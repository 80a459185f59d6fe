//! Finds the changes that restic cannot see.
//!
//! A clone has new inodes, so restic has only a file's length and mtime to go by, and programs may keep both. The inodes of
//! the claims themselves tell: if such a file has changed, restic reads all again.

use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use two_node_ha_disk::{atomic, io_error};

use crate::error::Error;
use crate::program::Watch;

/// A cache: one that cannot be read only costs time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    /// The name of the backup that has these files.
    pub backup: String,
    /// The digest of that name. It differs if another build has another hash.
    probe: u64,
    /// For each file, a digest of what restic compares, and one of its inode.
    files: Vec<(u64, u64)>,
}

fn digest(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

impl Inventory {
    pub fn load(file: &Path) -> Option<Self> {
        serde_json::from_reader(io::BufReader::new(fs::File::open(file).ok()?))
            .ok()
            .filter(|own: &Self| own.probe == digest(&own.backup))
    }

    pub fn store(mut self, file: &Path, backup: &str) {
        (self.backup, self.probe) = (backup.into(), digest(backup));
        self.files.sort_unstable();
        let _ = serde_json::to_vec(&self).map(|text| atomic::replace(file, &text));
    }

    pub fn add(&mut self, claim: &str, top: &Path, watch: Watch<'_>) -> Result<(), Error> {
        walk(top, watch, |path, file| {
            self.files.push((
                digest((
                    claim,
                    path.strip_prefix(top).ok(),
                    file.len(),
                    file.mtime(),
                    file.mtime_nsec(),
                )),
                digest((file.ino(), file.ctime(), file.ctime_nsec())),
            ));
        })
    }

    pub fn append(&mut self, mut other: Self) {
        self.files.append(&mut other.files);
    }

    pub fn hides_changes_since(&self, stored: &Self) -> bool {
        self.files.iter().any(|(seen, inode)| {
            stored
                .files
                .binary_search_by_key(seen, |old| old.0)
                .is_ok_and(|at| stored.files[at].1 != *inode)
        })
    }
}

/// The number of the regular files, the sum of their lengths, and the bytes that they take.
pub fn measure(top: &Path, watch: Watch<'_>) -> Result<(u64, u64, u64), Error> {
    let (mut files, mut bytes, mut taken) = (0, 0_u64, 0);
    walk(top, watch, |_, file| {
        (files, bytes, taken) = (
            files + 1,
            bytes.saturating_add(file.len()),
            taken + 512 * file.blocks() / file.nlink().max(1),
        )
    })?;
    Ok((files, bytes, taken))
}

/// Passes over what vanishes meanwhile.
fn walk(
    top: &Path,
    watch: Watch<'_>,
    mut each: impl FnMut(&Path, &fs::Metadata),
) -> Result<(), Error> {
    let (mut open, mut seen) = (vec![top.to_owned()], 0_u64);
    while let Some(directory) = open.pop() {
        let entries = match fs::read_dir(&directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries.map_err(io_error("read", &directory))?,
        };
        for entry in entries {
            match entry.and_then(|entry| Ok((entry.path(), entry.metadata()?))) {
                Ok((path, found)) if found.is_dir() => open.push(path),
                Ok((path, found)) if found.is_file() => each(&path, &found),
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(io_error("read", &directory)(error).into());
                }
                _ => {}
            }
            seen += 1;
            if seen % 256 == 0 {
                watch()?;
            }
        }
    }
    Ok(())
}
