//! Stale segments: open segments that a running dqlite has left behind.
//!
//! dqlite closes its segments in the order of their numbers. If it cannot close one because the file system takes no
//! writes at the moment, it leaves the segment as it is and continues in another (`uvFinalizeAfterWorkCb` in
//! `uv_finalize.c`). At its next start, dqlite would take the entries of the stale segment for the end of the log.

use std::collections::BTreeMap;
use std::path::Path;

use two_node_ha_disk::SparseReader;

use crate::depth::complete_snapshots;
use crate::listing::{FileVersions, Version, list, open_file};
use crate::name::FileKind;
use crate::scan_error::{ScanError, io_error};
use crate::segment::read_segment;

/// A stale segment that is no longer needed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StaleSegment {
    /// The file's name.
    pub file: String,
    /// Whether the segment contains any data, readable or not.
    pub used: bool,
}

/// Finds the stale segments of a directory while its node runs.
#[derive(Debug, Default)]
pub struct StaleSegments {
    /// The open segments at the last call, by number.
    open: BTreeMap<u64, Version>,
    /// The open segments known to be stale.
    left: BTreeMap<u64, Version>,
}

impl StaleSegments {
    /// Returns the stale segments, but only once the newest snapshot and the closed segments after it form a gapless
    /// log without them. The caller must remove them before dqlite restarts.
    ///
    /// Detection takes at least two calls: a segment is stale if it stayed unchanged between them although a
    /// higher-numbered one was closed.
    pub fn find(&mut self, dir: &Path) -> Result<Vec<StaleSegment>, ScanError> {
        let listing = list(dir)?;
        let open = open_segments(&listing);
        let before = std::mem::take(&mut self.open);
        let is_same = |number: &u64, version: &Version| open.get(number) == Some(version);
        // A segment that is no longer listed as open has been closed.
        let closed = before.keys().rfind(|number| !open.contains_key(number));
        self.left.retain(|number, version| is_same(number, version));
        self.left.extend(
            before
                .iter()
                .filter(|(number, version)| Some(*number) < closed && is_same(number, version)),
        );
        self.open = open;
        if self.left.is_empty() || !follows_a_snapshot(&listing) {
            return Ok(Vec::new());
        }
        let mut all = Vec::new();
        for (number, version) in &self.left {
            let file = format!("open-{number}");
            if let Some(source) = open_file(dir, &file)? {
                let content = read_segment(SparseReader::new(source), version.size);
                let used = !content.map_err(io_error(&dir.join(&file)))?.is_unused();
                all.push(StaleSegment { file, used });
            }
        }
        Ok(all)
    }
}

fn open_segments(listing: &FileVersions) -> BTreeMap<u64, Version> {
    let open = listing
        .iter()
        .filter_map(|(file, version)| match FileKind::of(file) {
            FileKind::Open { counter } => Some((counter, (*version)?)),
            _ => None,
        });
    open.collect()
}

/// Whether the newest closed segments reach back to the newest snapshot without a gap.
fn follows_a_snapshot(listing: &FileVersions) -> bool {
    let closed = listing.keys().filter_map(|file| match FileKind::of(file) {
        FileKind::Closed { first, last } => Some((first, last)),
        _ => None,
    });
    let mut closed: Vec<_> = closed.collect();
    closed.sort_unstable();
    let mut run = None;
    for (first, last) in closed.into_iter().rev() {
        if run.is_some_and(|next| last.checked_add(1) != Some(next)) {
            break;
        }
        run = Some(first);
    }
    let snapshot = complete_snapshots(listing).into_iter().max();
    run.zip(snapshot)
        .is_some_and(|(first, snapshot)| first <= snapshot.index.saturating_add(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn write(dir: &Path, file: &str) {
        fs::write(dir.join(file), "not empty").unwrap();
    }

    /// A node whose log ends in `open-10`.
    fn running() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for file in [
            "snapshot-1-100-5",
            "snapshot-1-100-5.meta",
            "51-120",
            "open-10",
            "open-11",
            "open-12",
        ] {
            write(dir.path(), file);
        }
        dir
    }

    #[test]
    fn a_skipped_open_segment_is_stale_once_a_snapshot_covers_it() {
        let dir = running();
        let mut seen = StaleSegments::default();
        let mut find = || -> Vec<_> {
            let left = seen.find(dir.path()).unwrap().into_iter();
            left.map(|left| left.file).collect()
        };
        for _ in 0..3 {
            assert!(find().is_empty());
        }
        fs::rename(dir.path().join("open-12"), dir.path().join("141-150")).unwrap();
        write(dir.path(), "open-19");
        assert!(find().is_empty(), "what is in them is nowhere else");
        for file in ["snapshot-1-145-9", "snapshot-1-145-9.meta"] {
            write(dir.path(), file);
        }
        assert_eq!(find(), ["open-10", "open-11"]);
        fs::remove_file(dir.path().join("open-10")).unwrap();
        assert_eq!(find(), ["open-11"], "until it is gone");
    }

    #[test]
    fn a_segment_that_is_written_to_or_closed_in_its_turn_is_not_left_behind() {
        let dir = running();
        let mut seen = StaleSegments::default();
        for (open, closed, new) in [
            ("open-10", "121-140", "open-13"),
            ("open-11", "141-160", "open-14"),
        ] {
            assert_eq!(seen.find(dir.path()).unwrap(), []);
            fs::rename(dir.path().join(open), dir.path().join(closed)).unwrap();
            write(dir.path(), new);
        }
        assert_eq!(seen.find(dir.path()).unwrap(), []);
        // dqlite has restarted and reuses some of the numbers.
        fs::remove_file(dir.path().join("open-14")).unwrap();
        for file in ["open-12", "open-13"] {
            fs::write(dir.path().join(file), "written to since").unwrap();
        }
        assert_eq!(seen.find(dir.path()).unwrap(), []);
    }
}
