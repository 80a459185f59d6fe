//! Other directories that may have the missing data: one hidden under the mounted volume, the peer's, or a backup.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::assess::assess;
use crate::entries::{Entries, PlacedSegment, last_contiguous, placed_segments};
use crate::index_range::IndexRange;
use crate::report::Report;
use crate::scan::{Scan, scan};
use crate::scan_error::ScanError;

/// The relation of a source's log to the log of the damaged directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum SourceLog {
    /// The logs match: their common entries are identical.
    #[serde(rename = "kin")]
    Same {
        /// Range from the first to the last common entry.
        same: IndexRange,
    },
    /// Another log: common entries differ.
    Other {
        /// Index of an entry that differs; earlier ones may differ too.
        index: u64,
    },
    /// The logs have no common entry, so nothing proves that they belong together.
    Unknown,
}

/// Another directory that may have missing data.
#[derive(Debug, Clone)]
pub struct Source {
    /// The directory's path.
    pub dir: PathBuf,
    /// Whether the directory has the same log.
    pub log: SourceLog,
    pub(super) scan: Scan,
    parts: Vec<PlacedSegment>,
}

impl Source {
    /// Reads `dir` and compares it with the damaged directory.
    pub(super) fn read(
        dir: &Path,
        damaged: &Path,
        of_damaged: (&Scan, &Report),
    ) -> Result<Self, ScanError> {
        let scanned = scan(dir)?;
        let report = assess(&scanned);
        // Also use segments that dqlite would not load: a source that has lost its snapshot would otherwise offer none.
        let parts = placed_segments(&scanned, &report);
        let log = compare_logs(
            damaged,
            &placed_segments(of_damaged.0, of_damaged.1),
            dir,
            &parts,
        )?;
        Ok(Self {
            dir: dir.to_owned(),
            log,
            scan: scanned,
            parts,
        })
    }

    /// The source's entries from this index on.
    pub(super) fn entries_from(&self, index: u64) -> Entries {
        Entries::new(&self.dir, self.parts.clone(), index)
    }

    /// The range to copy from this source; `None` unless it has the same log and all of `missing`. With `at_least`, the
    /// range extends to the source's last contiguous entry.
    pub(super) fn find_entries(&self, missing: IndexRange, at_least: bool) -> Option<IndexRange> {
        let (SourceLog::Same { .. }, Some(reach)) =
            (self.log, last_contiguous(&self.parts, missing.first))
        else {
            return None;
        };
        let last = if at_least { reach } else { missing.last };
        (missing.last <= reach).then_some(IndexRange {
            first: missing.first,
            last,
        })
    }
}

/// Compares the common entries byte by byte.
fn compare_logs(
    dir: &Path,
    parts: &[PlacedSegment],
    other: &Path,
    theirs: &[PlacedSegment],
) -> Result<SourceLog, ScanError> {
    let mut same: Option<IndexRange> = None;
    let pairs = parts
        .iter()
        .flat_map(|part| theirs.iter().map(move |their| (part, their)));
    for (part, their) in pairs.filter(|(part, their)| part.entries > 0 && their.entries > 0) {
        let from = part.first.max(their.first);
        if from > part.last().min(their.last()) {
            continue;
        }
        let mut here = Entries::new(dir, vec![part.clone()], from);
        let mut there = Entries::new(other, vec![their.clone()], from);
        while let (Some(one), Some(other)) = (here.next()?, there.next()?) {
            if one != other {
                return Ok(SourceLog::Other { index: one.index });
            }
            let point = IndexRange {
                first: one.index,
                last: one.index,
            };
            same = Some(same.map_or(point, |range| range.span(point)));
        }
    }
    Ok(same.map_or(SourceLog::Unknown, |same| SourceLog::Same { same }))
}
