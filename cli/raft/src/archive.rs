//! Unpacks an archive of a state directory into a private directory, within limits.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use tempfile::TempDir;

use super::survey::{Limits, Survey, survey};

/// Archives are unpacked on disk, because `/tmp` may be a tmpfs.
const PLACE: &str = "/var/tmp";
/// Bytes that must stay free on that file system.
const SPARE: u64 = 256 << 20;
/// Generous limits: a real datastore is at most a few gigabytes in a few dozen files.
const LIMITS: Limits = Limits {
    members: 20_000,
    bytes: 16 << 30,
};

/// Unpacks an archive into a private directory: there may be keys in it.
pub fn unpack(path: &Path) -> io::Result<TempDir> {
    let file = open(path)?;
    let surveyed = survey(reader(&file)?, LIMITS)?;
    room_for(surveyed)?;
    let to = tempfile::Builder::new()
        .prefix("two-node-ha-source-")
        .tempdir_in(PLACE)?;
    let mut archive = tar::Archive::new(reader(&file)?);
    let mut unpacked = 0_u64;
    for entry in archive.entries()? {
        let mut entry = entry?;
        // Links, which could point outside the directory, and device files are not unpacked.
        let kind = entry.header().entry_type();
        if !(kind.is_file() || kind.is_gnu_sparse() || kind.is_dir()) {
            continue;
        }
        unpacked = unpacked.saturating_add(entry.size());
        if unpacked > surveyed.bytes {
            return Err(io::Error::other("it has changed while it was read"));
        }
        entry.unpack_in(to.path())?;
    }
    Ok(to)
}

fn open(path: &Path) -> io::Result<File> {
    // Checked before the file is opened: opening a pipe waits for a writer.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is neither a directory nor a file"));
    }
    File::open(path)
}

/// Returns a reader positioned at the start of the archive's content.
fn reader(file: &File) -> io::Result<Box<dyn Read + '_>> {
    let mut file = file;
    let mut magic = Vec::new();
    file.seek(SeekFrom::Start(0))?;
    file.take(6).read_to_end(&mut magic)?;
    file.seek(SeekFrom::Start(0))?;
    let other = |what: &str, tool: &str| {
        Err(io::Error::other(format!(
            "it is compressed with {what}, which is not read here: `{tool} -dc ARCHIVE > STATE.tar`, and name \
             STATE.tar"
        )))
    };
    match magic[..] {
        [0x1f, 0x8b, ..] => Ok(Box::new(MultiGzDecoder::new(BufReader::new(file)))),
        [0xfd, b'7', b'z', b'X', b'Z', 0] => other("xz", "xz"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => other("zstd", "zstd"),
        [b'B', b'Z', b'h', ..] => other("bzip2", "bzip2"),
        [0x04, 0x22, 0x4d, 0x18, ..] => other("lz4", "lz4"),
        _ => Ok(Box::new(BufReader::new(file))),
    }
}

/// Whether the content fits, with a reserve for the other files on that file system.
fn room_for(surveyed: Survey) -> io::Result<()> {
    const BLOCK: u64 = 4096;
    let room = nix::sys::statvfs::statvfs(PLACE)?;
    let free = room.blocks_available().saturating_mul(room.fragment_size());
    let needed = surveyed
        .members
        .saturating_mul(BLOCK)
        .saturating_add(surveyed.bytes);
    if needed.saturating_add(SPARE) <= free {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "it would unpack to {} MiB, and of the {} MiB that are free in {PLACE}, {} must stay free: unpack it where \
         there is room, and name the directory",
        needed >> 20,
        free >> 20,
        SPARE >> 20
    )))
}
