//! Simulates steps on a scan, so that their result is known before any file is changed.

use std::collections::HashMap;
use std::fs::File;
use std::io::Cursor;
use std::path::Path;

use super::encode;
use super::source::Source;
use crate::metadata::Metadata;
use crate::name::FileKind;
use crate::remedy::{RepairStep, closed_name};
use crate::scan::{ClosedSegment, OpenSegment, Scan};
use crate::scan_error::{ScanError, io_error};
use crate::segment::{Segment, SegmentEnd, read_segment};

/// The simulated state of a directory.
#[derive(Debug, Clone)]
pub(super) struct Simulation<'a> {
    dir: &'a Path,
    /// The scan of the simulated directory.
    pub scan: Scan,
    /// Maps the simulated name of each renamed file to its real name on disk.
    on_disk: HashMap<String, String>,
}

impl<'a> Simulation<'a> {
    pub fn new(dir: &'a Path, scan: Scan) -> Self {
        Self {
            dir,
            scan,
            on_disk: HashMap::new(),
        }
    }

    /// Simulates a step. Returns false if it cannot be applied.
    pub fn apply(&mut self, step: &RepairStep, sources: &[Source]) -> Result<bool, ScanError> {
        match step {
            RepairStep::LeaveOut { file } => self.leave_out(file),
            RepairStep::Rename { file, to } => {
                let Some(content) = self.segment(file) else {
                    return Ok(false);
                };
                self.leave_out(file);
                return Ok(self.put(file, to, content));
            }
            RepairStep::Cut { file, size, to } => {
                let Some(content) = self.segment(file) else {
                    return Ok(false);
                };
                let content = self.cut(file, content, *size)?;
                self.leave_out(file);
                return Ok(self.put(file, to, content));
            }
            RepairStep::Term { term } => {
                let metadata = next_metadata(&self.scan, *term);
                self.scan.metadata[half(metadata)] = Some(Ok(metadata));
            }
            RepairStep::Info { node } => self.scan.info = Some(Ok(node.clone())),
            RepairStep::Cluster { nodes } => self.scan.cluster = Some(Ok(nodes.clone())),
            RepairStep::Entries { source, range } => {
                let Some(source) = sources.get(*source) else {
                    return Ok(false);
                };
                let mut log = source.entries_from(range.first);
                let closed = &mut self.scan.closed;
                let all = encode::segments(&mut log, *range, |encoded| {
                    let size = encoded.content.len() as u64;
                    let content = read_segment(Cursor::new(encoded.content), size)
                        .map_err(io_error(&source.dir))?;
                    closed.push(ClosedSegment {
                        file: closed_name(encoded.first, encoded.entries),
                        first: encoded.first,
                        last: encoded.first + (encoded.entries - 1),
                        content,
                    });
                    Ok::<_, ScanError>(())
                })?;
                closed.sort_unstable_by_key(|segment| (segment.first, segment.last));
                return Ok(all);
            }
            RepairStep::Snapshot { source, file } => {
                let snapshot = sources.get(*source).and_then(|source| {
                    let mut snapshots = source.scan.snapshots.iter();
                    snapshots.find(|snapshot| snapshot.name.to_string() == *file)
                });
                let Some(snapshot) = snapshot else {
                    return Ok(false);
                };
                self.scan
                    .snapshots
                    .retain(|other| other.name != snapshot.name);
                self.scan.snapshots.push(snapshot.clone());
                self.scan.snapshots.sort_unstable_by_key(|s| s.name);
            }
        }
        Ok(true)
    }

    fn segment(&self, file: &str) -> Option<Segment> {
        let closed = self.scan.closed.iter().map(|s| (&s.file, &s.content));
        let open = self.scan.open.iter().map(|s| (&s.file, &s.content));
        closed
            .chain(open)
            .find(|(name, _)| *name == file)
            .map(|(_, content)| content.clone())
    }

    fn leave_out(&mut self, file: &str) {
        let scan = &mut self.scan;
        match FileKind::of(file) {
            FileKind::Metadata(half) => scan.metadata[half] = None,
            FileKind::Closed { .. } | FileKind::Open { .. } => {
                scan.closed.retain(|segment| segment.file != file);
                scan.open.retain(|segment| segment.file != file);
            }
            FileKind::Snapshot(name) => {
                for snapshot in scan.snapshots.iter_mut().filter(|s| s.name == name) {
                    snapshot.data = None;
                }
            }
            FileKind::Meta(name) => {
                for snapshot in scan.snapshots.iter_mut().filter(|s| s.name == name) {
                    snapshot.meta = None;
                }
            }
            FileKind::Join => scan.join = false,
            FileKind::Yaml if file == crate::INFO_FILE => scan.info = None,
            FileKind::Yaml => scan.cluster = None,
            FileKind::Other => {
                scan.other.retain(|other| other != file);
                // Tests use segments whose names do not follow dqlite's pattern.
                scan.closed.retain(|segment| segment.file != file);
                scan.open.retain(|segment| segment.file != file);
            }
        }
        scan.snapshots
            .retain(|snapshot| snapshot.data.is_some() || snapshot.meta.is_some());
    }

    /// Adds a segment under another name. Returns false if the name is taken or is not a segment's.
    fn put(&mut self, file: &str, to: &str, content: Segment) -> bool {
        if self.segment(to).is_some() {
            return false;
        }
        let on_disk = self.on_disk.remove(file).unwrap_or_else(|| file.to_owned());
        self.on_disk.insert(to.to_owned(), on_disk);
        match FileKind::of(to) {
            FileKind::Closed { first, last } => {
                self.scan.closed.push(ClosedSegment {
                    file: to.to_owned(),
                    first,
                    last,
                    content,
                });
                self.scan
                    .closed
                    .sort_unstable_by_key(|segment| (segment.first, segment.last));
            }
            FileKind::Open { counter } => {
                self.scan.open.push(OpenSegment {
                    file: to.to_owned(),
                    counter,
                    content,
                });
                self.scan
                    .open
                    .sort_unstable_by_key(|segment| segment.counter);
            }
            _ => return false,
        }
        true
    }

    fn cut(&self, file: &str, content: Segment, size: u64) -> Result<Segment, ScanError> {
        if size == content.used && content.entries > 0 {
            return Ok(Segment {
                size,
                end: SegmentEnd::Whole,
                ..content
            });
        }
        let on_disk = self.on_disk.get(file).map_or(file, String::as_str);
        let path = self.dir.join(on_disk);
        let source = File::open(&path).map_err(io_error(&path))?;
        read_segment(source, size).map_err(io_error(&path))
    }
}

/// The next version of the metadata, with a new term and no vote.
pub(super) fn next_metadata(scan: &Scan, term: u64) -> Metadata {
    let found = scan.metadata.iter().flatten().flatten();
    let version = found.map(|metadata| metadata.version).max();
    Metadata {
        version: version.unwrap_or(0).saturating_add(1),
        term,
        voted_for: 0,
    }
}

/// Index of the metadata file: 0 for `metadata1`, 1 for `metadata2`.
pub(super) fn half(metadata: Metadata) -> usize {
    usize::from(metadata.version % 2 == 0)
}
