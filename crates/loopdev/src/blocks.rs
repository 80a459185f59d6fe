//! The blocks of the backing file: all are allocated and written before use, and none is released later.
//!
//! A hole causes a write error below DRBD once the file system is full. A fully allocated file can get new holes: the
//! loop driver punches them into the file (`drivers/block/loop.c`) for each discard (`fstrim` trims every mounted file
//! system weekly) and for some ways of writing zeros (ext4 initialising its inode tables).

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, PosixFadviseAdvice, fallocate, posix_fadvise};
use nix::sys::statvfs::fstatvfs;
use two_node_ha_disk::find_data;

use crate::{Host, sys};

/// The unit of `st_blocks` (stat(2)).
const BLOCK: u64 = 512;
/// Free space that is left to other users of the file system, in bytes.
const RESERVE: u64 = 64 << 20;

/// Bytes between two flushes. Without them the zeros would fill the page cache, and the last flush would take very
/// long.
const FLUSH: u64 = if cfg!(test) { 1 << 20 } else { 256 << 20 };

/// The result of allocating the file's holes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Allocation {
    /// The file had no holes.
    Whole,
    /// All holes were allocated; their size in bytes.
    Filled(u64),
    /// The holes remain. Contains the reason, as a sentence.
    Sparse(String),
}

/// Allocates the holes of the file. The data does not change, so the file may be in use.
pub fn allocate(path: &Path, file: &File) -> io::Result<Allocation> {
    let before = file.metadata()?;
    let size = before.len();
    let missing = size.saturating_sub(before.blocks().saturating_mul(BLOCK));
    if missing == 0 {
        return Ok(Allocation::Whole);
    }
    let sparse = |why: &str| {
        Ok(Allocation::Sparse(format!(
            "{path:?} is sparse, {missing} of {size} bytes are not allocated on the disk, and {why}: when the file \
             system is full, DRBD gets write errors; make room and run `fallocate -l {size} {path:?}`, which \
             changes no data"
        )))
    };
    let system = fstatvfs(file)?;
    let free = system
        .blocks_available()
        .saturating_mul(system.fragment_size());
    if free < missing.saturating_add(RESERVE) {
        return sparse("there is too little free space to allocate them");
    }
    let Ok(length) = i64::try_from(size) else {
        return sparse("the file is larger than can be allocated");
    };
    match fallocate(file, FallocateFlags::empty(), 0, length) {
        Ok(()) => Ok(Allocation::Filled(missing)),
        Err(Errno::EOPNOTSUPP) => sparse("its file system cannot allocate in advance"),
        Err(error) => Err(error.into()),
    }
}

/// Writes zeros into space that is allocated but was never written (unwritten extents); returns the number of bytes. No
/// other process may write to the file meanwhile.
///
/// DRBD 8.4 treats a write to an unwritten extent as durable too early. Such an extent reads as zeros until the file
/// system has marked it as written, which happens some time after the write has completed; a power cut in between loses
/// the write. DRBD 8.4 confirms the write to the peer before it flushes the disk (`receive_Barrier` in
/// `drbd_receiver.c`), so the peer does not send it again. From then on the two copies differ, while DRBD reports them
/// as equal. Therefore every block is written before the file is attached.
///
/// `progress` receives the bytes written so far and their total, once at the beginning and then after each [`FLUSH`].
pub fn write_zeros(file: &File, progress: &mut dyn FnMut(u64, u64)) -> io::Result<u64> {
    const PIECE: usize = 1 << 20;
    // Cached pages of an unwritten extent would be reported as data.
    posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED)?;
    let unwritten = unwritten(file)?;
    let all = unwritten.iter().map(|range| range.end - range.start).sum();
    if all == 0 {
        return Ok(0);
    }
    let zeros = vec![0; PIECE];
    let (mut written, mut flushed) = (0, 0);
    progress(0, all);
    for range in unwritten {
        let mut at = range.start;
        while at < range.end {
            let piece = usize::try_from(range.end - at).map_or(PIECE, |left| left.min(PIECE));
            file.write_all_at(&zeros[..piece], at)?;
            at += piece as u64;
            written += piece as u64;
            if written - flushed >= FLUSH {
                file.sync_data()?;
                flushed = written;
                progress(written, all);
            }
        }
    }
    file.sync_all()?;
    Ok(written)
}

/// The ranges that were never written: holes and unwritten extents.
fn unwritten(file: &File) -> io::Result<Vec<Range<u64>>> {
    let size = file.metadata()?.len();
    let (mut at, mut found) = (0, Vec::new());
    while at < size {
        let (start, end) = find_data(file, at, size)?.unwrap_or((size, size));
        found.extend((at < start).then_some(at..start));
        at = end;
    }
    Ok(found)
}

/// Makes the device refuse discards, so that its users cannot release blocks of the file.
///
/// This cannot be undone: with discards disabled, the kernel reports a discard granularity of 0, and accepts only
/// limits that are multiples of the granularity. Therefore the device is removed after use, see [`remove_device`].
pub fn disable_discards(host: &Host, device: &Path) -> io::Result<()> {
    let name = device
        .file_name()
        .ok_or_else(|| io::Error::from(io::ErrorKind::InvalidInput))?;
    let queue = host.sys.join("block").join(name).join("queue");
    std::fs::write(queue.join("discard_max_bytes"), "0")
}

/// Removes a detached device, so that the next device with its number supports discards again. A device that another
/// process has attached meanwhile stays.
pub fn remove_device(host: &Host, number: u32) {
    let control = OpenOptions::new()
        .read(true)
        .write(true)
        .open(host.dev.join("loop-control"));
    if let Ok(control) = control {
        let _ = sys::remove(&control, number);
    }
}
