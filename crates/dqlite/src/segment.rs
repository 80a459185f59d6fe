//! Closed and open segments: batches of log entries.
//!
//! Layout and rules: `uv_segment.c` and `uv_encoding.c` of dqlite. A segment is read once, in pieces, and needs the
//! same memory whatever its size is.

use std::io::{self, Read, Seek};

use crate::batch::{self, BatchFault, Window};
use crate::damage::{self, Damage, DamageKind};
use crate::entry::{Change, EntryType};
use crate::metadata::FORMAT;

/// The position at which the terms of a segment decrease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TermDecrease {
    /// Number of entries before the one with the lower term.
    pub before: u64,
    /// Number of entries before that entry's batch.
    pub batch_before: u64,
    /// Position of that batch in the file.
    pub batch_at: u64,
}

/// The terms of a segment's entries. CHANGE entries with term 1 are ignored in `first`, `highest` and `decrease`,
/// because libdqlite's recovery appends them regardless of the log's term.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Terms {
    /// Term of the first entry.
    pub first: Option<u64>,
    /// The highest term. In a sound log this is the last one.
    pub highest: Option<u64>,
    /// The first entry with a lower term than an earlier one.
    pub decrease: Option<TermDecrease>,
    /// Term of the last entry, even if it is a CHANGE entry with term 1.
    pub last: Option<u64>,
}

impl Terms {
    pub(crate) fn take(&mut self, term: u64, kind: EntryType, place: TermDecrease) {
        self.last = Some(term);
        if kind == EntryType::Change && term == 1 {
            return;
        }
        self.first.get_or_insert(term);
        if self.highest.is_some_and(|highest| term < highest) {
            self.decrease.get_or_insert(place);
        }
        self.highest = self.highest.max(Some(term));
    }
}

/// The content after the last valid batch of a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SegmentEnd {
    /// Nothing: the file ends with the batch.
    Whole,
    /// Only zeros. This is normal for an open segment, which is preallocated.
    Zeros,
    /// The file is empty.
    Empty,
    /// The file is shorter than its leading 8-byte format version.
    Short,
    /// The file has another format, or format 0 without being all zeros.
    Format {
        /// The format in the file.
        format: u64,
        /// Number of entries in batches of format 1 that the file contains nevertheless.
        entries: u64,
    },
    /// An unreadable batch.
    Bad(Damage),
}

/// The content of a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Segment {
    /// The file's size in bytes.
    pub size: u64,
    /// Size of the 8-byte format version and the valid batches, in bytes.
    pub used: u64,
    /// Number of valid batches before the first unreadable one.
    pub batches: u64,
    /// Number of entries in these batches.
    pub entries: u64,
    /// The terms of these entries.
    pub terms: Terms,
    /// The last configuration in these batches.
    pub change: Option<Change>,
    /// Whether the first entry is a configuration, as it must be in a log without a snapshot.
    pub starts_with_change: bool,
    /// The content after the valid batches.
    pub end: SegmentEnd,
}

impl Segment {
    /// Whether dqlite would load the file as a closed segment, if its name has the right number of entries.
    #[must_use]
    pub fn is_whole(&self) -> bool {
        self.end == SegmentEnd::Whole && self.entries > 0
    }

    /// Number of entries detectable in the segment, including damaged entries.
    pub(crate) fn traced(&self) -> u64 {
        let unread = match &self.end {
            SegmentEnd::Whole | SegmentEnd::Zeros | SegmentEnd::Empty | SegmentEnd::Short => 0,
            SegmentEnd::Format { entries, .. } => *entries,
            SegmentEnd::Bad(damage) if damage.kind == DamageKind::Torn => 0,
            SegmentEnd::Bad(damage) if self.ends_before(damage) => 0,
            SegmentEnd::Bad(damage) => damage.entries.unwrap_or(1).saturating_add(damage.behind),
        };
        self.entries.saturating_add(unread)
    }

    /// Whether the file ends exactly where the damaged batch would begin.
    pub(crate) fn ends_before(&self, damage: &Damage) -> bool {
        matches!(damage.fault, BatchFault::Short { .. }) && self.size == self.used
    }

    /// Whether the segment has no trace of an entry, not even of an interrupted write. Damage in the preallocated space
    /// does not matter.
    pub(crate) fn is_blank(&self) -> bool {
        self.entries == 0
            && match &self.end {
                SegmentEnd::Whole | SegmentEnd::Zeros | SegmentEnd::Empty | SegmentEnd::Short => {
                    true
                }
                SegmentEnd::Format { entries, .. } => *entries == 0,
                SegmentEnd::Bad(damage) => self.ends_before(damage),
            }
    }

    /// Whether the number of entries is certain.
    pub(crate) fn is_counted(&self) -> bool {
        match &self.end {
            SegmentEnd::Whole | SegmentEnd::Zeros | SegmentEnd::Empty | SegmentEnd::Short => true,
            SegmentEnd::Format { .. } | SegmentEnd::Bad(_) => false,
        }
    }

    /// Whether the segment is empty or contains only preallocated zeros, so that dqlite treats it as unused.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.entries == 0 && matches!(self.end, SegmentEnd::Empty | SegmentEnd::Zeros)
    }
}

/// Reads a segment of `size` bytes.
///
/// # Errors
/// The source cannot be read. Damaged content is part of the result, not an error.
pub fn read_segment<R: Read + Seek>(source: R, size: u64) -> io::Result<Segment> {
    read(Window::new(source, size))
}

/// Reads a segment without the data of its entries, except for configurations.
pub(crate) fn read_headers<R: Read + Seek>(source: R, size: u64) -> io::Result<Segment> {
    read(Window::headers_only(source, size))
}

fn read<R: Read + Seek>(mut window: Window<R>) -> io::Result<Segment> {
    let size = window.size;
    let mut segment = Segment {
        size,
        used: 0,
        batches: 0,
        entries: 0,
        terms: Terms::default(),
        change: None,
        starts_with_change: false,
        end: SegmentEnd::Empty,
    };
    if size == 0 {
        return Ok(segment);
    }
    let Some(format) = window.read_word()? else {
        segment.end = SegmentEnd::Short;
        return Ok(segment);
    };
    if format != FORMAT {
        segment.end = if format == 0 && damage::only_zeros(&mut window, 8)? {
            SegmentEnd::Zeros
        } else {
            let entries = damage::count_entries_behind(&mut window, 8)?;
            SegmentEnd::Format { format, entries }
        };
        return Ok(segment);
    }
    segment.used = 8;
    while segment.used < size {
        match batch::read(&mut window, segment.entries)? {
            Ok(batch) => {
                if segment.batches == 0 {
                    segment.starts_with_change = batch.starts_with_change;
                }
                for (term, kind, before) in batch.entries() {
                    let place = TermDecrease {
                        before,
                        batch_before: segment.entries,
                        batch_at: segment.used,
                    };
                    segment.terms.take(term, kind, place);
                }
                segment.batches += 1;
                segment.entries += batch.count;
                segment.change = batch.change.or(segment.change);
                segment.used = window.position();
            }
            Err(fault) => {
                segment.end = find_end(&mut window, segment.used, fault)?;
                return Ok(segment);
            }
        }
    }
    // dqlite expects at least one batch after the format word.
    segment.end = if segment.batches > 0 {
        SegmentEnd::Whole
    } else {
        SegmentEnd::Bad(Damage::without_batches(segment.used))
    };
    Ok(segment)
}

/// Determines the segment's end from the unreadable batch at `used`.
fn find_end<R: Read + Seek>(
    window: &mut Window<R>,
    used: u64,
    fault: BatchFault,
) -> io::Result<SegmentEnd> {
    // `Short` can be harmless too: the trailing zeros may be fewer than a batch header needs.
    let may_be_zeros = matches!(fault, BatchFault::NoEntries | BatchFault::Short { .. });
    if may_be_zeros && damage::only_zeros(window, used)? {
        return Ok(SegmentEnd::Zeros);
    }
    damage::examine(window, used, fault).map(SegmentEnd::Bad)
}
