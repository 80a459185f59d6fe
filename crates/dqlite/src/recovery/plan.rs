//! Plans a recovery without changing the directory.

use std::path::{Path, PathBuf};

use thiserror::Error;
use two_node_ha_disk::atomic::final_name;

use crate::assess::assess;
use crate::configuration::Server;
use crate::depth::{Cache, Depth};
use crate::metadata::Metadata;
use crate::name::FileKind;
use crate::remedy::closed_name;
use crate::report::{Position, Problem, ProblemKind, Report, SegmentReport};
use crate::scan::{Scan, scan_with};
use crate::scan_error::ScanError;

/// How a recovery treats an open segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Closing {
    /// The segment is cut off after its last valid batch and renamed to a closed one. The removed part consists of
    /// preallocated zeros, or of an interrupted write, which was never acknowledged and which dqlite drops when it
    /// starts.
    Close {
        /// The open segment's name.
        file: String,
        /// The file's size in bytes.
        size: u64,
        /// The size that is kept, in bytes.
        keep: u64,
        /// The closed segment's name.
        to: String,
    },
    /// The segment has no entries and is removed.
    Remove {
        /// The open segment's name.
        file: String,
        /// The file's size in bytes.
        size: u64,
    },
}

/// The plan of a recovery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// The state directory.
    pub directory: PathBuf,
    /// How each open segment is treated, in this order.
    pub closings: Vec<Closing>,
    /// Temporary files of interrupted recoveries.
    pub leftovers: Vec<String>,
    /// Position of the log's last entry.
    pub last: Position,
    /// Term of the entry that will be added: the highest term in the log and its snapshot.
    ///
    /// libdqlite's own recovery always writes term 1 (`uvWriteClosedSegment`), so the last entry's term is not always
    /// the highest. Term 1 is dangerous: a snapshot taken at that entry is named `snapshot-1-N`, sorts first, and is
    /// deleted as the oldest, yet the segments that it covers are still trimmed. dqlite then fails with "closed segment
    /// … is past last snapshot …". Appending an entry with the highest term prevents this.
    ///
    /// The term must not exceed the metadata's. A sole voter becomes leader without incrementing its term
    /// (`convertToCandidate` goes straight to `convertToLeader`), so terms in the log would decrease. Planning
    /// therefore fails if the metadata is behind the log, which means that it is stale or corrupt. The metadata may be
    /// ahead: an election raised its term, and at most a CHANGE entry by libdqlite followed.
    pub term: u64,
    /// The current members according to raft.
    pub configuration: Vec<Server>,
    /// Index of the entry with that configuration.
    pub configuration_index: Option<u64>,
    /// The new segment gets the mode and owner of this file. The file is a metadata file that the same node has
    /// written.
    pub(super) neighbour: &'static str,
}

/// Why there is no plan. Nothing was changed.
#[derive(Debug, Error)]
pub enum PlanError {
    /// The directory cannot be read, has format 2, or is being written to.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The directory has neither entries nor a snapshot.
    #[error(
        "there is no entry of a log and no snapshot in {}, so there is nothing to take over: a node that starts \
         there as the only voter would begin with an empty database. Check whether this is the right directory, and \
         whether its file system is mounted", .0.display()
    )]
    Nothing(PathBuf),
    /// There is a log, but no term.
    #[error(
        "neither metadata1 nor metadata2 in {} holds a term: dqlite would found a new, empty cluster there, \
         or wait for ever. `two-node-ha raft repair {}` makes one out of the log", .0.display(), .0.display()
    )]
    NoTerm(PathBuf),
    /// dqlite would not start on the directory, or not with all its entries.
    #[error(
        "{}: {}. Nothing was changed; `two-node-ha raft repair {}` shows what can be done, and what is lost \
         by it",
        .directory.join(.problem.file.as_deref().unwrap_or_default()).display(),
        .problem.detail,
        .directory.display()
    )]
    Damaged {
        /// The state directory.
        directory: PathBuf,
        /// The worst problem.
        problem: Box<Problem>,
    },
    /// The position of a segment's entries in the log is unknown.
    #[error(
        "cannot determine which log entries are in {}: `two-node-ha raft verify` shows the directory as it is", .0.display()
    )]
    Unplaced(PathBuf),
}

impl Plan {
    /// Plans a recovery of a directory whose node is stopped. Reads only what dqlite would silently lose if it were
    /// damaged: the last closed segment and everything after it. So planning takes equally long for large and small
    /// databases.
    ///
    /// The newest snapshot's data file, the segments that it covers, and the data of entries in earlier closed segments
    /// are assumed to be sound. If they are damaged, dqlite starts neither before nor after the recovery, and the
    /// recovery loses nothing. To check them too, use [`crate::scan`] and [`Self::of_scan`].
    ///
    /// # Errors
    /// dqlite would refuse to start, or would start without some of the entries.
    pub fn of(directory: &Path) -> Result<Self, PlanError> {
        let read = |depth| scan_with(directory, &mut Cache::default(), depth);
        let scan = read(Depth::Tail)?;
        let report = assess(&scan);
        // If the metadata's term is higher than the tail's, read the whole log. Either an election raised the term, or
        // the highest term occurs only in older segments that were skipped (see `Plan::term`).
        let in_metadata = report.metadata.map_or(0, |metadata| metadata.term);
        if term(&scan, &report) < in_metadata {
            return Self::of_scan(directory, &read(Depth::Log)?);
        }
        Self::of_scan(directory, &scan)
    }

    /// Plans a recovery from an existing scan, like [`Self::of`].
    pub fn of_scan(directory: &Path, scan: &Scan) -> Result<Self, PlanError> {
        let report = assess(scan);
        if let Some(problem) = worst_problem(&report) {
            return Err(PlanError::Damaged {
                directory: directory.to_owned(),
                problem: Box::new(problem.clone()),
            });
        }
        if report.last_index == 0 {
            return Err(PlanError::Nothing(directory.to_owned()));
        }
        let Some(Metadata {
            term: 1.., version, ..
        }) = report.metadata
        else {
            return Err(PlanError::NoTerm(directory.to_owned()));
        };
        let open = report.segments.iter().filter(|segment| segment.open);
        let closings = open
            .map(|segment| closing(directory, segment))
            .collect::<Result<_, _>>()?;
        let is_segment = |name: &&String| {
            final_name(name).is_some_and(|final_name| {
                matches!(FileKind::of(final_name), FileKind::Closed { .. })
            })
        };
        Ok(Self {
            directory: directory.to_owned(),
            closings,
            leftovers: scan.other.iter().filter(is_segment).cloned().collect(),
            last: Position {
                term: report.last_term,
                index: report.last_index,
            },
            term: term(scan, &report),
            neighbour: ["metadata2", "metadata1"][usize::from(version % 2 == 1)],
            configuration: report.configuration,
            configuration_index: report.configuration_index,
        })
    }

    /// Whether the log already ends with this configuration, in an entry of the right term.
    #[must_use]
    pub fn is_done(&self, configuration: &[Server]) -> bool {
        self.configuration_index == Some(self.last.index)
            && self.last.term == self.term
            && self.configuration == configuration
    }
}

/// The worst problem for which dqlite would refuse to start or lose entries. Ignores `info.yaml`, `cluster.yaml` and
/// `join`, which the caller handles.
fn worst_problem(report: &Report) -> Option<&Problem> {
    let mut problems: Vec<_> = report
        .problems
        .iter()
        .filter(|problem| match problem.kind {
            ProblemKind::Identity | ProblemKind::GivenUp => false,
            ProblemKind::Metadata
            | ProblemKind::Snapshot
            | ProblemKind::Gap
            | ProblemKind::Misnamed
            | ProblemKind::Damaged
            | ProblemKind::CutOff
            | ProblemKind::Behind
            | ProblemKind::Order
            | ProblemKind::Configuration => true,
        })
        .collect();
    problems.sort_by_key(|problem| problem.lossless);
    problems.first().copied()
}

fn closing(directory: &Path, segment: &SegmentReport) -> Result<Closing, PlanError> {
    let file = segment.file.clone();
    let size = segment.size;
    match (segment.entries, segment.first_index) {
        (0, _) => Ok(Closing::Remove { file, size }),
        (entries, Some(first)) => Ok(Closing::Close {
            file,
            size,
            keep: segment.used,
            to: closed_name(first, entries),
        }),
        (_, None) => Err(PlanError::Unplaced(directory.join(file))),
    }
}

/// Computes [`Plan::term`].
fn term(scan: &Scan, report: &Report) -> u64 {
    let loaded = |file: &str| {
        let mut loaded = report.segments.iter().filter(|segment| segment.loaded);
        loaded.any(|segment| segment.file == file)
    };
    let closed = scan.closed.iter().map(|s| (&s.file, &s.content));
    let open = scan.open.iter().map(|s| (&s.file, &s.content));
    let highest = closed
        .chain(open)
        .filter(|(file, _)| loaded(file))
        .filter_map(|(_, content)| content.terms.highest)
        .max();
    let snapshot = report.snapshot.map(|snapshot| snapshot.term);
    highest.max(snapshot).unwrap_or(0).max(report.last_term)
}
