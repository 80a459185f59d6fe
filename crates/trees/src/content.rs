//! The content of regular files. A block of zeros counts the same as a hole, and no hole is read.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::{FallocateFlags, Mode, OFlags, ResolveFlags, fallocate, openat, openat2};
use rustix::io::Errno;
use two_node_ha_disk::{find_data, io_error};
use twox_hash::XxHash3_128;

use crate::entry::{BLOCK, Entry};
use crate::error::Error;

/// Says whether the work is still wanted.
pub type GoOn<'a> = &'a dyn Fn() -> bool;

/// So much is read at once.
const PIECE: u64 = 1 << 20;
const ZEROS: [u8; BLOCK as usize] = [0; BLOCK as usize];

/// Whether the name is gone, or has become something else.
pub(crate) fn has_vanished(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
    )
}

fn open(top: &Path, entry: &Entry, access: OFlags) -> io::Result<File> {
    open_below(&File::open(top)?, entry.as_path(), access)
}

/// A pod may have put a symbolic link or a FIFO into the file's place.
pub(crate) fn open_below(top: &File, path: &Path, access: OFlags) -> io::Result<File> {
    let flags = access | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = match openat2(top, path, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS) {
        // Before Linux 5.6, and under some seccomp filters.
        Err(Errno::NOSYS | Errno::PERM) => openat(top, path, flags, Mode::empty()),
        file => file,
    };
    let file = File::from(file?);
    match file.metadata()?.is_file() {
        true => Ok(file),
        false => Err(Errno::NOENT.into()),
    }
}

/// The next range with data, widened to whole blocks.
fn find_blocks(file: &File, from: u64, length: u64) -> io::Result<Option<(u64, u64)>> {
    let widen = |(start, end): (u64, u64)| (start / BLOCK * BLOCK, end.div_ceil(BLOCK) * BLOCK);
    Ok(find_data(file, from, length)?.map(widen))
}

pub(crate) fn measure_holes(top: &Path, entry: &Entry) -> io::Result<u64> {
    let (file, mut at, mut data) = (open(top, entry, OFlags::RDONLY)?, 0, 0);
    while let Some((start, end)) = find_blocks(&file, at, entry.length)? {
        (at, data) = (end, data + end - start);
    }
    Ok(entry.length.saturating_sub(data))
}

fn is_zero(block: &[u8]) -> bool {
    *block == ZEROS[..block.len()]
}

/// Passes on each block that is not all zeros, with its offset. Returns whether it has reached the end.
fn read_blocks(
    file: &File,
    length: u64,
    go_on: GoOn<'_>,
    mut each: impl FnMut(u64, &[u8]) -> io::Result<()>,
) -> io::Result<bool> {
    let mut buffer = vec![0; length.next_multiple_of(BLOCK).min(PIECE) as usize];
    let (mut at, mut pieces) = (0, 0_u64);
    while let Some((start, end)) = find_blocks(file, at, length)? {
        for start in (start..end.min(length)).step_by(PIECE as usize) {
            pieces += 1;
            if pieces % 16 == 0 && !go_on() {
                return Ok(false);
            }
            let piece = &mut buffer[..(end.min(length) - start).min(PIECE) as usize];
            file.read_exact_at(piece, start)?;
            let offsets = (start..).step_by(ZEROS.len());
            let mut blocks = offsets.zip(piece.chunks(ZEROS.len()));
            blocks.try_for_each(|(at, block)| {
                if is_zero(block) {
                    Ok(())
                } else {
                    each(at, block)
                }
            })?;
        }
        at = end;
    }
    Ok(true)
}

/// It is empty for a file that has vanished or shrunk since its entry was read.
pub fn digest(top: &Path, entry: &Entry, go_on: GoOn<'_>) -> Result<Vec<u8>, Error> {
    let mut hasher = XxHash3_128::new();
    let read = open(top, entry, OFlags::RDONLY).and_then(|file| {
        read_blocks(&file, entry.length, go_on, |at, block| {
            hasher.write(&at.to_le_bytes());
            hasher.write(block);
            Ok(())
        })
    });
    match read {
        Ok(true) => Ok(hasher.finish_128().to_le_bytes().into()),
        Ok(false) => Err(Error::Interrupted),
        Err(error) if has_vanished(&error) || error.kind() == io::ErrorKind::UnexpectedEof => {
            Ok(Vec::new())
        }
        Err(error) => Err(io_error("read", &entry.locate(top))(error).into()),
    }
}

/// The digests of the settled files of one tree, by their stamps.
#[derive(Debug, Default)]
pub struct Digests(HashMap<[u8; 16], [u8; 16]>);

impl Digests {
    /// Gives the entry the digest that is known for it, or else remembers the one that it has.
    pub fn exchange(&mut self, entry: &mut Entry) {
        let Ok(stamp) = entry.stamp[..].try_into() else {
            return;
        };
        if let Some(known) = self.0.get(&stamp) {
            entry.digest = known.into();
        } else if let (true, Ok(digest)) = (entry.is_settled, entry.digest[..].try_into()) {
            self.0.insert(stamp, digest);
        }
    }

    /// Reads the file unless its digest is known.
    pub fn complete(
        &mut self,
        top: &Path,
        mut entry: Entry,
        go_on: GoOn<'_>,
    ) -> Result<Entry, Error> {
        self.exchange(&mut entry);
        if entry.has_content() && entry.digest.is_empty() {
            entry.digest = digest(top, &entry, go_on)?;
            self.exchange(&mut entry);
        }
        Ok(entry)
    }

    /// One after the other, 16 bytes each.
    pub fn list_stamps(&self) -> Vec<u8> {
        self.0.keys().flatten().copied().collect()
    }
}

/// Makes holes of all blocks of zeros. That changes the file's times, and takes its capabilities away.
pub fn dig_holes(top: &Path, entry: &Entry, go_on: GoOn<'_>) -> Result<(), Error> {
    let dug = open(top, entry, OFlags::RDWR).and_then(|file| {
        let punch = |from: u64, to: u64| match to.saturating_sub(from) {
            0 => Ok(()),
            length => fallocate(
                &file,
                FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                from,
                length,
            ),
        };
        let mut zeros_from = 0;
        let is_read = read_blocks(&file, entry.length, go_on, |at, _| {
            Ok(punch(std::mem::replace(&mut zeros_from, at + BLOCK), at)?)
        })?;
        if is_read {
            punch(zeros_from, entry.length.next_multiple_of(BLOCK))?;
            // It frees what XFS has allocated behind the end.
            file.set_len(entry.length)?;
        }
        Ok(is_read)
    });
    match dug.map_err(io_error("make holes in", &entry.locate(top)))? {
        true => Ok(()),
        false => Err(Error::Interrupted),
    }
}

/// Fills a file that is one hole with as many bytes as it is long, and writes no block of zeros.
pub fn write_sparse(file: &File, from: &mut dyn Read) -> io::Result<()> {
    let (length, mut buffer) = (file.metadata()?.len(), vec![0; PIECE as usize]);
    for start in (0..length).step_by(PIECE as usize) {
        let piece = &mut buffer[..(length - start).min(PIECE) as usize];
        from.read_exact(piece)?;
        let (mut at, blocks) = (0, Vec::from_iter(piece.chunks(ZEROS.len())));
        for run in blocks.chunk_by(|one, next| is_zero(one) == is_zero(next)) {
            let end = at + run.iter().map(|block| block.len()).sum::<usize>();
            if !is_zero(run[0]) {
                file.write_all_at(&piece[at..end], start + at as u64)?;
            }
            at = end;
        }
    }
    Ok(())
}
