//! Reading the backing data.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::{FileExt, FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use two_node_ha_disk::{find_data, growing};

use crate::error::{Error, io_error};
use crate::metadata::{BLOCK, Generation};

/// The unit of `st_blocks` (stat(2)).
const SECTOR: u64 = 512;

/// The data to copy, opened for reading.
#[derive(Debug)]
pub struct Source {
    /// The open file or device.
    pub file: File,
    /// Size in bytes, without the new part of a file that DRBD has not seen yet.
    pub size: u64,
    /// Whether the data is on a block device.
    pub device: bool,
    /// `st_rdev` of the device.
    pub rdev: u64,
    /// Allocated bytes of a file; the whole size of a device.
    pub allocated: u64,
}

impl Source {
    /// Opens the backing data. A block device is read with direct I/O, because DRBD bypasses the device's page cache,
    /// which may therefore be stale. A file is read through the page cache, which is always current, even if the loop
    /// device bypasses it.
    pub fn open(path: &Path) -> Result<Self, Error> {
        let meta = path.metadata().map_err(io_error("look at", path))?;
        let device = meta.file_type().is_block_device();
        if !device && !meta.is_file() {
            return Err(io_error("copy", path)(io::Error::other(
                "it is neither a file nor a block device",
            )));
        }
        let flags = if device { libc::O_DIRECT } else { 0 };
        let mut file = File::options()
            .read(true)
            .custom_flags(flags)
            .open(path)
            .map_err(io_error("open", path))?;
        let size = file
            .seek(SeekFrom::End(0))
            .map_err(io_error("ask for the size of", path))?;
        let size = growing::old_size(path, &file)
            .map_err(io_error("read the mark beside", path))?
            .unwrap_or(size);
        let allocated = if device {
            size
        } else {
            meta.blocks().saturating_mul(SECTOR)
        };
        Ok(Self {
            file,
            size,
            device,
            rdev: meta.rdev(),
            allocated,
        })
    }

    /// Fills the buffer from its beginning. Returns fewer bytes only at the end of the data.
    pub fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut done = 0;
        while let Some(rest) = buffer.get_mut(done..).filter(|rest| !rest.is_empty()) {
            match self.file.read_at(rest, offset + done as u64) {
                Ok(0) => break,
                Ok(count) => done += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    /// The next range that may contain data, from an offset on; `None` if only a hole follows. A device is one range.
    pub fn data(&self, from: u64) -> io::Result<Option<(u64, u64)>> {
        find_data(&self.file, from, self.size)
    }

    /// DRBD's generation identifiers, if there are any.
    pub fn generation(&self) -> Option<Generation> {
        self.metadata(Generation::parse)
    }

    /// Whether the file consists only of a hole followed by DRBD's internal metadata. `None` if that is unknown, as for
    /// a device, which has no holes.
    pub fn is_blank(&self) -> Option<bool> {
        // A metadata size above an eighth of the file is implausible, so the block is corrupt. Return "unknown" rather
        // than mistake data for metadata.
        let size = self.metadata(Generation::size)?;
        let size = Some(size).filter(|size| *size <= self.size / 8)?;
        let end = Generation::offset(self.size)? + BLOCK;
        let data = self.data(0).ok()?;
        Some(data.is_none_or(|(begin, _)| begin >= end.saturating_sub(size)))
    }

    /// Whether the first MiB, where every file system has its superblock, is zeros.
    pub fn begins_with_zeros(&self) -> bool {
        let mut buffer = Buffer::new(1 << 20);
        let bytes = buffer.bytes();
        self.read_at(bytes, 0).is_ok() && bytes.iter().all(|byte| *byte == 0)
    }

    /// What `read` finds in DRBD's metadata block.
    pub fn metadata<T>(&self, read: impl FnOnce(&[u8]) -> Option<T>) -> Option<T> {
        let mut buffer = Buffer::new(BLOCK as usize);
        let bytes = buffer.bytes();
        self.read_at(bytes, Generation::offset(self.size)?).ok()?;
        read(bytes)
    }
}

/// The identifiers in DRBD's metadata at the end of a backing file or device; `None` if there are none to be read.
#[must_use]
pub fn generation_on(backing: &Path) -> Option<Generation> {
    Source::open(backing).ok()?.generation()
}

/// A buffer that is aligned for direct I/O.
#[derive(Debug)]
pub struct Buffer {
    memory: Vec<u8>,
    begin: usize,
    size: usize,
}

impl Buffer {
    /// Creates a buffer of `size` bytes.
    pub fn new(size: usize) -> Self {
        const ALIGNMENT: usize = BLOCK as usize;
        let memory = vec![0; size + ALIGNMENT];
        let begin = memory.as_ptr().align_offset(ALIGNMENT).min(ALIGNMENT);
        Self {
            memory,
            begin,
            size,
        }
    }

    /// The whole buffer.
    pub fn bytes(&mut self) -> &mut [u8] {
        // The constructor keeps the range within bounds.
        &mut self.memory[self.begin..self.begin + self.size]
    }
}
