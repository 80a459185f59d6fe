//! Batches of log entries, and buffered reading of segments.

use std::io::{self, Read, Seek, SeekFrom};

use thiserror::Error;

use crate::bytes::Bytes;
use crate::configuration::decode_configuration;
use crate::crc::{Crc, crc32};
use crate::entry::{Change, EntryType};

/// Maximum number of entries that dqlite accepts in a batch: 8 MiB divided by 32 bytes per entry.
pub const MOST_ENTRIES: u64 = 8 * 1024 * 1024 / 32;
/// Size of both checksums and the number of entries, in bytes.
pub(crate) const PREAMBLE: u64 = 16;
/// Size of an entry's row in the header, in bytes.
pub(crate) const ENTRY: u64 = 16;
/// The read buffer size in bytes, small enough for the data to stay in the CPU cache until the checksum is computed.
pub(crate) const PIECE: usize = 128 * 1024;
/// Unit of reading if only headers are read, in bytes.
const HEADERS: usize = 16 * 1024;
/// Size limit for configurations that are decoded, in bytes. dqlite has the same limit for those in snapshots.
const LONGEST_CHANGE: u64 = 1024 * 1024;

/// Why a batch cannot be read, in the order of dqlite's checks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum BatchFault {
    /// The file ends within the batch. dqlite then refuses to start, also for an open segment.
    #[error("the file ends within it, {missing} bytes short")]
    Short {
        /// Number of missing bytes.
        missing: u64,
    },
    /// The batch has an entry count of 0.
    #[error("it counts no entries")]
    NoEntries,
    /// The entry count exceeds dqlite's limit.
    #[error("it counts {0} entries, more than there can be")]
    TooMany(u64),
    /// The header's checksum is wrong.
    #[error("the checksum of its header is wrong")]
    Header {
        /// The checksum in the file.
        stored: u32,
        /// The correct checksum.
        computed: u32,
        /// The header's size in bytes.
        len: u64,
    },
    /// An entry has an unknown type.
    #[error("an entry is of the unknown type {0}")]
    UnknownType(u8),
    /// The data's checksum is wrong.
    #[error("the checksum of its data is wrong")]
    Data {
        /// The checksum in the file.
        stored: u32,
        /// The correct checksum.
        computed: u32,
        /// The data's size in bytes.
        len: u64,
        /// End of the batch in the file, according to its header.
        end: u64,
        /// Number of entries, according to the header.
        entries: u64,
    },
}

/// A valid batch.
#[derive(Debug)]
pub(crate) struct Batch<'a> {
    /// Number of entries.
    pub count: u64,
    /// The last configuration in the batch.
    pub change: Option<Change>,
    /// Whether the first entry is a configuration.
    pub starts_with_change: bool,
    /// The header after the entry count: 16 bytes for each entry.
    table: &'a [u8],
    before: u64,
}

impl Batch<'_> {
    /// Term, type and number of preceding entries, for each entry.
    pub fn entries(&self) -> impl Iterator<Item = (u64, EntryType, u64)> + '_ {
        (self.before..)
            .zip(rows(self.table))
            .filter_map(|(before, (term, kind, _))| {
                Some((term, EntryType::from_byte(kind)?, before))
            })
    }
}

/// Term, type and data length of each entry.
pub(crate) fn rows(table: &[u8]) -> impl Iterator<Item = (u64, u8, u32)> + '_ {
    table.chunks_exact(16).filter_map(|row| {
        let mut row = Bytes(row);
        let (term, kind) = (row.u64()?, row.u8()?);
        row.take(3)?;
        Some((term, kind, row.u32()?))
    })
}

/// Reads the batch at the window's position. `before` is the number of entries in the segment before it.
///
/// After a fault the position is undefined.
pub(crate) fn read<R: Read + Seek>(
    window: &mut Window<R>,
    before: u64,
) -> io::Result<Result<Batch<'_>, BatchFault>> {
    let left = window.size - window.position();
    let short = |needed: u64| BatchFault::Short {
        missing: needed.saturating_sub(left),
    };
    let mut preamble = [0; PREAMBLE as usize];
    if left < PREAMBLE || !window.fill(&mut preamble)? {
        return Ok(Err(short(PREAMBLE)));
    }
    let mut words = Bytes(&preamble);
    let (Some(stored_header), Some(stored_data), Some(count)) =
        (words.u32(), words.u32(), words.u64())
    else {
        return Ok(Err(short(PREAMBLE)));
    };
    if count == 0 {
        return Ok(Err(BatchFault::NoEntries));
    }
    if count > MOST_ENTRIES {
        return Ok(Err(BatchFault::TooMany(count)));
    }
    let header_end = PREAMBLE + count * ENTRY;
    if left < header_end {
        return Ok(Err(short(header_end)));
    }
    let mut table = std::mem::take(&mut window.table);
    table.clear();
    table.extend_from_slice(&preamble[8..]);
    let whole = window.append(&mut table, count * ENTRY)?;
    window.table = table;
    if !whole {
        return Ok(Err(short(header_end)));
    }
    let computed = crc32(&window.table);
    if computed != stored_header {
        return Ok(Err(BatchFault::Header {
            stored: stored_header,
            computed,
            len: window.table.len() as u64,
        }));
    }
    // The table is taken out of the window while the data is read through the window, and put back below.
    let table = std::mem::take(&mut window.table);
    let read = read_data(
        window,
        &table[8..],
        stored_data,
        count,
        before,
        left - header_end,
    );
    window.table = table;
    let change = match read? {
        Ok(change) => change,
        Err(fault) => return Ok(Err(fault)),
    };
    let table = &window.table[8..];
    let starts_with_change = rows(table)
        .next()
        .map(|row| row.1)
        .and_then(EntryType::from_byte)
        == Some(EntryType::Change);
    Ok(Ok(Batch {
        count,
        change,
        starts_with_change,
        table,
        before,
    }))
}

/// Reads the data of a batch, of which at most `left` bytes exist.
fn read_data<R: Read + Seek>(
    window: &mut Window<R>,
    table: &[u8],
    stored: u32,
    count: u64,
    before: u64,
    left: u64,
) -> io::Result<Result<Option<Change>, BatchFault>> {
    let mut len = 0;
    for (_, kind, entry) in rows(table) {
        if EntryType::from_byte(kind).is_none() {
            return Ok(Err(BatchFault::UnknownType(kind)));
        }
        len += u64::from(entry);
    }
    if len > left {
        return Ok(Err(BatchFault::Short {
            missing: len - left,
        }));
    }
    let end = window.position() + len;
    let mut crc = Crc::new();
    let mut change = None;
    // Only configuration entries need decoding, and most batches have none. `pending` adds up the bytes of the other
    // entries, to checksum them in one go.
    let mut pending = 0;
    for (number, (term, kind, entry)) in (before..).zip(rows(table)) {
        let entry = u64::from(entry);
        if EntryType::from_byte(kind) != Some(EntryType::Change) || entry > LONGEST_CHANGE {
            pending += entry;
            continue;
        }
        let mut content = Vec::new();
        let whole = window.checksum(&mut crc, pending)? && window.append(&mut content, entry)?;
        pending = 0;
        if !whole {
            return Ok(Err(BatchFault::Short {
                missing: end - window.position(),
            }));
        }
        crc.update(&content);
        change = Some(Change {
            before: number,
            term,
            servers: decode_configuration(&content),
        });
    }
    if !window.checksum(&mut crc, pending)? {
        return Ok(Err(BatchFault::Short {
            missing: end - window.position(),
        }));
    }
    let computed = crc.value();
    if computed != stored && !window.skips_data {
        return Ok(Err(BatchFault::Data {
            stored,
            computed,
            len,
            end,
            entries: count,
        }));
    }
    Ok(Ok(change))
}

/// A segment read through a buffer, with a position.
#[derive(Debug)]
pub(crate) struct Window<R> {
    source: R,
    /// The file's size when it was opened. The file may have been truncated since, but never grows.
    pub size: u64,
    buffer: Vec<u8>,
    /// The unread part of the buffer.
    start: usize,
    end: usize,
    /// The file's position at the end of the buffer.
    behind: u64,
    /// The header of the most recent batch, from the entry count on.
    table: Vec<u8>,
    /// Whether the data of entries is skipped, except for configurations.
    skips_data: bool,
}

impl<R: Read + Seek> Window<R> {
    pub fn new(source: R, size: u64) -> Self {
        Self {
            source,
            size,
            // The buffer is no larger than the file, as most directories have many small files.
            buffer: vec![0; usize::try_from(size).unwrap_or(PIECE).clamp(1, PIECE)],
            start: 0,
            end: 0,
            behind: 0,
            table: Vec::new(),
            skips_data: false,
        }
    }

    /// Reads only headers and configurations, without checking the data of other entries.
    pub fn headers_only(source: R, size: u64) -> Self {
        let mut window = Self::new(source, size);
        window.buffer.truncate(HEADERS);
        window.skips_data = true;
        window
    }

    /// Position of the next byte.
    pub fn position(&self) -> u64 {
        self.behind - (self.end - self.start) as u64
    }

    /// Moves to a position in the file.
    pub fn seek(&mut self, position: u64) -> io::Result<()> {
        self.source.seek(SeekFrom::Start(position))?;
        (self.start, self.end, self.behind) = (0, 0, position);
        Ok(())
    }

    /// Returns some more bytes, at most `most`; none at the end of the file.
    pub fn read_some(&mut self, most: u64) -> io::Result<&[u8]> {
        if self.start == self.end {
            // Ignore bytes appended since the file was opened: the truncation checks use the size from that moment.
            let room = self.size.saturating_sub(self.behind);
            let room = usize::try_from(room)
                .unwrap_or(PIECE)
                .min(self.buffer.len());
            let read = loop {
                match self.source.read(&mut self.buffer[..room]) {
                    Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                    other => break other?,
                }
            };
            (self.start, self.end) = (0, read);
            self.behind += read as u64;
        }
        let most = usize::try_from(most).unwrap_or(usize::MAX);
        let from = self.start;
        self.start += most.min(self.end - self.start);
        Ok(&self.buffer[from..self.start])
    }

    /// Fills `out`; false if the file ends before.
    pub fn fill(&mut self, out: &mut [u8]) -> io::Result<bool> {
        let mut filled = 0;
        while filled < out.len() {
            let some = self.read_some((out.len() - filled) as u64)?;
            if some.is_empty() {
                return Ok(false);
            }
            out[filled..filled + some.len()].copy_from_slice(some);
            filled += some.len();
        }
        Ok(true)
    }

    /// Appends `len` bytes to `out`; false if the file ends before.
    pub fn append(&mut self, out: &mut Vec<u8>, len: u64) -> io::Result<bool> {
        self.for_each_piece(len, |some| out.extend_from_slice(some))
    }

    /// Adds `len` bytes to a checksum, or skips them; false if the file ends before.
    pub fn checksum(&mut self, crc: &mut Crc, len: u64) -> io::Result<bool> {
        if self.skips_data && len > (self.end - self.start) as u64 {
            let behind = self.position().saturating_add(len);
            self.seek(behind)?;
            return Ok(behind <= self.size);
        }
        self.for_each_piece(len, |some| crc.update(some))
    }

    fn for_each_piece(&mut self, mut len: u64, mut see: impl FnMut(&[u8])) -> io::Result<bool> {
        while len > 0 {
            let some = self.read_some(len)?;
            if some.is_empty() {
                return Ok(false);
            }
            see(some);
            len -= some.len() as u64;
        }
        Ok(true)
    }

    /// Reads the next word; `None` if the file ends before.
    pub fn read_word(&mut self) -> io::Result<Option<u64>> {
        let mut word = [0; 8];
        Ok(self.fill(&mut word)?.then_some(u64::from_le_bytes(word)))
    }
}
