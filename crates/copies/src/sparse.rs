//! Sparse copies, and the checksum of sparse data.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::time::{Duration, Instant};

use crc_fast::CrcAlgorithm;
use nix::errno::Errno;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::sys::statvfs::fstatvfs;
use two_node_ha_disk::effects;

use crate::error::{Refused, io_error};
use crate::limits::{Limits, Progress};
use crate::pace::{Pace, Verdict};
use crate::source::{Buffer, Source};
use crate::space::{self, Space};
use crate::sys;

/// Unit in which zeros are skipped, in bytes.
pub const BLOCK: usize = 4096;
/// Unit of reading, in bytes.
pub const CHUNK: usize = 1 << 20;
/// Bytes after which written data is flushed. Small units keep each wait short, so that the deadline is noticed on a
/// slow disk too.
const WINDOW: u64 = 8 << 20;

const ZEROS: [u8; BLOCK] = [0; BLOCK];

/// The checksum of sparse data: CRC-64/NVME over each block of 4 KiB that is not zero, preceded by its offset (64 bits,
/// little-endian). Zeros do not count, no matter how they are stored.
#[derive(Debug, Clone)]
pub struct Digest(crc_fast::Digest);

impl Default for Digest {
    fn default() -> Self {
        Self(crc_fast::Digest::new(CrcAlgorithm::Crc64Nvme))
    }
}

impl Digest {
    /// Adds data that begins at `offset`, a multiple of 4 KiB.
    pub fn update(&mut self, offset: u64, bytes: &[u8]) {
        for (index, block) in bytes.chunks(BLOCK).enumerate() {
            if !is_zero(block) {
                let at = offset + (index * BLOCK) as u64;
                self.0.update(&at.to_le_bytes());
                self.0.update(block);
            }
        }
    }

    /// The checksum as sixteen hexadecimal digits.
    #[must_use]
    pub fn text(&self) -> String {
        format!("{:016x}", self.0.finalize())
    }
}

/// Whether a block of at most 4 KiB contains only zeros.
pub fn is_zero(block: &[u8]) -> bool {
    ZEROS.get(..block.len()) == Some(block)
}

/// Copies everything except zeros into an empty file, durably. Returns the checksum.
pub fn copy(
    source: &Source,
    target: &File,
    path: &Path,
    limits: &Limits,
    progress: &mut dyn Progress,
) -> Result<Digest, Refused> {
    let failed = |doing| move |error: io::Error| write_error(doing, path, error);
    let began = Instant::now();
    let allowed = limits.left(began);
    effects::set_size(target, source.size).map_err(failed("write"))?;
    let _ = posix_fadvise(
        &source.file,
        0,
        0,
        PosixFadviseAdvice::POSIX_FADV_SEQUENTIAL,
    );
    let mut digest = Digest::default();
    let mut buffer = Buffer::new(CHUNK);
    let mut window = Window::default();
    let mut total = source.allocated.min(source.size);
    let (mut at, mut done) = (0, 0_u64);
    while let Some((begin, end)) = source.data(at).map_err(failed("look for data in"))? {
        at = begin / BLOCK as u64 * BLOCK as u64;
        while at < end {
            let bytes = buffer.bytes();
            // Whole blocks are read even if the data ends within a block.
            let want = (source.size - at).min(end.next_multiple_of(BLOCK as u64) - at);
            let want = usize::try_from(want).unwrap_or(CHUNK).min(CHUNK);
            let Some(bytes) = bytes.get_mut(..want) else {
                break;
            };
            let got = source
                .read_at(bytes, at)
                .map_err(failed("read the backing data for"))?;
            if got != want {
                let error = io::Error::other("the backing data became shorter meanwhile");
                return Err(failed("make")(error));
            }
            digest.update(at, bytes);
            window.written += write_data(target, bytes, at).map_err(failed("write"))?;
            at += want as u64;
            done += want as u64;
            total = total.max(done);
            if window.written >= WINDOW {
                window.advance(target, at).map_err(failed("write"))?;
                check_space(target, path)?;
                // The cached pages are dropped, because other programs need the memory.
                let _ = posix_fadvise(
                    &source.file,
                    0,
                    offset(at),
                    PosixFadviseAdvice::POSIX_FADV_DONTNEED,
                );
            }
            progress.step(done, total);
            if progress.is_cancelled() {
                return Err(Refused::Cancelled);
            }
            if let Some(allowed) = allowed {
                in_time(began.elapsed(), allowed, done, total - done)?;
            }
        }
        at = at.max(end);
    }
    effects::sync(target).map_err(failed("sync"))?;
    let _ = posix_fadvise(
        target.as_fd(),
        0,
        0,
        PosixFadviseAdvice::POSIX_FADV_DONTNEED,
    );
    Ok(digest)
}

fn in_time(elapsed: Duration, allowed: Duration, done: u64, left: u64) -> Result<(), Refused> {
    let pace = Pace {
        elapsed,
        allowed,
        done,
        left,
    };
    match pace.verdict() {
        Verdict::GoOn => Ok(()),
        Verdict::TimeUp => Err(Refused::Deadline { allowed }),
        Verdict::Slow(projected, rate) => Err(Refused::Slow {
            projected,
            allowed,
            rate: space::words(rate),
        }),
    }
}

/// Writes the consecutive blocks that are not zero; returns the number of bytes.
fn write_data(target: &File, bytes: &[u8], offset: u64) -> io::Result<u64> {
    let mut written = 0;
    let mut run: Option<(usize, usize)> = None;
    let put = |(begin, end): (usize, usize)| {
        let run = bytes.get(begin..end).unwrap_or_default();
        effects::write_at(target, run, offset + begin as u64)?;
        Ok::<_, io::Error>(run.len() as u64)
    };
    let mut at = 0;
    for block in bytes.chunks(BLOCK) {
        let end = at + block.len();
        run = match (run, is_zero(block)) {
            (Some(run), true) => {
                written += put(run)?;
                None
            }
            (Some((begin, _)), false) => Some((begin, end)),
            (None, true) => None,
            (None, false) => Some((at, end)),
        };
        at = end;
    }
    if let Some(run) = run {
        written += put(run)?;
    }
    Ok(written)
}

/// Tracks the last two written ranges, so that writeback of one overlaps with copying the next.
#[derive(Debug, Default)]
struct Window {
    /// Bytes written since the last flush.
    written: u64,
    /// End of the most recent part, and of the part before it.
    last: u64,
    before: u64,
}

impl Window {
    /// Starts writing the most recent part to the disk, and waits for the part before it.
    fn advance(&mut self, target: &File, at: u64) -> io::Result<()> {
        sys::begin_writing(target, self.last, at - self.last)?;
        sys::end_writing(target, self.before, self.last - self.before)?;
        (self.before, self.last, self.written) = (self.last, at, 0);
        Ok(())
    }
}

/// Checks the free space again, because other processes write too, and blocks are allocated late.
fn check_space(target: &File, path: &Path) -> Result<(), Refused> {
    let stat = fstatvfs(target)
        .map_err(|errno| write_error("ask for the free space of", path, errno.into()))?;
    let space = Space::from(&stat);
    if space.free < space.reserve {
        return Err(space.refusal(WINDOW, path.parent().unwrap_or(path), None));
    }
    Ok(())
}

fn write_error(doing: &'static str, path: &Path, error: io::Error) -> Refused {
    let errno = error.raw_os_error().map(Errno::from_raw);
    if matches!(errno, Some(Errno::ENOSPC | Errno::EDQUOT)) {
        let dir = path.parent().unwrap_or(path);
        if let Ok(space) = Space::of(dir) {
            return space.refusal(WINDOW, dir, None);
        }
    }
    Refused::Failed(io_error(doing, path)(error))
}

fn offset(at: u64) -> i64 {
    i64::try_from(at).unwrap_or(i64::MAX)
}
