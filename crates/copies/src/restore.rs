//! Restoring a copy.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use two_node_ha_disk::effects;
use two_node_ha_disk::growing::SMALLEST_STEP;

use crate::error::{Error, io_error};
use crate::limits::Progress;
use crate::metadata::{BLOCK, Generation};
use crate::source::{Buffer, Source};
use crate::sparse::{CHUNK, Digest};
use crate::store::Copy;
use crate::{Copies, sys};

/// Unit of writing in bytes. A unit is written if any of its bytes differ.
const PIECE: usize = 128 << 10;

/// The backing data, opened exclusively, so that neither DRBD nor a mount can use it meanwhile.
#[derive(Debug)]
pub struct Target {
    path: PathBuf,
    file: File,
    device: bool,
    /// The loop devices of a backing file.
    loops: Vec<File>,
}

/// Statistics of a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Restored {
    /// Size of the copy in bytes.
    pub size: u64,
    /// Bytes that differed and were written.
    pub written: u64,
    /// Whether the backing data has grown since the copy. DRBD's metadata then has to be moved to its end.
    pub has_grown: bool,
}

impl Target {
    /// Opens the backing data exclusively. `loops` are the loop devices that the file is attached to.
    ///
    /// # Errors
    /// [`Error::NotNow`] if DRBD, a mount or device-mapper uses it.
    pub fn claim(path: &Path, loops: &[PathBuf]) -> Result<Self, Error> {
        let meta = path.metadata().map_err(io_error("look at", path))?;
        let device = meta.file_type().is_block_device();
        // For a block device, O_EXCL without O_CREAT means exclusive use (open(2)).
        let flags = if device {
            libc::O_EXCL | libc::O_DIRECT
        } else {
            0
        };
        let file = File::options()
            .read(true)
            .write(true)
            .custom_flags(flags)
            .open(path)
            .map_err(|error| claim_error(path, error))?;
        let mut held = Vec::new();
        for device in loops {
            let claimed = File::options()
                .read(true)
                .custom_flags(libc::O_EXCL)
                .open(device)
                .map_err(|error| claim_error(device, error))?;
            held.push(claimed);
        }
        Ok(Self {
            path: path.to_owned(),
            file,
            device,
            loops: held,
        })
    }

    /// Drops cached pages, so that the next read shows what is really on the disk.
    fn drop_cache(&self) {
        let _ = posix_fadvise(&self.file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
        for device in self.loops.iter().chain(self.device.then_some(&self.file)) {
            let _ = sys::forget_buffers(device);
        }
    }
}

fn claim_error(path: &Path, error: std::io::Error) -> Error {
    if error.raw_os_error() == Some(Errno::EBUSY as i32) {
        return Error::NotNow(format!(
            "{} is in use: DRBD or a mount has it. Take the resource down on this node first",
            path.display()
        ));
    }
    io_error("open", path)(error)
}

impl Copies {
    /// Checks that a copy has its original size and, if it has one, its original checksum.
    ///
    /// # Errors
    /// [`Error::Damaged`] if the copy has changed.
    pub fn verify(&self, copy: &Copy, progress: &mut dyn Progress) -> Result<Digest, Error> {
        let damaged = |what| Error::Damaged {
            name: copy.name.clone(),
            what,
        };
        let source = Source::open(&copy.path)?;
        if source.size != copy.record.size {
            return Err(damaged(format!(
                "it has {} bytes, and had {} when it was made",
                source.size, copy.record.size
            )));
        }
        let digest = digest_of(&source, &copy.path, progress)?;
        match &copy.record.checksum {
            Some(sum) if *sum != digest.text() => Err(damaged(format!(
                "its checksum is {}, and was {sum} when it was made",
                digest.text()
            ))),
            _ => Ok(digest),
        }
    }

    /// Restores a copy. DRBD's metadata is wiped first and written last, so that DRBD does not attach a device whose
    /// restore was interrupted and whose data is mixed. Only differing data is written, and everything is read back.
    ///
    /// # Errors
    /// The copy is damaged or does not fit, or an operation failed. Then the restore has to be repeated.
    pub fn restore(
        &self,
        copy: &Copy,
        target: &Target,
        progress: &mut dyn Progress,
    ) -> Result<Restored, Error> {
        let whole = self.verify(copy, progress)?;
        let source = Source::open(&copy.path)?;
        let path = &target.path;
        let now = Source::open(path)?;
        let has_grown =
            now.size.saturating_sub(source.size) >= SMALLEST_STEP && source.generation().is_some();
        if now.size != source.size && !has_grown {
            return Err(Error::NotNow(format!(
                "{} has {} bytes, and the copy {} has {}: it is not the device that was copied",
                path.display(),
                now.size,
                copy.name,
                source.size
            )));
        }
        if has_grown {
            wipe_metadata(target, now.size)?;
        }
        let size = source.size;
        let metadata = Generation::offset(size).map(|at| at..at + BLOCK);
        let mut written = 0;
        let mut wiped = false;
        let (mut theirs, mut ours) = (Buffer::new(CHUNK), Buffer::new(CHUNK));
        let mut at = 0;
        while at < size {
            let want = usize::try_from(size - at).unwrap_or(CHUNK).min(CHUNK);
            let (Some(theirs), Some(ours)) =
                (theirs.bytes().get_mut(..want), ours.bytes().get_mut(..want))
            else {
                break;
            };
            read(&source, &copy.path, theirs, at)?;
            read(&now, path, ours, at)?;
            for (index, (want, have)) in theirs.chunks(PIECE).zip(ours.chunks(PIECE)).enumerate() {
                if want == have {
                    continue;
                }
                if !wiped {
                    wipe_metadata(target, size)?;
                    wiped = true;
                }
                let begin = at + (index * PIECE) as u64;
                for part in without_metadata(begin..begin + want.len() as u64, metadata.clone()) {
                    let from = usize::try_from(part.start - begin).unwrap_or(PIECE);
                    let to = usize::try_from(part.end - begin).unwrap_or(PIECE);
                    write(target, want.get(from..to).unwrap_or_default(), part.start)?;
                }
                written += want.len() as u64;
            }
            at += want as u64;
            progress.step(at, size);
        }
        if wiped {
            sync(target)?;
            if let Some(block) = &metadata {
                let mut buffer = Buffer::new(BLOCK as usize);
                read(&source, &copy.path, buffer.bytes(), block.start)?;
                write(target, buffer.bytes(), block.start)?;
                sync(target)?;
            }
        }
        target.drop_cache();
        let again = digest_of(
            &Source {
                size,
                ..Source::open(path)?
            },
            path,
            progress,
        )?;
        if again.text() != whole.text() {
            return Err(Error::NotNow(format!(
                "{} reads back differently from what was written: the disk underneath is faulty",
                path.display()
            )));
        }
        Ok(Restored {
            size,
            written,
            has_grown,
        })
    }
}

/// Wipes the metadata block of backing data that ends at `size`.
fn wipe_metadata(target: &Target, size: u64) -> Result<(), Error> {
    if let Some(at) = Generation::offset(size) {
        write(target, Buffer::new(BLOCK as usize).bytes(), at)?;
    }
    sync(target)
}

/// The parts of a range before and after the metadata block, which is written last.
fn without_metadata(range: Range<u64>, metadata: Option<Range<u64>>) -> [Range<u64>; 2] {
    let Some(block) = metadata else {
        return [range, 0..0];
    };
    [
        range.start..range.end.min(block.start).max(range.start),
        range.start.max(block.end).min(range.end)..range.end,
    ]
}

fn digest_of(source: &Source, path: &Path, progress: &mut dyn Progress) -> Result<Digest, Error> {
    let mut digest = Digest::default();
    let mut buffer = Buffer::new(CHUNK);
    let mut at = 0;
    while at < source.size {
        let want = usize::try_from(source.size - at)
            .unwrap_or(CHUNK)
            .min(CHUNK);
        let Some(bytes) = buffer.bytes().get_mut(..want) else {
            break;
        };
        read(source, path, bytes, at)?;
        digest.update(at, bytes);
        at += want as u64;
        progress.step(at, source.size);
    }
    Ok(digest)
}

fn read(source: &Source, path: &Path, bytes: &mut [u8], at: u64) -> Result<(), Error> {
    let got = source.read_at(bytes, at).map_err(io_error("read", path))?;
    if got < bytes.len() {
        let short = std::io::Error::from(std::io::ErrorKind::UnexpectedEof);
        return Err(io_error("read", path)(short));
    }
    Ok(())
}

/// Writes to the backing data. Direct I/O on a device requires an aligned buffer.
fn write(target: &Target, bytes: &[u8], at: u64) -> Result<(), Error> {
    if bytes.is_empty() {
        return Ok(());
    }
    let mut aligned;
    let bytes = if target.device {
        aligned = Buffer::new(bytes.len());
        aligned.bytes().copy_from_slice(bytes);
        aligned.bytes()
    } else {
        bytes
    };
    effects::write_at(&target.file, bytes, at).map_err(io_error("write", &target.path))
}

fn sync(target: &Target) -> Result<(), Error> {
    effects::sync(&target.file).map_err(io_error("sync", &target.path))
}
