//! The end of a log: its last entry, and the voters of its last configuration.
//!
//! Only the part after the newest snapshot and that snapshot's meta file are read, so the size of the database does not
//! matter. The data of entries is read only in the last closed segment and in the open ones. Files that do not change
//! are cached by name, inode, size and modification time.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::assess::assess;
use crate::configuration::Server;
use crate::depth::{Cache, Depth};
use crate::node::Role;
use crate::report::{Position, Report, Verdict};
use crate::scan::{Scan, scan_with};
use crate::scan_error::ScanError;

/// Cached results for one directory.
#[derive(Debug, Default)]
pub struct TailCache(Cache);

/// The end of a log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Tail {
    /// Position of the last entry.
    pub last: Position,
    /// Index of the last entry in a closed segment or in the snapshot. dqlite closes a segment only after all its
    /// writes have completed, so this entry is on the disk, and on both nodes' disks if the volume replicates
    /// synchronously. An entry in an open segment may be read while its write is still in progress.
    pub completed: u64,
    /// Ids of the voters in the last configuration, sorted.
    pub voters: Vec<u64>,
    /// Ids of all other members, sorted.
    pub others: Vec<u64>,
}

/// The result of reading the end of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LogTail {
    /// There is neither an entry nor a snapshot: this member has never stored any data.
    Nothing,
    /// The log is valid.
    Tail(Tail),
    /// dqlite would lose some of the log or not start. Contains the reason as text.
    Damaged(String),
}

/// Reads the end of the log in a state directory. The dqlite node may be running.
///
/// # Errors
/// The directory cannot be read, or changes too fast.
pub fn tail(dir: &Path, cache: &mut TailCache) -> Result<LogTail, ScanError> {
    let scan = scan_with(dir, &mut cache.0, Depth::Tail)?;
    Ok(of(&scan, &assess(&scan)))
}

fn of(scan: &Scan, report: &Report) -> LogTail {
    if report.last_index == 0 && scan.closed.is_empty() && scan.snapshots.is_empty() {
        let unused = scan.open.iter().all(|open| open.content.is_unused());
        if unused {
            return LogTail::Nothing;
        }
    }
    match report.verdict {
        Verdict::Sound => {}
        // Ignore problems that can be repaired without loss: they do not change where the log ends.
        Verdict::Repairable | Verdict::Lossy(_) | Verdict::NotDqlite => {
            if let Some(problem) = report.problems.iter().find(|p| !p.lossless) {
                let file = problem.file.as_deref().unwrap_or("the log");
                let lost = match report.verdict {
                    Verdict::Lossy(lost) => format!("at least {lost} lost: "),
                    Verdict::Sound | Verdict::Repairable | Verdict::NotDqlite => String::new(),
                };
                return LogTail::Damaged(format!("{lost}{file}: {}", problem.detail));
            }
        }
    }
    let ids = |wanted: &dyn Fn(Role) -> bool| {
        let members = report.configuration.iter().filter(|s| wanted(s.role));
        let mut ids: Vec<u64> = members.map(|server: &Server| server.id).collect();
        ids.sort_unstable();
        ids
    };
    LogTail::Tail(Tail {
        last: Position {
            term: report.last_term,
            index: report.last_index,
        },
        completed: completed(scan, report),
        voters: ids(&|role| role == Role::Voter),
        others: ids(&|role| role != Role::Voter),
    })
}

fn completed(scan: &Scan, report: &Report) -> u64 {
    let snapshot = report.snapshot.map_or(0, |position| position.index);
    let closed = report.segments.iter().filter(|segment| {
        segment.loaded && scan.closed.iter().any(|closed| closed.file == segment.file)
    });
    closed
        .filter_map(|segment| {
            let last = segment.entries.checked_sub(1)?;
            segment.first_index?.checked_add(last)
        })
        .fold(snapshot, u64::max)
}
