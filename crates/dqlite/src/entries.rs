//! Reads the entries of a log one by one with their data, to compare two logs or to copy entries between them.
//!
//! Entries contain no index. Each segment is read with the index of its first entry, which [`assess`](crate::assess) has determined.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use crate::batch::{MOST_ENTRIES, PREAMBLE, Window};
use crate::bytes::Bytes;
use crate::crc::{Crc, crc32};
use crate::entry::EntryType;
use crate::index_range::IndexRange;
use crate::metadata::FORMAT;
use crate::report::Report;
use crate::scan::Scan;
use crate::scan_error::{ScanError, io_error};
#[cfg(any(test, feature = "testing"))]
use crate::{assess::assess, scan::scan};

/// One entry of a log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The entry's index.
    pub index: u64,
    /// The entry's term.
    pub term: u64,
    /// The entry's type.
    pub kind: EntryType,
    /// The entry's content.
    pub data: Vec<u8>,
}

/// A segment whose position in the log is known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacedSegment {
    /// The file's name.
    pub file: String,
    /// Index of the first entry.
    pub first: u64,
    /// Number of valid entries.
    pub entries: u64,
}

impl PlacedSegment {
    /// Index of the last entry.
    pub fn last(&self) -> u64 {
        self.first.saturating_add(self.entries.saturating_sub(1))
    }
}

/// The segments that dqlite loads, or would load after a repair: one log without gaps.
pub(crate) fn loaded_segments(report: &Report) -> Vec<PlacedSegment> {
    let loaded = report.segments.iter().filter(|segment| segment.loaded);
    let mut parts: Vec<_> = loaded
        .filter_map(|segment| {
            Some(PlacedSegment {
                file: segment.file.clone(),
                first: segment.first_index?,
                entries: segment.entries,
            })
        })
        .collect();
    parts.sort_by_key(|part| part.first);
    parts
}

/// All segments whose intact entries have known indexes; there may be gaps between them. Besides the loaded segments,
/// this includes any closed one whose entry count, damaged entries included, matches the range in its name.
pub(crate) fn placed_segments(scan: &Scan, report: &Report) -> Vec<PlacedSegment> {
    let mut parts = loaded_segments(report);
    for closed in scan.closed.iter().filter(|closed| closed.first > 0) {
        let promised = closed.last.checked_sub(closed.first);
        let promised = promised.and_then(|n| n.checked_add(1));
        let sound = closed.content.entries > 0;
        let certain = promised == Some(closed.content.traced());
        if sound && certain && !parts.iter().any(|part| part.file == closed.file) {
            parts.push(PlacedSegment {
                file: closed.file.clone(),
                first: closed.first,
                entries: closed.content.entries,
            });
        }
    }
    parts.sort_by_key(|part| part.first);
    parts
}

/// The last index up to which these segments have all entries from `first` on. The segments may overlap and have gaps.
pub(crate) fn last_contiguous(parts: &[PlacedSegment], first: u64) -> Option<u64> {
    let mut last = None;
    let mut next = first;
    // The segments are sorted by their first index.
    for part in parts.iter().filter(|part| part.entries > 0) {
        if part.first > next {
            break;
        }
        if part.last() >= next {
            last = Some(part.last());
            next = part.last().saturating_add(1);
        }
    }
    last
}

/// The index range that these contiguous segments cover.
pub(crate) fn covered_range(parts: &[PlacedSegment]) -> Option<IndexRange> {
    Some(IndexRange {
        first: parts.first()?.first,
        last: parts.last()?.last(),
    })
}

/// All entries of a log that are still in segments, for a log that fits into memory. The dqlite node may be running.
///
/// # Errors
/// The directory cannot be read, or changes too fast.
#[cfg(any(test, feature = "testing"))]
pub fn entries(dir: &Path) -> Result<Vec<Entry>, ScanError> {
    let parts = loaded_segments(&assess(&scan(dir)?));
    let mut log = Entries::new(dir, parts, 0);
    let mut all = Vec::new();
    while let Some(entry) = log.next()? {
        all.push(entry);
    }
    Ok(all)
}

/// Iterates over the entries of some segments by index. Keeps one batch's header and one entry in memory.
pub(crate) struct Entries {
    dir: PathBuf,
    parts: VecDeque<PlacedSegment>,
    from: u64,
    reader: Option<Reader>,
}

/// A segment that is being read.
struct Reader {
    path: PathBuf,
    window: Window<File>,
    next: u64,
    last: u64,
    /// The remaining rows of the current batch.
    rows: VecDeque<(u64, EntryType, u32)>,
    /// Checksum of the current batch's data so far, and its expected value.
    crc: Crc,
    expected: u32,
}

impl Entries {
    /// Begins with the entry with index `from`, or the first one after it.
    pub fn new(dir: &Path, parts: Vec<PlacedSegment>, from: u64) -> Self {
        Self {
            dir: dir.to_owned(),
            parts: parts.into(),
            from,
            reader: None,
        }
    }

    /// Returns the next entry; `Ok(None)` at the end.
    pub fn next(&mut self) -> Result<Option<Entry>, ScanError> {
        loop {
            let reader = match &mut self.reader {
                Some(reader) if reader.next <= reader.last => reader,
                _ => {
                    let Some(part) = self.parts.pop_front() else {
                        return Ok(None);
                    };
                    if part.entries == 0 || part.last() < self.from {
                        continue;
                    }
                    let path = self.dir.join(&part.file);
                    let reader = Reader::open(&path, &part).map_err(|e| or_unsettled(&path, e))?;
                    self.reader.insert(reader)
                }
            };
            let wanted = reader.next >= self.from;
            let entry = reader
                .entry(wanted)
                .map_err(|e| or_unsettled(&reader.path, e))?;
            if wanted {
                // Segments may overlap.
                self.from = entry.index.saturating_add(1);
                return Ok(Some(entry));
            }
        }
    }
}

/// Maps a missing or corrupt file to [`ScanError::Unsettled`]: it was intact during the scan, so it has changed since.
fn or_unsettled(path: &Path, error: io::Error) -> ScanError {
    match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::InvalidData => {
            ScanError::Unsettled(path.to_owned())
        }
        _ => io_error(path)(error),
    }
}

fn changed_since_scan() -> io::Error {
    io::Error::from(io::ErrorKind::InvalidData)
}

impl Reader {
    fn open(path: &Path, part: &PlacedSegment) -> io::Result<Self> {
        let source = File::open(path)?;
        let size = source.metadata()?.len();
        let mut window = Window::new(source, size);
        if window.read_word()? != Some(FORMAT) {
            return Err(changed_since_scan());
        }
        Ok(Self {
            path: path.to_owned(),
            window,
            next: part.first,
            last: part.last(),
            rows: VecDeque::new(),
            crc: Crc::new(),
            expected: 0,
        })
    }

    fn entry(&mut self, wanted: bool) -> io::Result<Entry> {
        if self.rows.is_empty() {
            self.header()?;
        }
        let Some((term, kind, len)) = self.rows.pop_front() else {
            return Err(changed_since_scan());
        };
        let mut data = Vec::new();
        let len = u64::from(len);
        let whole = if wanted {
            let whole = self.window.append(&mut data, len)?;
            self.crc.update(&data);
            whole
        } else {
            self.window.checksum(&mut self.crc, len)?
        };
        if !whole || self.rows.is_empty() && self.crc.value() != self.expected {
            return Err(changed_since_scan());
        }
        let index = self.next;
        self.next += 1;
        Ok(Entry {
            index,
            term,
            kind,
            data,
        })
    }

    /// Reads a batch's header.
    fn header(&mut self) -> io::Result<()> {
        let mut preamble = [0; PREAMBLE as usize];
        if !self.window.fill(&mut preamble)? {
            return Err(changed_since_scan());
        }
        let mut words = Bytes(&preamble);
        let (Some(header), Some(data), Some(count)) = (words.u32(), words.u32(), words.u64())
        else {
            return Err(changed_since_scan());
        };
        let mut table = preamble[8..].to_vec();
        if count == 0 || count > MOST_ENTRIES || !self.window.append(&mut table, count * 16)? {
            return Err(changed_since_scan());
        }
        if crc32(&table) != header {
            return Err(changed_since_scan());
        }
        for (term, kind, len) in crate::batch::rows(&table[8..]) {
            let kind = EntryType::from_byte(kind).ok_or_else(changed_since_scan)?;
            self.rows.push_back((term, kind, len));
        }
        (self.crc, self.expected) = (Crc::new(), data);
        Ok(())
    }
}
