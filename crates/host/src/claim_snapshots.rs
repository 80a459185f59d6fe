//! The snapshots of claims on the mounted storage.
//!
//! `snapshots/NAME` has a record, the set of its blocks, and what the crate `repository` has cloned. It comes from [`Snapshots::staged`]
//! and goes to `deleted` by one rename each, so a snapshot is whole or absent after any cut.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

pub use roaring::RoaringTreemap as Blocks;
use serde::{Deserialize, Serialize};
use two_node_ha_disk::{FileError, atomic, io_error, list_if_there, private_directory, rename_new};
use two_node_ha_planner::claims::snapshots::{ROOM_PER_FILE, Snapshot, sort};
use two_node_ha_versioned::Versioned;

use crate::store::{self, Record};

/// The bytes for which a number in [`Blocks`] stands.
pub const BLOCK: u64 = 4096;

const RECORD: &str = "snapshot.json";
const BLOCKS: &str = "blocks";
const STAGED: &str = ".new";

/// `snapshot.json`. Its `room` is 0, since that depends on the other snapshots.
#[derive(Debug, Serialize, Deserialize)]
struct Recorded {
    format: u32,
    #[serde(flatten)]
    snapshot: Snapshot,
}

impl Versioned for Recorded {
    const VERSION: u32 = 1;
}

impl Record for Recorded {}

#[derive(Debug, Clone, Default)]
pub struct Listed {
    /// Sorted, and with their room.
    pub all: Vec<Snapshot>,
    /// The names of those whose records cannot be read.
    pub damaged: Vec<String>,
    /// The records from which that was made.
    records: Vec<Snapshot>,
}

/// Whether a snapshot can have this name, which is then safe in a path.
pub fn is_name(text: &str) -> bool {
    text.len() < 64
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
}

/// For the storage that is mounted here.
#[derive(Debug, Clone, Copy)]
pub struct Snapshots<'a>(pub &'a Path);

impl Snapshots<'_> {
    pub fn locate(self, name: &str) -> PathBuf {
        self.0.join("snapshots").join(name)
    }

    /// Where a snapshot is made.
    pub fn staged(self) -> PathBuf {
        self.locate(STAGED)
    }

    /// Whether something is discarded, and still takes room.
    pub fn is_sweeping(self) -> bool {
        self.0.join("deleted").exists()
    }

    /// The blocks are read only if the snapshots differ from those of `known`.
    pub fn list(self, known: &Listed) -> Result<Listed, FileError> {
        self.list_with(None, known)
    }

    /// The staged snapshot, and the list as it would be with that one.
    pub fn list_with_staged(self) -> Result<(Snapshot, Listed), store::Error> {
        let path = self.staged().join(RECORD);
        let staged = Recorded::read(&path)?
            .ok_or_else(|| io_error("read", &path)(io::ErrorKind::NotFound.into()))?
            .snapshot;
        let mut listed = self.list_with(
            Some(Snapshot {
                name: STAGED.into(),
                ..staged.clone()
            }),
            &Listed::default(),
        )?;
        let own = listed.all.iter_mut().find(|one| one.name == STAGED);
        let room = own
            .ok_or_else(|| {
                io_error("read the blocks of", &path)(io::ErrorKind::InvalidData.into())
            })?
            .room;
        Ok((Snapshot { room, ..staged }, listed))
    }

    fn list_with(self, staged: Option<Snapshot>, known: &Listed) -> Result<Listed, FileError> {
        let (root, mut listed) = (
            self.locate(""),
            Listed {
                records: Vec::from_iter(staged),
                ..Listed::default()
            },
        );
        for entry in list_if_there(&root).map_err(io_error("read", &root))? {
            let name = entry.file_name().to_string_lossy().into_owned();
            match Recorded::read(&entry.path().join(RECORD)) {
                _ if !is_name(&name) => {}
                Ok(Some(Recorded { snapshot, .. })) => {
                    listed.records.push(Snapshot { name, ..snapshot })
                }
                _ => listed.damaged.push(name),
            }
        }
        sort(&mut listed.records);
        if listed.records == known.records && known.damaged.is_empty() {
            return Ok(Listed {
                all: known.all.clone(),
                ..listed
            });
        }
        let mut held = Blocks::new();
        for one in &listed.records {
            let before = held.len();
            match self.read_blocks(&one.name) {
                Ok(own) => {
                    held |= own;
                    listed.all.push(Snapshot {
                        room: count_room(held.len() - before, one.files),
                        ..one.clone()
                    });
                }
                Err(_) => listed.damaged.push(one.name.clone()),
            }
        }
        Ok(listed)
    }

    pub fn read_blocks(self, name: &str) -> Result<Blocks, FileError> {
        let path = self.locate(name).join(BLOCKS);
        let read =
            File::open(&path).and_then(|file| Blocks::deserialize_from(BufReader::new(file)));
        read.map_err(io_error("read", &path))
    }

    /// Completes the staged snapshot. XFS has one log, so this flush makes its files durable, too.
    pub fn describe_staged(self, snapshot: Snapshot, blocks: &Blocks) -> Result<(), store::Error> {
        let (path, mut bytes) = (self.staged().join(BLOCKS), Vec::new());
        (blocks.serialize_into(&mut bytes))
            .and_then(|()| atomic::replace(&path, &bytes))
            .map_err(io_error("write", &path))?;
        Recorded {
            format: Recorded::VERSION,
            snapshot,
        }
        .write(&self.staged().join(RECORD))
    }

    pub fn keep_staged(self, name: &str) -> Result<(), FileError> {
        let path = self.locate(name);
        rename_new(&self.staged(), &path).map_err(io_error("create", &path))
    }

    pub fn discard_staged(self) -> Result<(), FileError> {
        self.discard(STAGED)
    }

    /// Leaves a snapshot, if it is there, to the agent's sweep.
    pub fn discard(self, name: &str) -> Result<(), FileError> {
        let (path, deleted) = (self.locate(name), self.0.join("deleted"));
        if !path.exists() {
            return Ok(());
        }
        let stamp = UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        private_directory(&deleted)
            .and_then(|()| rename_new(&path, &deleted.join(format!("{name}-{stamp}"))))
            .map_err(io_error("delete", &path))
    }
}

/// The bytes for so many blocks and files.
pub fn count_room(blocks: u64, files: u64) -> u64 {
    blocks
        .saturating_mul(BLOCK)
        .saturating_add(files.saturating_mul(ROOM_PER_FILE))
}

#[cfg(test)]
mod tests {
    use two_node_ha_sample::contract::fixtures;

    use super::*;

    #[test]
    fn a_block_counts_once_and_a_damaged_snapshot_hides_no_other() {
        let point = tempfile::tempdir().unwrap();
        let store = Snapshots(point.path());
        for (number, (name, scheduled, blocks)) in (1..).zip([
            ("old", true, 0..10),
            ("own", false, 8..12),
            ("new", true, 5..20),
        ]) {
            private_directory(&store.staged()).unwrap();
            let snapshot = Snapshot {
                name: name.into(),
                number,
                scheduled,
                files: 1,
                ..Snapshot::default()
            };
            store.describe_staged(snapshot, &blocks.collect()).unwrap();
            assert_eq!(store.list_with_staged().unwrap().1.all.len() as u64, number);
            store.keep_staged(name).unwrap();
        }
        let show = |listed: &Listed| {
            Vec::from_iter(
                listed
                    .all
                    .iter()
                    .map(|one| format!("{} {}", one.name, one.room / BLOCK)),
            )
        };
        let listed = store.list(&Listed::default()).unwrap();
        assert_eq!(show(&listed), ["own 5", "new 12", "old 6"]);
        let (text, fixtures) = (
            std::fs::read_to_string(store.locate("old").join(RECORD)).unwrap(),
            fixtures(env!("CARGO_MANIFEST_DIR")),
        );
        fixtures.assert_current(1, "snapshot.json", &text);
        // The portable format of Roaring, for the blocks 8 to 11.
        assert_eq!(std::fs::read(store.locate("own").join(BLOCKS)).unwrap(), *b"\x01\0\0\0\0\0\0\0\0\0\0\0:0\0\0\x01\0\0\0\0\0\x03\0\x10\0\0\0\x08\0\x09\0\x0a\0\x0b\0");

        store.discard("own").unwrap();
        std::fs::write(store.locate("old").join(BLOCKS), "?").unwrap();
        let listed = store.list(&listed).unwrap();
        assert_eq!(
            (show(&listed), listed.damaged),
            (vec!["new 16".into()], vec!["old".into()])
        );
    }
}
