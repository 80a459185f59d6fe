//! Reads everything in a state directory that dqlite reads, without changing it.
//!
//! No lock is taken, so a running dqlite may append to, rename and delete files during the scan. To get a consistent
//! view, the scan opens all files between two directory listings, retries unless the listings match, and then reads
//! through the descriptors. It reads open segments newest first: if a newer one has an entry, the older one is already
//! complete. Damage in an open segment must show up in two reads, because one read may race with a write.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::time::Duration;

use two_node_ha_disk::SparseReader;

use crate::depth::{Cache, Depth, newest_closed};
use crate::directory::Directory;
use crate::listing::{FileVersions, Version, is_same_state, list, open_file, open_files};
use crate::metadata::{FORMAT_NEXT, METADATA_SIZE, Metadata, MetadataFault};
use crate::name::{FileKind, SnapshotName};
use crate::node::NodeInfo;
use crate::parallel::{self, IsCancelled, Job, LargeFile, Readers};
use crate::scan_error::{ATTEMPTS, ScanError, io_error};
use crate::segment::{Segment, SegmentEnd, read_segment};
use crate::snapshot::{Data, DataFault, Meta, MetaFault, read_meta};
use crate::yaml::{ReadError, read_cluster, read_info};

/// Backoff before rescanning a directory that changed during the scan. It grows linearly with each retry.
const PAUSE: Duration = Duration::from_millis(10);

/// A closed segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClosedSegment {
    /// The file's name.
    pub file: String,
    /// The first index according to the name.
    pub first: u64,
    /// The last index according to the name.
    pub last: u64,
    /// The segment's content.
    pub content: Segment,
}

/// An open segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenSegment {
    /// The file's name.
    pub file: String,
    /// The number in the name.
    pub counter: u64,
    /// The segment's content.
    pub content: Segment,
}

/// A snapshot, possibly with only one of its two files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Snapshot {
    /// The snapshot's name.
    pub name: SnapshotName,
    /// The meta file; `None` if it is missing.
    pub meta: Option<Result<Meta, MetaFault>>,
    /// The data file; `None` if it is missing.
    pub data: Option<Result<Data, DataFault>>,
    /// Size of the data file on the disk, in bytes.
    pub size: u64,
}

impl Snapshot {
    /// Whether dqlite would try to load the snapshot: both files exist, and the data file is not empty. dqlite checks
    /// their content only afterwards.
    #[must_use]
    pub fn is_candidate(&self) -> bool {
        self.meta.is_some() && !matches!(self.data, None | Some(Err(DataFault::Empty)))
    }

    /// The meta file, if both files are valid.
    #[must_use]
    pub fn sound(&self) -> Option<&Meta> {
        match (&self.meta, &self.data) {
            (Some(Ok(meta)), Some(Ok(_))) => Some(meta),
            _ => None,
        }
    }
}

/// The content of a state directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Scan {
    /// `metadata1` and `metadata2`; `None` for a missing file.
    pub metadata: [Option<Result<Metadata, MetadataFault>>; 2],
    /// The snapshots, in dqlite's order.
    pub snapshots: Vec<Snapshot>,
    /// The closed segments, by index.
    pub closed: Vec<ClosedSegment>,
    /// The open segments, by number.
    pub open: Vec<OpenSegment>,
    /// Numbers of the open segments that are newer than every closed one, by the files' modification times.
    pub newest: BTreeSet<u64>,
    /// `info.yaml`, or why it is invalid.
    pub info: Option<Result<NodeInfo, String>>,
    /// `cluster.yaml`, or why it is invalid.
    pub cluster: Option<Result<Vec<NodeInfo>, String>>,
    /// Whether the file `join` exists.
    pub join: bool,
    /// Names of all other files, sorted.
    pub other: Vec<String>,
}

impl Scan {
    /// Whether the directory contains any dqlite files.
    #[must_use]
    pub fn is_dqlite(&self) -> bool {
        self.metadata.iter().any(Option::is_some)
            || !self.snapshots.is_empty()
            || !self.closed.is_empty()
            || !self.open.is_empty()
            || self.info.is_some()
            || self.cluster.is_some()
    }

    /// Removes the node's identity from the scan: `info.yaml`, `cluster.yaml` and `join`. This is for callers that are
    /// about to replace these files.
    #[must_use]
    pub fn without_identity(self) -> Self {
        Self {
            info: None,
            cluster: None,
            join: false,
            ..self
        }
    }

    /// Converts the scan to the inventory of [`crate::inspect`], for [`crate::identity_trap`]; `None` if a YAML file is
    /// invalid.
    #[must_use]
    pub fn directory(&self) -> Option<Directory> {
        let holds_a_term =
            |half: usize| matches!(&self.metadata[half], Some(Ok(metadata)) if metadata.term > 0);
        Some(Directory {
            info: self.info.clone().transpose().ok()?,
            cluster: self.cluster.clone().transpose().ok()?,
            join: self.join,
            metadata: [holds_a_term(0), holds_a_term(1)],
            snapshots: self.snapshots.iter().filter(|s| s.is_candidate()).count(),
            segments: self.closed.len(),
            open_segments: self.open.len(),
            other: self.other.clone(),
        })
    }
}

/// Reads a state directory: every byte that dqlite would read, with all checksums.
///
/// # Errors
/// The directory cannot be read, has the unsupported format, or changes too fast. Damaged content is part of the
/// result, not an error.
pub fn scan(dir: &Path) -> Result<Scan, ScanError> {
    scan_with(dir, &mut Cache::default(), Depth::Whole)
}

/// Reads what dqlite would load. The data file of an older snapshot is assumed to be sound; as dqlite keeps two
/// snapshots, this halves the work. Fails as soon as `is_cancelled` returns true.
pub fn scan_loaded(dir: &Path, is_cancelled: &IsCancelled<'_>) -> Result<Scan, ScanError> {
    let readers = Readers {
        is_cancelled,
        ..Readers::default()
    };
    scan_by(dir, &mut Cache::default(), Depth::Loaded, &readers)
}

/// Like [`scan_loaded`], but single-threaded, so as not to compete with a dqlite that is loading the same directory.
pub fn scan_beside(dir: &Path, is_cancelled: &IsCancelled<'_>) -> Result<Scan, ScanError> {
    let readers = Readers {
        most: 1,
        is_cancelled,
    };
    scan_by(dir, &mut Cache::default(), Depth::Loaded, &readers)
}

/// Reads only the log, with as many readers as [`scan_loaded`]. Snapshots are assumed to be sound.
pub(crate) fn scan_log(dir: &Path, is_cancelled: &IsCancelled<'_>) -> Result<Scan, ScanError> {
    let readers = Readers {
        is_cancelled,
        ..Readers::default()
    };
    scan_by(dir, &mut Cache::default(), Depth::Log, &readers)
}

/// Reads only what dqlite would silently lose if it were damaged: the last closed segment and everything after it. With
/// damage elsewhere dqlite does not start, and nothing is lost. The parts that grow with the database are assumed to be
/// sound: the newest snapshot's data file, the segments that it covers, and the data of entries in earlier segments.
pub fn scan_tail(dir: &Path) -> Result<Scan, ScanError> {
    scan_with(dir, &mut Cache::default(), Depth::Tail)
}

/// Reads a directory and stores the results in `cache`. A cache is only for one directory and one depth.
pub(crate) fn scan_with(dir: &Path, cache: &mut Cache, depth: Depth) -> Result<Scan, ScanError> {
    scan_by(dir, cache, depth, &Readers::default())
}

fn scan_by(
    dir: &Path,
    cache: &mut Cache,
    depth: Depth,
    readers: &Readers<'_>,
) -> Result<Scan, ScanError> {
    let list = |cache: &mut Cache| -> Result<(FileVersions, BTreeSet<u64>), ScanError> {
        let mut listing = list(dir)?;
        let newest = written_last(&listing);
        match depth {
            Depth::Whole => {}
            Depth::Loaded => cache.skip_older_snapshots(&listing),
            Depth::Log | Depth::Tail => cache.restrict_listing(&mut listing, depth),
        }
        Ok((listing, newest))
    };
    let mut damaged_before = Vec::new();
    for attempt in 0..ATTEMPTS {
        if attempt > 0 {
            std::thread::sleep(PAUSE * attempt);
        }
        let (listing, newest) = list(cache)?;
        let is_known = |file: &str, version| cache.get(file, version).is_some();
        let Some(sources) = open_files(dir, &listing, &is_known)? else {
            continue;
        };
        if !is_same_state(&listing, &list(cache)?.0) {
            continue;
        }
        let Some(mut scan) = read((dir, depth), &listing, sources, (cache, readers))? else {
            continue;
        };
        let damaged = scan
            .open
            .iter()
            .filter(|open| may_be_partly_read(&open.content));
        let damaged: Vec<_> = damaged.cloned().collect();
        if !damaged.is_empty() && (damaged != damaged_before || list(cache)?.0 != listing) {
            damaged_before = damaged;
            continue;
        }
        cache.forget_missing(&listing);
        scan.newest = newest;
        return match find_unsupported_format(&scan) {
            Some(file) => Err(ScanError::Next(dir.join(file))),
            None => Ok(scan),
        };
    }
    Err(ScanError::Unsettled(dir.to_owned()))
}

/// Numbers of the open segments that were modified after every closed one.
fn written_last(listing: &FileVersions) -> BTreeSet<u64> {
    let versions = listing
        .iter()
        .filter_map(|(file, version)| Some((FileKind::of(file), (*version)?)));
    let (mut open, mut closed) = (Vec::new(), None);
    for (name, version) in versions {
        match name {
            FileKind::Open { counter } => open.push((counter, version.modified)),
            FileKind::Closed { .. } => closed = closed.max(Some(version.modified)),
            FileKind::Yaml
            | FileKind::Join
            | FileKind::Metadata(_)
            | FileKind::Snapshot(_)
            | FileKind::Meta(_)
            | FileKind::Other => {}
        }
    }
    open.retain(|(_, modified)| Some(*modified) > closed);
    open.into_iter().map(|(counter, _)| counter).collect()
}

/// Whether the damage of an open segment may come from reading while dqlite was writing.
fn may_be_partly_read(segment: &Segment) -> bool {
    match segment.end {
        SegmentEnd::Bad(_) | SegmentEnd::Format { .. } | SegmentEnd::Short => true,
        SegmentEnd::Whole | SegmentEnd::Zeros | SegmentEnd::Empty => false,
    }
}

/// Reads the files of a listing; `None` if a file that was not opened no longer exists.
fn read(
    (dir, depth): (&Path, Depth),
    listing: &FileVersions,
    mut sources: HashMap<String, File>,
    (cache, readers): (&mut Cache, &Readers<'_>),
) -> Result<Option<Scan>, ScanError> {
    let mut scan = Scan {
        info: yaml(read_info(dir))?,
        cluster: yaml(read_cluster(dir))?,
        ..Scan::default()
    };
    let mut files: Vec<_> = listing
        .iter()
        .map(|(file, version)| (FileKind::of(file), file, version))
        .collect();
    let mut large = Vec::new();
    let newest_closed = newest_closed(listing);
    files.sort_by_key(|(name, ..)| match name {
        FileKind::Open { counter } => Reverse(*counter),
        // The order of all other files does not matter, because they do not change.
        FileKind::Yaml
        | FileKind::Join
        | FileKind::Metadata(_)
        | FileKind::Closed { .. }
        | FileKind::Snapshot(_)
        | FileKind::Meta(_)
        | FileKind::Other => Reverse(0),
    });
    for (name, file, version) in files {
        match (name, version) {
            (_, None) | (FileKind::Other, _) => scan.other.push(file.clone()),
            (FileKind::Yaml, Some(_)) => {}
            (FileKind::Join, Some(_)) => scan.join = true,
            (
                FileKind::Metadata(_)
                | FileKind::Closed { .. }
                | FileKind::Open { .. }
                | FileKind::Snapshot(_)
                | FileKind::Meta(_),
                Some(_),
            ) => {
                let known = version.and_then(|version| cache.get(file, version).cloned());
                if let (Some(version), Some(read)) = (version, known) {
                    add_content(&mut scan, file, name, version.size, read);
                    continue;
                }
                let source = match sources.remove(file) {
                    Some(source) => source,
                    None => match open_file(dir, file)? {
                        Some(source) => source,
                        None => return Ok(None),
                    },
                };
                read_file(&mut scan, &mut large, file, name, source)
                    .map_err(io_error(&dir.join(file)))?;
            }
        }
    }
    for job in &mut large {
        job.headers = depth == Depth::Tail
            && matches!(job.name, FileKind::Closed { last, .. } if Some(last) != newest_closed);
    }
    for (job, read) in parallel::read(large, readers) {
        let read = read.map_err(io_error(&dir.join(&job.file)))?;
        add_content(
            &mut scan,
            &job.file,
            job.name,
            job.version.size,
            read.clone(),
        );
        cache.insert(job.file, job.version, read);
    }
    scan.snapshots
        .sort_unstable_by_key(|snapshot| snapshot.name);
    scan.closed
        .sort_unstable_by_key(|segment| (segment.first, segment.last));
    scan.open.sort_unstable_by_key(|segment| segment.counter);
    scan.other.sort_unstable();
    Ok(Some(scan))
}

/// Reads one file, or adds a large one to the files that are read in parallel.
fn read_file(
    scan: &mut Scan,
    large: &mut Vec<Job>,
    file: &str,
    name: FileKind,
    source: File,
) -> io::Result<()> {
    let version = Version::of(&source.metadata()?);
    match name {
        FileKind::Metadata(half) => {
            let mut content = Vec::new();
            source
                .take(METADATA_SIZE as u64)
                .read_to_end(&mut content)?;
            scan.metadata[half] = Some(Metadata::decode(&content, version.size));
        }
        FileKind::Meta(name) => snapshot_entry(scan, name).meta = Some(read_meta(source)?),
        // Open segments are read first and in this order, because dqlite may be writing to them.
        FileKind::Open { .. } => {
            let content = read_segment(SparseReader::new(source), version.size)?;
            add_content(
                scan,
                file,
                name,
                version.size,
                LargeFile::Segment(Box::new(content)),
            );
        }
        FileKind::Closed { .. } | FileKind::Snapshot(_) => large.push(Job {
            file: file.to_owned(),
            name,
            version,
            source,
            headers: false,
        }),
        FileKind::Yaml | FileKind::Join | FileKind::Other => {}
    }
    Ok(())
}

/// Adds the content of a large file to the scan.
fn add_content(scan: &mut Scan, file: &str, name: FileKind, size: u64, read: LargeFile) {
    let file = file.to_owned();
    match (name, read) {
        (FileKind::Closed { first, last }, LargeFile::Segment(content)) => {
            scan.closed.push(ClosedSegment {
                file,
                first,
                last,
                content: *content,
            })
        }
        (FileKind::Open { counter }, LargeFile::Segment(content)) => scan.open.push(OpenSegment {
            file,
            counter,
            content: *content,
        }),
        (FileKind::Snapshot(name), LargeFile::Data(data)) => {
            let snapshot = snapshot_entry(scan, name);
            snapshot.size = size;
            snapshot.data = Some(data);
        }
        // This cannot happen: a file's kind determines how it is read.
        (_, LargeFile::Segment(_) | LargeFile::Data(_)) => {}
    }
}

/// Returns the snapshot of this name, and adds it if necessary.
fn snapshot_entry(scan: &mut Scan, name: SnapshotName) -> &mut Snapshot {
    let position = scan.snapshots.iter().position(|s| s.name == name);
    let position = position.unwrap_or_else(|| {
        scan.snapshots.push(Snapshot {
            name,
            meta: None,
            data: None,
            size: 0,
        });
        scan.snapshots.len() - 1
    });
    &mut scan.snapshots[position]
}

/// Separates an invalid YAML file, which is part of the result, from an I/O error.
fn yaml<T>(read: Result<Option<T>, ReadError>) -> Result<Option<Result<T, String>>, ScanError> {
    match read {
        Ok(content) => Ok(content.map(Ok)),
        Err(ReadError::Io(error)) if error.source.kind() == io::ErrorKind::InvalidData => {
            Ok(Some(Err("it is not text".to_owned())))
        }
        Err(ReadError::Io(error)) => Err(error.into()),
        Err(error @ ReadError::Yaml { .. }) => Ok(Some(Err(error.to_string()))),
    }
}

/// Finds a file of the unsupported format.
fn find_unsupported_format(scan: &Scan) -> Option<String> {
    let next = |content: &Segment| {
        matches!(
            content.end,
            SegmentEnd::Format {
                format: FORMAT_NEXT,
                ..
            }
        )
    };
    let segments = scan.closed.iter().map(|s| (&s.file, &s.content));
    let segments = segments.chain(scan.open.iter().map(|s| (&s.file, &s.content)));
    let mut files = segments
        .filter(|(_, content)| next(content))
        .map(|(file, _)| file.clone());
    let snapshots = scan
        .snapshots
        .iter()
        .filter(|s| s.meta == Some(Err(MetaFault::Format(FORMAT_NEXT))));
    let halves = scan.metadata.iter().zip(1..);
    let halves = halves.filter(|(half, _)| **half == Some(Err(MetadataFault::Format(FORMAT_NEXT))));
    files
        .next()
        .or_else(|| snapshots.map(|s| format!("{}.meta", s.name)).next())
        .or_else(|| halves.map(|(_, number)| format!("metadata{number}")).next())
}
