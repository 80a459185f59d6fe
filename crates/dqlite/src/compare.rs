//! Compares two logs: which one is ahead, and where they diverge.
//!
//! Terms and indexes are not enough. A sole voter continues in the term that it finds, so the two sides of a split
//! brain can have different entries with the same index *and* the same term. Therefore the common entries are compared
//! byte by byte.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::assess::assess;
use crate::entries::{Entries, Entry, covered_range, loaded_segments};
use crate::entry::EntryType;
use crate::index_range::IndexRange;
use crate::report::{Position, Report, Verdict};
use crate::scan::scan;
use crate::scan_error::{ScanError, io_error};
use crate::snapshot;

/// Maximum number of attempts if a directory changes during the comparison.
const ATTEMPTS: u32 = 10;

/// A summary of one of the two compared logs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Side {
    /// The directory's verdict. Of a damaged directory, only the entries that can be kept are compared.
    pub verdict: Verdict,
    /// Term of the last entry.
    pub last_term: u64,
    /// Index of the last entry.
    pub last_index: u64,
    /// The snapshot that the log follows.
    pub snapshot: Option<Position>,
    /// The entries that are still in segments. Earlier ones exist only in the snapshot.
    pub log: Option<IndexRange>,
}

/// The relation of two logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Relation {
    /// Both logs are equal.
    Same,
    /// A has all entries of B, and more.
    AAhead,
    /// B has all entries of A, and more.
    BAhead,
    /// Each log has entries that the other one lacks.
    Diverged,
    /// The logs have no common entry that could be compared.
    Unconnected,
}

/// The description of an entry in its batch's header.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryHeader {
    /// The entry's term.
    pub term: u64,
    /// The entry's type.
    pub kind: EntryKind,
    /// Size of the data in bytes.
    pub size: u64,
}

/// The type of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EntryKind {
    /// A change of the databases.
    Command,
    /// An entry without content, which a new leader appends first.
    Barrier,
    /// A raft configuration.
    Configuration,
}

/// The first entry that differs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The entry's index.
    pub index: u64,
    /// The entry in A.
    pub a: EntryHeader,
    /// The entry in B.
    pub b: EntryHeader,
}

/// The common entries and the differences of two directories.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// The relation of both logs.
    pub relation: Relation,
    /// The first directory.
    pub a: Side,
    /// The second directory.
    pub b: Side,
    /// The entries that are byte for byte equal in both.
    pub same: Option<IndexRange>,
    /// The first entry that differs.
    pub divergence: Option<Divergence>,
    /// The entries that only A has.
    pub only_a: Option<IndexRange>,
    /// The entries that only B has.
    pub only_b: Option<IndexRange>,
}

impl EntryKind {
    fn of(kind: EntryType) -> Self {
        match kind {
            EntryType::Command => Self::Command,
            EntryType::Barrier => Self::Barrier,
            EntryType::Change => Self::Configuration,
        }
    }
}

impl fmt::Display for EntryKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Command => "command",
            Self::Barrier => "barrier",
            Self::Configuration => "configuration",
        })
    }
}

/// Compares two state directories without changing them. Their nodes may be running.
///
/// # Errors
/// A directory cannot be read, or changes too fast.
pub fn compare(a: &Path, b: &Path) -> Result<Comparison, ScanError> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        let reports = [assess(&scan(a)?), assess(&scan(b)?)];
        match compare_reports([a, b], &reports) {
            Err(ScanError::Unsettled(_)) if attempt < ATTEMPTS => {}
            other => return other,
        }
    }
}

/// Compares two directories that have already been read.
pub(crate) fn compare_reports(
    [a, b]: [&Path; 2],
    [of_a, of_b]: &[Report; 2],
) -> Result<Comparison, ScanError> {
    let parts = [loaded_segments(of_a), loaded_segments(of_b)];
    let ranges = [covered_range(&parts[0]), covered_range(&parts[1])];
    let from = ranges.map(|range| range.map_or(u64::MAX, |range| range.first));
    let from = from[0].max(from[1]);
    let [parts_a, parts_b] = parts;
    let mut logs = [
        Entries::new(a, parts_a, from),
        Entries::new(b, parts_b, from),
    ];
    let (mut same, mut divergence) = (None::<IndexRange>, None);
    while let (Some(one), Some(other)) = (logs[0].next()?, logs[1].next()?) {
        debug_assert_eq!(one.index, other.index);
        if one != other {
            divergence = Some(Divergence {
                index: one.index,
                a: header_of(&one),
                b: header_of(&other),
            });
            break;
        }
        let first = same.map_or(one.index, |range| range.first);
        same = Some(IndexRange {
            first,
            last: one.index,
        });
    }
    let lasts = [of_a.last_index, of_b.last_index];
    let at = |of: &Report| {
        of.snapshot
            .filter(|snapshot| snapshot.index == of.last_index)
    };
    let connected = divergence.is_some()
        || same.is_some()
        // An empty log is a prefix of every log.
        || lasts.contains(&0)
        || match (at(of_a), at(of_b)) {
            (Some(one), Some(other)) if one == other => same_snapshot([a, b], [of_a, of_b], one)?,
            _ => false,
        };
    let beyond = |side: usize| {
        let shared = match divergence {
            Some(divergence) => divergence.index - 1,
            None => lasts[0].min(lasts[1]),
        };
        (connected && lasts[side] > shared).then(|| IndexRange {
            first: shared + 1,
            last: lasts[side],
        })
    };
    let (only_a, only_b) = (beyond(0), beyond(1));
    Ok(Comparison {
        relation: match (connected, only_a, only_b) {
            (false, ..) => Relation::Unconnected,
            (true, None, None) => Relation::Same,
            (true, Some(_), None) => Relation::AAhead,
            (true, None, Some(_)) => Relation::BAhead,
            (true, Some(_), Some(_)) => Relation::Diverged,
        },
        a: describe(of_a, ranges[0]),
        b: describe(of_b, ranges[1]),
        same,
        divergence,
        only_a,
        only_b,
    })
}

fn describe(report: &Report, log: Option<IndexRange>) -> Side {
    Side {
        verdict: report.verdict,
        last_term: report.last_term,
        last_index: report.last_index,
        snapshot: report.snapshot,
        log,
    }
}

fn header_of(entry: &Entry) -> EntryHeader {
    EntryHeader {
        term: entry.term,
        kind: EntryKind::of(entry.kind),
        size: entry.data.len() as u64,
    }
}

/// Whether two snapshots at the same position contain byte for byte equal databases. A difference proves nothing,
/// because each node writes its own write-ahead log of a database.
fn same_snapshot(
    dirs: [&Path; 2],
    reports: [&Report; 2],
    position: Position,
) -> Result<bool, ScanError> {
    let mut contents = Vec::new();
    for (dir, report) in dirs.into_iter().zip(reports) {
        let found = report.snapshots.iter().rev().find(|snapshot| {
            snapshot.sound && (snapshot.term, snapshot.index) == (position.term, position.index)
        });
        let Some(found) = found else {
            return Ok(false);
        };
        let path = dir.join(&found.file);
        let file = File::open(&path).map_err(io_error(&path))?;
        let content = snapshot::content(file).map_err(io_error(&path))?;
        contents.push((path, content));
    }
    let (mut buffers, mut result) = ([vec![0; 1 << 16], vec![0; 1 << 16]], true);
    loop {
        let mut lengths = [0; 2];
        for (number, (path, content)) in contents.iter_mut().enumerate() {
            lengths[number] = fill(content, &mut buffers[number]).map_err(io_error(path))?;
        }
        result &= buffers[0][..lengths[0]] == buffers[1][..lengths[1]];
        if !result || lengths[0] == 0 {
            return Ok(result);
        }
    }
}

fn fill(source: &mut dyn Read, buffer: &mut [u8]) -> std::io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match source.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(n) => filled += n,
            Err(e) if e.kind() == std::io::ErrorKind::Interrupted => {}
            Err(e) => return Err(e),
        }
    }
    Ok(filled)
}
