//! Reads, checks and repairs dqlite's files. The main question is whether dqlite would start on a state directory with
//! all its data, and if not, why. libdqlite is not used, because its loader truncates and renames files while it reads.
//!
//! [`scan`] reads a directory, and [`assess`] makes a [`Report`] with a [`Verdict`] of it. [`Directory`] is a quick
//! inventory without the log. [`identity_trap`] finds directories on which dqlite would bootstrap a new, empty cluster
//! under the old one's name. [`repair`] repairs a copy of a directory, and [`recovery`] makes a node the only voter.
//!
//! All versions of dqlite up to 1.18 write the supported format, which is format 1.

mod assess;
mod batch;
mod bytes;
mod compare;
mod configuration;
mod crc;
mod damage;
mod depth;
mod directory;
mod encode;
mod entries;
mod entry;
mod fingerprints;
mod index_range;
mod listing;
mod log;
mod metadata;
mod misnamed;
mod name;
mod node;
mod parallel;
pub mod recovery;
mod remedy;
pub mod repair;
mod report;
mod scan;
mod scan_error;
mod segment;
mod snapshot;
mod spare;
mod stale_segments;
mod tail;
mod trap;
mod yaml;

pub use assess::assess;
pub use batch::BatchFault;
pub use compare::{Comparison, Divergence, EntryHeader, EntryKind, Relation, Side, compare};
pub use configuration::{ConfigurationFault, Server, decode_configuration};
pub use crc::{Crc, crc32};
pub use damage::{Damage, DamageKind};
pub use directory::{Directory, InspectError, inspect};
pub use encode::{encode_batch, encode_configuration};
pub use entries::Entry;
pub use entry::{Change, EntryType};
pub use fingerprints::{
    FingerprintComparison, Fingerprints, compare_fingerprints, read_fingerprints,
};
pub use index_range::IndexRange;
pub use metadata::{Metadata, MetadataFault};
pub use name::SnapshotName;
pub use node::{BOOTSTRAP_ID, NodeInfo, Role};
pub use parallel::IsCancelled;
pub use remedy::{Missing, Offer, RepairStep};
pub use report::{
    Note, Position, Problem, ProblemKind, Report, SegmentReport, SnapshotReport, Verdict,
};
pub use scan::{
    ClosedSegment, OpenSegment, Scan, Snapshot, scan, scan_beside, scan_loaded, scan_tail,
};
pub use scan_error::ScanError;
pub use segment::{Segment, SegmentEnd, TermDecrease, Terms, read_segment};
pub use snapshot::{Data, DataFault, Database, Meta, MetaFault, decode_meta, read_data, read_meta};
pub use spare::{begin_log, prepare_spare};
pub use stale_segments::{StaleSegment, StaleSegments};
pub use tail::{LogTail, Tail, TailCache, tail};
pub use trap::{StartHazard, identity_trap};
pub use yaml::{
    CLUSTER_FILE, INFO_FILE, ReadError, WriteError, YamlError, cluster_text, format_cluster,
    format_info, info_text, parse_cluster, parse_info, read_cluster, read_info, write_cluster,
    write_info,
};
#[cfg(any(test, feature = "testing"))]
pub use {encode::encode_meta, entries::entries};
