//! The report on a state directory, as plain values.

use serde::{Deserialize, Serialize};

use crate::configuration::Server;
use crate::index_range::IndexRange;
use crate::metadata::Metadata;
use crate::node::NodeInfo;
use crate::remedy::{Missing, Offer, RepairStep};
use crate::snapshot::Database;

/// The state of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "state", content = "lost")]
pub enum Verdict {
    /// dqlite starts with all data.
    Sound,
    /// dqlite refuses to start or would lose something, but a repair without loss is possible.
    Repairable,
    /// At least these entries are lost, unless another directory has them.
    Lossy(IndexRange),
    /// The directory contains no dqlite files.
    NotDqlite,
}

/// The kind of a problem.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ProblemKind {
    /// `metadata1` or `metadata2` is damaged, or has a lower term than the log.
    Metadata,
    /// The newest snapshot is damaged.
    Snapshot,
    /// Entries between the snapshot and the segments are missing: "closed segment … is past last
    /// snapshot …".
    Gap,
    /// The index range in a closed segment's name is invalid or does not match its content.
    Misnamed,
    /// A segment is damaged.
    Damaged,
    /// A file ends too early.
    CutOff,
    /// All segments end before the snapshot: "last entry on disk … is behind last snapshot's".
    Behind,
    /// The segments do not belong to the same log: terms decrease, or an open segment between others is missing.
    Order,
    /// The raft configuration is invalid.
    Configuration,
    /// The administrator requested a rollback to an older snapshot; the directory need not be damaged.
    GivenUp,
    /// Because of `info.yaml`, `cluster.yaml` or `join`, dqlite would do harm or not start.
    Identity,
}

/// A problem of a state directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The problem's kind.
    pub kind: ProblemKind,
    /// The affected file; `None` if there is none, or if there are several.
    pub file: Option<String>,
    /// The problem, its consequence in dqlite, and the remedy, as text.
    pub detail: String,
    /// Whether a repair without any loss is possible.
    pub lossless: bool,
    /// The lost entries, if they are known.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub lost: Option<IndexRange>,
    /// Steps that solve the problem with the reported loss; empty if there are none. Other problems may appear
    /// afterwards.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub remedy: Vec<RepairStep>,
    /// Entries from another directory that would solve the problem without loss.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub missing: Option<Missing>,
    /// A probably lossless but unproven repair, to which the administrator must opt in.
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub offer: Option<Offer>,
}

impl Problem {
    /// A problem without a remedy.
    pub(crate) fn new(
        kind: ProblemKind,
        file: Option<&str>,
        detail: String,
        lossless: bool,
    ) -> Self {
        Self {
            kind,
            file: file.map(str::to_owned),
            detail,
            lossless,
            lost: None,
            remedy: Vec::new(),
            missing: None,
            offer: None,
        }
    }

    /// Sets the remedy.
    pub(crate) fn settled_by(self, remedy: Vec<RepairStep>) -> Self {
        Self { remedy, ..self }
    }

    /// Sets the lost entries. If the end of the log is unknown, at least one entry is lost.
    pub(crate) fn losing(self, lost: IndexRange) -> Self {
        let last = lost.last.max(lost.first);
        Self {
            lost: Some(IndexRange { last, ..lost }),
            ..self
        }
    }

    /// Sets the entries that another directory might have.
    pub(crate) fn missing(self, steps: Vec<RepairStep>, range: IndexRange, at_least: bool) -> Self {
        let missing = Missing {
            steps,
            range,
            at_least,
        };
        Self {
            missing: Some(missing),
            ..self
        }
    }

    /// Attaches an unproven remedy that the administrator may choose.
    pub(crate) fn offering(self, offer: Option<Offer>) -> Self {
        Self { offer, ..self }
    }
}

/// A fact that is worth knowing, but does not keep dqlite from starting with all data.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// The file; `None` if there is none, or if there are several.
    pub file: Option<String>,
    /// The fact as text.
    pub detail: String,
}

/// A position in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The entry's term.
    pub term: u64,
    /// The entry's index.
    pub index: u64,
}

/// A snapshot in the directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotReport {
    /// Name of the data file.
    pub file: String,
    /// Term of the last entry that the snapshot covers.
    pub term: u64,
    /// Index of the last entry that the snapshot covers.
    pub index: u64,
    /// Whether both files exist and are valid.
    pub sound: bool,
    /// Size of the data file on the disk, in bytes.
    pub size: u64,
    /// Size of the decompressed data in bytes; 0 if decompressing failed.
    pub content: u64,
    /// The databases in the snapshot.
    pub databases: Vec<Database>,
}

/// A segment in the directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SegmentReport {
    /// The file's name.
    pub file: String,
    /// Whether the segment is open.
    pub open: bool,
    /// Index of the first entry. For an open segment it follows from the segments before it. `None` if the segment has
    /// no entries or is not part of the log.
    pub first_index: Option<u64>,
    /// Index of the last valid entry.
    pub last_index: Option<u64>,
    /// Number of valid entries.
    pub entries: u64,
    /// Number of valid batches.
    pub batches: u64,
    /// Term of the first entry, ignoring configurations that were added by a recovery.
    pub first_term: Option<u64>,
    /// Term of the last entry.
    pub last_term: Option<u64>,
    /// The file's size in bytes.
    pub size: u64,
    /// Size of the 8-byte format version and the valid batches, in bytes.
    pub used: u64,
    /// Whether dqlite would load the segment, possibly after a repair.
    pub loaded: bool,
}

/// The report on a state directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The directory's state.
    pub verdict: Verdict,
    /// Term of the last entry; in a damaged directory, of the last one that can be kept.
    pub last_term: u64,
    /// Index of the last entry; in a damaged directory, of the last one that can be kept.
    pub last_index: u64,
    /// The current term and vote, if they are known.
    pub metadata: Option<Metadata>,
    /// The members and their roles according to raft, not to `cluster.yaml`.
    pub configuration: Vec<Server>,
    /// Index of the entry with that configuration.
    pub configuration_index: Option<u64>,
    /// The snapshot that dqlite would load, possibly after a repair.
    pub snapshot: Option<Position>,
    /// All snapshots, the newest last.
    pub snapshots: Vec<SnapshotReport>,
    /// All segments, in the order of the log.
    pub segments: Vec<SegmentReport>,
    /// The directory's problems.
    pub problems: Vec<Problem>,
    /// Informational findings that need no repair.
    pub notes: Vec<Note>,
    /// `info.yaml`
    pub info: Option<NodeInfo>,
    /// `cluster.yaml`, which is only a cached list of addresses.
    pub cluster: Option<Vec<NodeInfo>>,
    /// Files that are not raft's.
    pub other: Vec<String>,
}
