//! The size of an unpacked tar archive, calculated from its headers before anything is unpacked.
//!
//! The library for unpacking reads long names and pax records into memory whatever their size, and a few hundred
//! kilobytes of gzip can contain gigabytes. This module keeps only headers and records of a limited size in memory.

use std::io::{self, Read};

use tar::{EntryType, GnuExtSparseHeader, Header};

/// Upper limits for the content of an archive.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Number of archive members, including the directories in their paths.
    pub members: u64,
    /// Bytes of all files, unpacked.
    pub bytes: u64,
}

/// The size of an archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Survey {
    /// Number of archive members, including the directories in their paths.
    pub members: u64,
    /// Bytes of all files, unpacked.
    pub bytes: u64,
}

const BLOCK: u64 = 512;
/// Maximum size of a GNU long name or a pax record. This is generous: a path has at most 4096 bytes.
const RECORD: u64 = 64 << 10;

/// Reads an archive to its end.
pub fn survey(mut archive: impl Read, limits: Limits) -> io::Result<Survey> {
    let mut found = Survey {
        members: 0,
        bytes: 0,
    };
    let mut header = Header::new_old();
    while block(&mut archive, header.as_mut_bytes())? {
        if header.as_bytes().iter().all(|byte| *byte == 0) {
            break;
        }
        if header.cksum().ok() != Some(sum(header.as_bytes())) {
            return Err(refused("it is not a tar archive, or a damaged one"));
        }
        let stored = header.entry_size()?;
        let mut unpacked = stored;
        let mut folders = slashes(&header.path_bytes());
        let mut left = stored;
        match header.entry_type() {
            EntryType::GNULongName
            | EntryType::GNULongLink
            | EntryType::XHeader
            | EntryType::XGlobalHeader => {
                let record = record(&mut archive, stored)?;
                left = 0;
                unpacked = 0;
                folders = slashes(&record);
                skip(&mut archive, padding(stored))?;
                if header.entry_type() != EntryType::GNULongName
                    && header.entry_type() != EntryType::GNULongLink
                {
                    understood(&record)?;
                }
            }
            EntryType::GNUSparse => unpacked = sparse(&mut archive, &header)?,
            _ => {}
        }
        found.members = found.members.saturating_add(1).saturating_add(folders);
        found.bytes = found.bytes.saturating_add(unpacked);
        if found.members > limits.members {
            return Err(refused(&format!(
                "it has more than {} files and folders: unpack it, and name the directory",
                limits.members
            )));
        }
        if found.bytes > limits.bytes {
            return Err(refused(&format!(
                "it would unpack to more than {} MiB: unpack it where there is room, and name the directory",
                limits.bytes >> 20
            )));
        }
        if left > 0 {
            skip(&mut archive, left)?;
            skip(&mut archive, padding(left))?;
        }
    }
    Ok(found)
}

fn refused(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why.to_owned())
}

/// The next block; false at the end.
fn block(archive: &mut impl Read, block: &mut [u8]) -> io::Result<bool> {
    let mut filled = 0;
    while filled < block.len() {
        match archive.read(&mut block[filled..]) {
            Ok(0) if filled == 0 => return Ok(false),
            Ok(0) => {
                return Err(refused(
                    "it ends within a header: it is damaged, or no archive",
                ));
            }
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Computes a tar header's checksum, treating the checksum field itself as spaces.
fn sum(header: &[u8]) -> u32 {
    let each = header.iter().enumerate().map(|(at, byte)| match at {
        148..156 => u32::from(b' '),
        _ => u32::from(*byte),
    });
    each.sum()
}

fn padding(size: u64) -> u64 {
    (BLOCK - size % BLOCK) % BLOCK
}

fn skip(archive: &mut impl Read, size: u64) -> io::Result<()> {
    let skipped = io::copy(&mut archive.take(size), &mut io::sink())?;
    if skipped == size {
        Ok(())
    } else {
        Err(refused("it ends within a file: it is damaged"))
    }
}

/// A long name, or a pax record.
fn record(archive: &mut impl Read, size: u64) -> io::Result<Vec<u8>> {
    if size > RECORD {
        return Err(refused(&format!(
            "a name in it has {size} bytes: it is not an archive of a state directory"
        )));
    }
    let mut record = Vec::new();
    archive.take(size).read_to_end(&mut record)?;
    if record.len() as u64 == size {
        Ok(record)
    } else {
        Err(refused("it ends within a name: it is damaged"))
    }
}

/// Refuses the pax records that give a member another size than its header does: files of more than 8 GiB, and sparse
/// files in pax format.
fn understood(record: &[u8]) -> io::Result<()> {
    for line in record.split(|byte| *byte == b'\n') {
        let key = line.splitn(2, |byte| *byte == b' ').nth(1).unwrap_or(line);
        if key.starts_with(b"size=") || key.starts_with(b"GNU.sparse.") {
            return Err(refused(
                "it has files of more than 8 GiB, or sparse files in pax format, which are not read here: unpack it \
                 with tar, and name the directory",
            ));
        }
    }
    Ok(())
}

/// Returns the unpacked size of a GNU sparse file, and consumes its extension headers.
fn sparse(archive: &mut impl Read, header: &Header) -> io::Result<u64> {
    let wrong = || refused("a sparse file in it is invalid: it is damaged");
    let gnu = header.as_gnu().ok_or_else(wrong)?;
    let mut further = gnu.is_extended();
    // Enough extension headers for an 8 MiB file with a hole in every other page.
    let mut most = 128;
    while further {
        let mut more = GnuExtSparseHeader::new();
        if most == 0 || !block(archive, more.as_mut_bytes())? {
            return Err(wrong());
        }
        most -= 1;
        further = more.is_extended();
    }
    gnu.real_size()
}

fn slashes(name: &[u8]) -> u64 {
    name.iter().filter(|byte| **byte == b'/').count() as u64
}
