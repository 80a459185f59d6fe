//! Sparse files: finding their data, and reading them without touching the holes.
//!
//! dqlite allocates its log 8 MiB ahead. The kernel reports the unwritten part as a hole only until somebody reads it:
//! once its zeros are in the page cache, that part counts as data. Readahead has the same effect, and each hole that is
//! read this way causes readahead of the next piece.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::unistd::{Whence, lseek};

/// Reads a file like any reader, but returns zeros for holes without reading them.
///
/// Another process may write to the file meanwhile: each byte is as it was at some moment since the reading began.
#[derive(Debug)]
pub struct SparseReader {
    file: File,
    position: u64,
    /// End of the data or hole at the current position, as far as it is known.
    until: u64,
    is_hole: bool,
}

impl SparseReader {
    /// Reads the file from its beginning.
    #[must_use]
    pub fn new(file: File) -> Self {
        disable_readahead(&file);
        Self {
            file,
            position: 0,
            until: 0,
            is_hole: false,
        }
    }

    /// End of the last data of a file; only zeros follow it. Returns the file's length if the file system does not
    /// report holes. Rewinds the file.
    pub fn end_of_data(mut file: &File) -> io::Result<u64> {
        let ranges = data_ranges(file, file.metadata()?.len())?;
        file.rewind()?;
        Ok(ranges.last().map_or(0, |(_, end)| *end))
    }

    /// Determines whether the current position lies in data or in a hole, and where that ends.
    fn locate(&mut self) -> io::Result<()> {
        (self.until, self.is_hole) = match find_data(&self.file, self.position, u64::MAX)? {
            Some((start, _)) if start > self.position => (start, true),
            Some((_, end)) => (end, false),
            // The hole reaches to the end of the file; the position may already be there.
            None => (self.file.metadata()?.len(), true),
        };
        Ok(())
    }
}

impl Read for SparseReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.position >= self.until {
            self.locate()?;
        }
        let known = self.until.saturating_sub(self.position);
        let most = usize::try_from(known).map_or(buffer.len(), |known| known.min(buffer.len()));
        let buffer = &mut buffer[..most];
        let read = if self.is_hole {
            buffer.fill(0);
            most
        } else {
            self.file.read_at(buffer, self.position)?
        };
        self.position += read as u64;
        Ok(read)
    }
}

impl Seek for SparseReader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        // Only `SeekFrom::End` moves the descriptor's offset, which is harmless because reads use `read_at`.
        let position = match to {
            SeekFrom::Start(position) => position,
            SeekFrom::Current(by) => {
                let here = self.position.checked_add_signed(by);
                here.ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?
            }
            SeekFrom::End(_) => self.file.seek(to)?,
        };
        (self.position, self.until) = (position, 0);
        Ok(position)
    }
}

/// The ranges of a file that may contain bytes other than zero.
pub(crate) fn data_ranges(file: &File, length: u64) -> io::Result<Vec<(u64, u64)>> {
    let mut ranges = Vec::new();
    let mut from = 0;
    while let Some(range) = find_data(file, from, length)? {
        ranges.push(range);
        from = range.1;
    }
    if ranges != [(0, length)] {
        disable_readahead(file);
    }
    Ok(ranges)
}

/// The first range between two offsets that may contain bytes other than zero. It is never empty. Devices and some file
/// systems report no holes, and are one range.
pub fn find_data(file: &File, from: u64, end: u64) -> io::Result<Option<(u64, u64)>> {
    let start = match seek(file, from, Whence::SeekData) {
        Err(error) if lacks_hole_support(&error) => return Ok((from < end).then_some((from, end))),
        start => start?,
    };
    let Some(start) = start.filter(|start| *start < end) else {
        return Ok(None);
    };
    // The file may have been truncated meanwhile; the next read reports it.
    let hole = seek(file, start, Whence::SeekHole)?.unwrap_or(0);
    Ok(Some((start, hole.clamp(start + 1, end))))
}

/// Asks the kernel to read only the requested ranges.
fn disable_readahead(file: &File) {
    // Ignore a failure: the hint affects only performance.
    let _ = posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM);
}

/// Position of the next data or hole (lseek(2)); `None` after the last data.
fn seek(file: &File, from: u64, whence: Whence) -> io::Result<Option<u64>> {
    let from = i64::try_from(from).map_err(io::Error::other)?;
    match lseek(file, from, whence) {
        Ok(at) => Ok(Some(u64::try_from(at).map_err(io::Error::other)?)),
        Err(Errno::ENXIO) => Ok(None),
        Err(errno) => Err(io::Error::from(errno)),
    }
}

fn lacks_hole_support(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EOPNOTSUPP))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    use nix::fcntl::{FallocateFlags, fallocate};

    /// Creates a file from pieces of (length, byte). Zeros become holes.
    fn file(pieces: &[(u64, u8)]) -> File {
        let mut file = tempfile::tempfile().unwrap();
        let mut length = 0;
        for (size, byte) in pieces {
            if *byte != 0 {
                file.seek(SeekFrom::Start(length)).unwrap();
                let piece = vec![*byte; usize::try_from(*size).unwrap()];
                file.write_all(&piece).unwrap();
            }
            length += size;
            file.set_len(length).unwrap();
        }
        file
    }

    #[test]
    fn a_file_with_holes_reads_as_it_is() {
        for pieces in [
            &[][..],
            &[(1 << 20, 0)],
            &[(5000, 1)],
            &[(1 << 16, 0), (3, 1)],
            &[(70_000, 1), (1 << 20, 0)],
            &[(4096, 1), (1 << 16, 0), (4096, 2), (1 << 16, 0), (1, 3)],
        ] {
            let mut plain = file(pieces);
            plain.rewind().unwrap();
            let mut expected = Vec::new();
            plain.read_to_end(&mut expected).unwrap();
            let mut sparse = SparseReader::new(file(pieces));
            for from in [0, 1, 4095, 66_000, 5 << 20] {
                sparse.seek(SeekFrom::Start(from)).unwrap();
                let mut read = Vec::new();
                sparse.read_to_end(&mut read).unwrap();
                let rest = usize::try_from(from).unwrap().min(expected.len());
                assert!(read == expected[rest..], "{pieces:?} from {from}");
            }
        }
    }

    #[test]
    fn behind_the_end_of_the_data_are_zeros_alone() {
        for (pieces, least, most) in [
            (&[][..], 0, 0),
            (&[(1 << 20, 0)], 0, 0),
            (&[(5000, 1)], 5000, 5000),
            // File systems report whole blocks.
            (&[(1 << 16, 0), (70_000, 1), (1 << 20, 0)], 135_536, 1 << 18),
        ] {
            let mut file = file(pieces);
            let end = SparseReader::end_of_data(&file).unwrap();
            assert!((least..=most).contains(&end), "{pieces:?}: {end}");
            assert_eq!(file.stream_position().unwrap(), 0);
        }
    }

    #[test]
    fn data_written_into_a_hole_behind_the_reader_is_read_the_next_time() {
        let written = file(&[(4096, 1), (1 << 20, 0)]);
        let mut sparse = SparseReader::new(written.try_clone().unwrap());
        sparse.read_to_end(&mut Vec::new()).unwrap();
        written.write_all_at(&[7; 100], 1 << 19).unwrap();
        sparse.rewind().unwrap();
        let mut read = Vec::new();
        sparse.read_to_end(&mut read).unwrap();
        assert_eq!(read.iter().filter(|byte| **byte == 7).count(), 100);
    }

    #[test]
    fn preallocated_space_does_not_count_as_data_once_it_was_read() {
        let ahead = file(&[(28 << 10, 1)]);
        if let Err(Errno::EOPNOTSUPP) = fallocate(&ahead, FallocateFlags::empty(), 0, 8 << 20) {
            two_node_ha_sample::skip::report("this file system allocates nothing ahead");
            return;
        }
        ahead.sync_all().unwrap();
        // Dropping the page cache gives the state after a mount.
        posix_fadvise(&ahead, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED).unwrap();
        let before = data_ranges(&ahead, 8 << 20).unwrap();
        let mut sparse = SparseReader::new(ahead.try_clone().unwrap());
        assert_eq!(sparse.read_to_end(&mut Vec::new()).unwrap(), 8 << 20);
        assert_eq!(data_ranges(&ahead, 8 << 20).unwrap(), before);
    }
}
