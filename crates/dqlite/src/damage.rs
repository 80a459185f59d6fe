//! Classifies an unreadable batch: an interrupted write at the end of the log, or damage.
//!
//! dqlite writes to one open segment at a time, in whole blocks, one write after the other. A write that a crash
//! interrupts is therefore the last one in the log, and was never acknowledged; dqlite silently drops it, which is
//! correct. But dqlite also silently drops everything after a damaged batch in the middle of the log, and that loses
//! data.

use std::io::{self, Read, Seek};

use crate::batch::{self, BatchFault, ENTRY, MOST_ENTRIES, PIECE, PREAMBLE, Window};
use crate::bytes::Bytes;
use crate::crc::{Crc, FlippedBit, flipped_bit};
use crate::entry::EntryType;

/// The smallest unit that a disk writes atomically. Sectors that a write did not reach still contain their preallocated
/// zeros.
const SECTOR: u64 = 512;
/// Maximum number of bytes that are checksummed in search of batches after a bad one.
const SEARCH_LIMIT: u64 = 256 * 1024 * 1024;
/// Maximum size of a batch in which a flipped bit is searched for.
const LONGEST_SEARCH: u64 = 16 * 1024 * 1024;

static ZEROS: [u8; PIECE] = [0; PIECE];

/// An unreadable batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// Position of the batch in the file.
    pub at: u64,
    /// The error of reading the batch.
    pub fault: BatchFault,
    /// The probable cause.
    pub kind: DamageKind,
    /// Number of entries in the batch, if its header is credible.
    pub entries: Option<u64>,
    /// Number of entries in valid batches after it.
    pub behind: u64,
}

/// The probable cause of an unreadable batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageKind {
    /// An interrupted write: some of its sectors still contain zeros, and nothing follows.
    Torn,
    /// The file ends within the batch.
    CutOff,
    /// Exactly one bit has flipped.
    FlippedBit,
    /// Any other damage.
    Unknown,
}

impl Damage {
    /// The damage of a segment that contains only its 8-byte format version and no batch.
    pub(crate) fn without_batches(at: u64) -> Self {
        Self {
            at,
            fault: BatchFault::Short { missing: PREAMBLE },
            kind: DamageKind::CutOff,
            entries: None,
            behind: 0,
        }
    }
}

/// Whether there are only zeros from `from` on.
pub(crate) fn only_zeros<R: Read + Seek>(window: &mut Window<R>, from: u64) -> io::Result<bool> {
    Ok(end_of_data(window, from)? == from)
}

/// Position after the last byte that is not zero; `from` if there are only zeros.
fn end_of_data<R: Read + Seek>(window: &mut Window<R>, from: u64) -> io::Result<u64> {
    window.seek(from)?;
    let mut end = from;
    loop {
        let start = window.position();
        let some = window.read_some(u64::MAX)?;
        if some.is_empty() {
            return Ok(end);
        }
        // Almost everything is zero, and comparing memory is faster than checking single bytes.
        if *some != ZEROS[..some.len()] {
            let last = some.iter().rposition(|byte| *byte != 0).unwrap_or(0);
            end = start + last as u64 + 1;
        }
    }
}

/// Examines the batch at `at`, which has this fault, and everything after it.
pub(crate) fn examine<R: Read + Seek>(
    window: &mut Window<R>,
    at: u64,
    fault: BatchFault,
) -> io::Result<Damage> {
    let mut entries = None;
    let mut search = at + 8;
    let kind = match fault {
        BatchFault::Short { .. } => DamageKind::CutOff,
        BatchFault::UnknownType(_) => DamageKind::Unknown,
        BatchFault::Data {
            stored,
            computed,
            len,
            end,
            entries: count,
        } => {
            entries = Some(count);
            search = end;
            let flipped = (len <= LONGEST_SEARCH)
                .then(|| flipped_bit(stored, computed, len))
                .flatten();
            let place = flipped.map(|bit| flipped_byte(bit, at + 4, end));
            classify(window, at, end, place)?
        }
        BatchFault::Header {
            stored,
            computed,
            len,
        } if flipped_bit(stored, computed, len).is_some() => {
            let header_end = at + 8 + len;
            let end = end_of_data(window, at)?.max(header_end);
            let flipped = flipped_bit(stored, computed, len);
            let place = flipped.map(|bit| flipped_byte(bit, at, header_end));
            classify(window, at, end, place)?
        }
        BatchFault::Header { .. } | BatchFault::NoEntries | BatchFault::TooMany(_) => {
            entries = flipped_count(window, at)?;
            if entries.is_some() {
                DamageKind::FlippedBit
            } else {
                // Examine at least the whole header: a torn write may have left its end zeroed.
                let header_end = match fault {
                    BatchFault::Header { len, .. } => at + 8 + len,
                    BatchFault::NoEntries
                    | BatchFault::TooMany(_)
                    | BatchFault::Short { .. }
                    | BatchFault::UnknownType(_)
                    | BatchFault::Data { .. } => at + PREAMBLE + ENTRY,
                };
                let end = end_of_data(window, at)?.max(header_end);
                classify(window, at, end, None)?
            }
        }
    };
    let behind = count_entries_behind(window, search)?;
    Ok(Damage {
        at,
        fault,
        // A torn write has nothing after it.
        kind: if kind == DamageKind::Torn && behind > 0 {
            DamageKind::Unknown
        } else {
            kind
        },
        entries,
        behind,
    })
}

/// Position of the byte with the flipped bit: in the checksum at `checksum`, or in the data that ends at `end`.
fn flipped_byte(bit: FlippedBit, checksum: u64, end: u64) -> u64 {
    match bit {
        FlippedBit::InChecksum => checksum,
        FlippedBit::InBytes { following } => end.saturating_sub(following + 1),
    }
}

/// Classifies the batch from `at` to `end`, whose checksum is wrong. Splits it at sector boundaries: an all-zero piece,
/// however short, indicates a torn write. `flipped` is the offset of a single bit flip that would also explain the
/// checksum; if it is given, the zero piece must contain it.
///
/// A batch with several flipped bits is mistaken for torn if one piece legitimately consists of zeros. That is
/// accepted: the cases are indistinguishable, dqlite drops both, and about half of all power cuts leave a torn write.
fn classify<R: Read + Seek>(
    window: &mut Window<R>,
    at: u64,
    end: u64,
    flipped: Option<u64>,
) -> io::Result<DamageKind> {
    let otherwise = match flipped {
        Some(_) => DamageKind::FlippedBit,
        None => DamageKind::Unknown,
    };
    window.seek(at)?;
    let mut position = at;
    while position < end {
        let piece = position;
        let piece_end = ((position / SECTOR + 1) * SECTOR).min(end);
        let mut zeros = true;
        while position < piece_end {
            let some = window.read_some(piece_end - position)?;
            if some.is_empty() {
                return Ok(otherwise);
            }
            zeros &= some.iter().all(|byte| *byte == 0);
            position += some.len() as u64;
        }
        if zeros && flipped.is_none_or(|byte| (piece..piece_end).contains(&byte)) {
            return Ok(DamageKind::Torn);
        }
    }
    Ok(otherwise)
}

/// Tests for a single bit flip in the batch's entry count. Returns the original count if one matches the header's
/// checksum.
fn flipped_count<R: Read + Seek>(window: &mut Window<R>, at: u64) -> io::Result<Option<u64>> {
    let mut preamble = [0; PREAMBLE as usize];
    window.seek(at)?;
    if !window.fill(&mut preamble)? {
        return Ok(None);
    }
    let mut words = Bytes(&preamble);
    let (Some(stored), Some(_), Some(written)) = (words.u32(), words.u32(), words.u64()) else {
        return Ok(None);
    };
    for bit in 0..u64::BITS {
        let count = written ^ (1 << bit);
        if count == 0 || count > MOST_ENTRIES || at + PREAMBLE + count * 16 > window.size {
            continue;
        }
        let mut crc = Crc::new();
        crc.update(&count.to_le_bytes());
        window.seek(at + PREAMBLE)?;
        if window.checksum(&mut crc, count * 16)? && crc.value() == stored {
            return Ok(Some(count));
        }
    }
    Ok(None)
}

/// Counts the entries in valid batches from `from` on, at any position.
pub(crate) fn count_entries_behind<R: Read + Seek>(
    window: &mut Window<R>,
    from: u64,
) -> io::Result<u64> {
    /// Size of a batch's preamble and first entry.
    const START: usize = 32;
    let mut entries = 0;
    let mut budget = SEARCH_LIMIT;
    let mut piece = vec![0; 64 * 1024];
    let mut at = from.next_multiple_of(8);
    while at < window.size {
        let len = usize::try_from(window.size - at)
            .unwrap_or(usize::MAX)
            .min(piece.len());
        window.seek(at)?;
        if len < START || !window.fill(&mut piece[..len])? {
            break;
        }
        let mut next = at + (len - START) as u64 / 8 * 8 + 8;
        for offset in (0..=len - START).step_by(8) {
            let place = at + offset as u64;
            let Some(count) = plausible_count(&piece[offset..offset + START], window.size - place)
            else {
                continue;
            };
            budget = budget.saturating_sub(count * 16);
            if budget == 0 {
                return Ok(entries);
            }
            window.seek(place)?;
            match batch::read(window, 0)? {
                Ok(batch) => entries += batch.count,
                Err(BatchFault::Data { len, .. }) => {
                    budget = budget.saturating_sub(len);
                    continue;
                }
                Err(_) => continue,
            }
            next = window.position();
            break;
        }
        at = next;
    }
    Ok(entries)
}

/// The entry count, if a batch of at most `left` bytes may begin here.
fn plausible_count(start: &[u8], left: u64) -> Option<u64> {
    let mut start = Bytes(start);
    start.take(8)?;
    let count = start.u64()?;
    start.take(8)?;
    EntryType::from_byte(start.u8()?)?;
    let padding = start.take(3)?;
    (count > 0
        && count <= MOST_ENTRIES
        && PREAMBLE + count * 16 <= left
        && padding.iter().all(|byte| *byte == 0))
    .then_some(count)
}
