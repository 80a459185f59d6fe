//! Checksums of a log's entries, to be compared on another machine. Each side of a split brain can read only its own
//! directory, and terms and indexes alone are not enough (see [`compare`](crate::compare())).

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::assess::assess;
use crate::compare::Relation;
use crate::crc::Crc;
use crate::entries::{Entries, Entry, covered_range, loaded_segments};
use crate::entry::EntryType;
use crate::index_range::IndexRange;
use crate::parallel::{IsCancelled, cancelled};
use crate::scan::scan_log;
use crate::scan_error::{ScanError, io_error};

/// Maximum number of attempts if the directory changes while it is read.
const ATTEMPTS: u32 = 10;

/// Checksums of a log's last entries.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Fingerprints {
    /// Term of the last entry.
    pub last_term: u64,
    /// Index of the last entry.
    pub last_index: u64,
    /// Index of the first entry with a checksum.
    pub first: u64,
    /// The checksums of that entry and all later ones.
    pub entries: Vec<u32>,
}

/// The differences between two logs, according to their checksums.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FingerprintComparison {
    /// The relation of both logs. [`Relation::Unconnected`] can also mean that their common entries lie before the
    /// first checksum.
    pub relation: Relation,
    /// Index of the first entry that differs.
    pub differs: Option<u64>,
    /// The entries that only the first log has.
    pub only_a: Option<IndexRange>,
    /// The entries that only the second log has.
    pub only_b: Option<IndexRange>,
}

/// Computes the checksums of a log's last `most` entries. The dqlite node may be running. Fails as soon as
/// `is_cancelled` returns true.
///
/// # Errors
/// The directory cannot be read or changes too fast, or the operation was cancelled.
pub fn read_fingerprints(
    dir: &Path,
    most: usize,
    is_cancelled: &IsCancelled<'_>,
) -> Result<Fingerprints, ScanError> {
    let mut attempt = 0;
    loop {
        attempt += 1;
        match read(dir, most, is_cancelled) {
            Err(ScanError::Unsettled(_)) if attempt < ATTEMPTS && !is_cancelled() => {}
            other => return other,
        }
    }
}

fn read(
    dir: &Path,
    most: usize,
    is_cancelled: &IsCancelled<'_>,
) -> Result<Fingerprints, ScanError> {
    let check_cancelled = || match is_cancelled() {
        true => Err(io_error(dir)(cancelled())),
        false => Ok(()),
    };
    check_cancelled()?;
    let report = assess(&scan_log(dir, is_cancelled)?);
    let parts = loaded_segments(&report);
    let there = covered_range(&parts);
    let most = u64::try_from(most).unwrap_or(u64::MAX);
    let from = report.last_index.saturating_add(1).saturating_sub(most);
    let first = there.map_or(report.last_index.saturating_add(1), |range| {
        range.first.max(from)
    });
    let mut log = Entries::new(dir, parts, first);
    let mut entries = Vec::new();
    while let Some(entry) = log.next()? {
        check_cancelled()?;
        entries.push(fingerprint(&entry));
    }
    Ok(Fingerprints {
        last_term: report.last_term,
        last_index: report.last_index,
        first,
        entries,
    })
}

fn fingerprint(entry: &Entry) -> u32 {
    let mut crc = Crc::new();
    crc.update(&entry.term.to_le_bytes());
    crc.update(&[match entry.kind {
        EntryType::Command => 1,
        EntryType::Barrier => 2,
        EntryType::Change => 3,
    }]);
    crc.update(&entry.data);
    crc.value()
}

/// Compares the checksums of two logs.
#[must_use]
pub fn compare_fingerprints(a: &Fingerprints, b: &Fingerprints) -> FingerprintComparison {
    let at = |of: &Fingerprints, index: u64| {
        let offset = usize::try_from(index.checked_sub(of.first)?).ok()?;
        of.entries.get(offset).copied()
    };
    let first = a.first.max(b.first);
    let last = a.last_index.min(b.last_index);
    let differs = (first..=last).find(|index| at(a, *index) != at(b, *index));
    // The logs are comparable if their checksummed ranges overlap, or one log is empty. If the first overlapping entry
    // matches, all earlier ones are taken to match; otherwise the logs diverged there or earlier.
    let connected = first <= last || last == 0 || a.last_index == 0 || b.last_index == 0;
    let shared = differs.map_or(last, |index| index.saturating_sub(1));
    let beyond = |of: &Fingerprints| {
        (connected && of.last_index > shared).then(|| IndexRange {
            first: shared.saturating_add(1),
            last: of.last_index,
        })
    };
    let (only_a, only_b) = (beyond(a), beyond(b));
    FingerprintComparison {
        relation: match (connected, only_a, only_b) {
            (false, ..) => Relation::Unconnected,
            (true, None, None) => Relation::Same,
            (true, Some(_), None) => Relation::AAhead,
            (true, None, Some(_)) => Relation::BAhead,
            (true, Some(_), Some(_)) => Relation::Diverged,
        },
        differs,
        only_a,
        only_b,
    }
}
