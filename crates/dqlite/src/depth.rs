//! How much of a state directory is read, and the cache of what was already read.

use std::collections::HashMap;

use crate::listing::{FileVersions, Version};
use crate::name::{FileKind, SnapshotName};
use crate::parallel::LargeFile;
use crate::snapshot::Data;

/// How much of a directory is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Every byte that dqlite would read.
    Whole,
    /// Everything except the data files of older snapshots, which are assumed to be sound.
    Loaded,
    /// Everything except the snapshots' data files, which are assumed to be sound. This can still be much data, because
    /// dqlite keeps thousands of entries that the snapshot covers.
    Log,
    /// Only the end of the log: the segments after the newest snapshot, whose data file is assumed intact. The last
    /// closed segment is always read in full, because if it is corrupt, dqlite discards it and everything after it
    /// (`uvRecoverFromCorruptSegment`). In earlier closed segments, only headers and configurations are read.
    Tail,
}

/// The results for files that do not change, so that they are not read again. Open segments are not cached: a write in
/// progress has already changed the file's modification time, but not yet its content.
#[derive(Debug, Default)]
pub(crate) struct Cache(HashMap<(String, Version), LargeFile>);

impl Cache {
    /// The result for this version of a file.
    pub fn get(&self, file: &str, version: Version) -> Option<&LargeFile> {
        self.0.get(&(file.to_owned(), version))
    }

    /// Stores the result for this version of a file.
    pub fn insert(&mut self, file: String, version: Version, read: LargeFile) {
        self.0.insert((file, version), read);
    }

    /// Marks a snapshot's data file as sound, so that it is not read.
    fn skip_data(&mut self, listing: &FileVersions, snapshot: SnapshotName) {
        let data = snapshot.to_string();
        if let Some(Some(version)) = listing.get(&data) {
            let unread = Data {
                compressed: true,
                size: 0,
                databases: Vec::new(),
            };
            self.0.insert((data, *version), LargeFile::Data(Ok(unread)));
        }
    }

    /// Marks the data files of all snapshots except the newest as sound.
    pub fn skip_older_snapshots(&mut self, listing: &FileVersions) {
        let all = complete_snapshots(listing);
        let newest = all.iter().max().copied();
        for older in all.into_iter().filter(|name| Some(*name) != newest) {
            self.skip_data(listing, older);
        }
    }

    /// Removes from the listing what is not read at this depth, and marks the newest snapshot's data file as sound.
    pub fn restrict_listing(&mut self, listing: &mut FileVersions, depth: Depth) {
        let newest = complete_snapshots(listing).into_iter().max();
        let Some(newest) = newest else { return };
        // Always keep the newest closed segment: its last index determines the indexes in the open segments.
        let newest_closed = newest_closed(listing);
        listing.retain(|file, _| match FileKind::of(file) {
            FileKind::Snapshot(name) | FileKind::Meta(name) => name == newest,
            FileKind::Closed { first, last } => {
                depth == Depth::Log
                    || last > newest.index
                    || Some(last) == newest_closed
                    // Keep a segment with an inverted range, so that it is reported as misnamed.
                    || last < first
            }
            FileKind::Yaml
            | FileKind::Join
            | FileKind::Metadata(_)
            | FileKind::Open { .. }
            | FileKind::Other => true,
        });
        self.skip_data(listing, newest);
    }

    /// Evicts the entries of files that were deleted or have changed.
    pub fn forget_missing(&mut self, listing: &FileVersions) {
        self.0
            .retain(|(file, version), _| listing.get(file) == Some(&Some(*version)));
    }
}

/// The snapshots that have a meta file and a non-empty data file.
pub(crate) fn complete_snapshots(listing: &FileVersions) -> Vec<SnapshotName> {
    let has_data = |name: &SnapshotName| {
        let data = listing.get(&name.to_string()).copied().flatten();
        data.is_some_and(|version| version.size > 0)
    };
    let all = listing.iter().filter(|(_, version)| version.is_some());
    all.filter_map(|(file, _)| match FileKind::of(file) {
        FileKind::Meta(name) if has_data(&name) => Some(name),
        _ => None,
    })
    .collect()
}

/// The last index of the newest closed segment.
pub(crate) fn newest_closed(listing: &FileVersions) -> Option<u64> {
    let last = |file: &String| match FileKind::of(file) {
        FileKind::Closed { last, .. } => Some(last),
        FileKind::Yaml
        | FileKind::Join
        | FileKind::Metadata(_)
        | FileKind::Open { .. }
        | FileKind::Snapshot(_)
        | FileKind::Meta(_)
        | FileKind::Other => None,
    };
    listing.keys().filter_map(last).max()
}
