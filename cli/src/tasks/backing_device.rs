//! The backing file or device of the volume, and whether it holds data that would be lost.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, FileTypeExt as _};
use std::path::Path;

use rustix::fs::{SeekFrom, seek};
use serde::{Deserialize, Serialize};
use two_node_ha_config::{Backing, Volume};
use two_node_ha_copies::Generation;
use two_node_ha_disk::{effects, find_data, growing};

/// Bytes that are read at either end of a device: every file system and volume manager leaves a signature there.
const END: u64 = 1 << 20;
const CHUNK: u64 = 1 << 20;

/// A backing file or device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackingDevice {
    /// Size in bytes.
    pub size: u64,
    /// DRBD's metadata at its end.
    pub drbd: Option<Generation>,
    /// What the device holds apart from DRBD's metadata.
    pub content: Content,
}

/// The content of a backing file or device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// Every byte is zero.
    Zero,
    /// Zeros at both ends of a device. The rest was not read.
    Blank,
    /// `ext4` or `xfs`.
    FileSystem(String),
    /// Any other data, with a description.
    Data(String),
}

impl BackingDevice {
    /// Reads a file or a device; `None` where there is none.
    pub fn look(path: &Path) -> io::Result<Option<Self>> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let size = seek(&file, SeekFrom::End(0))?;
        let size = growing::old_size(path, &file)?.unwrap_or(size);
        let (drbd, end) = metadata(&file, size)?;
        let device = file.metadata()?.file_type().is_block_device();
        let content = if device {
            let tail = end.saturating_sub(END);
            match find(&file, 0, END.min(end))?.or(find(&file, tail, end)?) {
                None => Content::Blank,
                Some(_) => kind(&file)?,
            }
        } else {
            match data(&file, end)? {
                None => Content::Zero,
                Some(_) => kind(&file)?,
            }
        };
        Ok(Some(Self {
            size,
            drbd,
            content,
        }))
    }
}

/// Why a node's disk cannot take a copy of a volume of so many `bytes`. It is given as found, with the room for a new file.
/// `is_ours` says whether DRBD's metadata on it is known to be this pair's.
pub fn find_obstacle(
    name: &str,
    volume: &Volume,
    (found, free): (Option<&BackingDevice>, u64),
    bytes: u64,
    is_ours: bool,
    overwrite: bool,
) -> Option<String> {
    let path = volume.backing.path().display();
    let size = match (found, &volume.backing) {
        (Some(backing), _) => backing.size,
        (None, Backing::Device(_)) => return Some(format!("there is no {path}")),
        (None, Backing::File { size, .. }) if free < *size => {
            return Some(format!("{path} takes {} MiB; make room", size >> 20));
        }
        (None, Backing::File { size, .. }) => *size,
    };
    // DRBD's metadata: a bit for each 4 KiB, and 36 KiB.
    let needed = bytes + bytes / 32_768 + (36 << 10);
    if size < needed {
        return Some(format!(
            "{path} has {size} bytes, and {} needs {needed}: use a larger disk, or raise {}.size",
            volume.kind(),
            volume.kind().table()
        ));
    }
    let what = held(found?, is_ours).filter(|_| !overwrite)?;
    Some(format!(
        "{path} holds {what}, which would be lost. If it is not needed: --overwrite {name}:{path}"
    ))
}

/// The data on a backing device that is not the pair's own copy.
fn held(backing: &BackingDevice, is_ours: bool) -> Option<&str> {
    match (&backing.drbd, &backing.content) {
        (Some(copy), _) if is_ours || copy.just_created => None,
        (Some(_), _) => Some("a copy of a DRBD volume"),
        (None, Content::Data(what) | Content::FileSystem(what)) => Some(what),
        (None, Content::Zero | Content::Blank) => None,
    }
}

/// Zeroes what [`BackingDevice::look`] reads of a device, the beginning last. DRBD's metadata stays.
pub(super) fn zero_both_ends(file: &File) -> io::Result<()> {
    let (_, end) = metadata(file, seek(file, SeekFrom::End(0))?)?;
    let zeros = vec![0; usize::try_from((2 * END).min(end)).unwrap_or(0)];
    [end.saturating_sub(2 * END), 0]
        .into_iter()
        .try_for_each(|at| {
            effects::write_at(file, &zeros, at)?;
            effects::sync(file)
        })
}

/// Returns DRBD's metadata, if any, and the offset at which the data area ends.
fn metadata(file: &File, size: u64) -> io::Result<(Option<Generation>, u64)> {
    let Some(offset) = Generation::offset(size) else {
        return Ok((None, size));
    };
    let mut block = vec![0; 4096];
    file.read_exact_at(&mut block, offset)?;
    let found = Generation::parse(&block);
    // An interrupted `create-md` may have written some metadata but not this block. Such remains must not count as user
    // data. The metadata size is then LINBIT's estimate, in sectors (DRBD user's guide, "Estimating metadata size").
    let estimate = (size.div_ceil(512 << 18) * 8 + 72) * 512 + 4096;
    let length = Generation::size(&block).unwrap_or(estimate);
    Ok((found, (offset + 4096).saturating_sub(length)))
}

/// Finds the first non-zero byte of a file, skipping holes and unwritten extents.
fn data(file: &File, end: u64) -> io::Result<Option<u64>> {
    let mut from = 0;
    while let Some((begin, hole)) = find_data(file, from, end)? {
        if let Some(at) = find(file, begin, hole)? {
            return Ok(Some(at));
        }
        from = hole;
    }
    Ok(None)
}

/// Finds the first non-zero byte between two offsets.
fn find(file: &File, mut from: u64, end: u64) -> io::Result<Option<u64>> {
    let mut buffer = vec![0; usize::try_from(CHUNK).unwrap_or(4096)];
    // Comparing is many times as fast as looking at each byte.
    let zeros = buffer.clone();
    while from < end {
        let length = usize::try_from((end - from).min(CHUNK)).unwrap_or(buffer.len());
        let chunk = &mut buffer[..length];
        file.read_exact_at(chunk, from)?;
        if *chunk != zeros[..length] {
            let at = chunk.iter().take_while(|byte| **byte == 0).count();
            return Ok(Some(from + at as u64));
        }
        from += length as u64;
    }
    Ok(None)
}

/// Identifies the content by the signatures of well-known formats.
fn kind(file: &File) -> io::Result<Content> {
    let mut begin = [0; 2048];
    let read = file.read_at(&mut begin, 0)?;
    let has = |at: usize, mark: &[u8]| begin[..read].get(at..at + mark.len()) == Some(mark);
    Ok(if has(1080, &[0x53, 0xEF]) {
        Content::FileSystem("ext4".into())
    } else if has(0, b"XFSB") {
        Content::FileSystem("xfs".into())
    } else if has(0, b"LUKS\xba\xbe") {
        Content::Data("LUKS itself, in place of the device that it opens in /dev/mapper".into())
    } else if has(512, b"LABELONE") {
        Content::Data("a physical volume of LVM".into())
    } else if has(510, &[0x55, 0xAA]) {
        Content::Data("a partition table".into())
    } else {
        Content::Data("data of an unknown kind".into())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u64 = 64 << 20;

    fn look_at(write: &[(u64, &[u8])]) -> BackingDevice {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(SIZE).unwrap();
        for (at, bytes) in write {
            file.as_file().write_all_at(bytes, *at).unwrap();
        }
        BackingDevice::look(file.path()).unwrap().unwrap()
    }

    #[test]
    fn a_file_of_zeros_is_empty_whether_they_were_written_or_not_and_one_byte_is_data() {
        assert_eq!(BackingDevice::look(Path::new("/nowhere")).unwrap(), None);
        assert_eq!(look_at(&[]).content, Content::Zero);
        assert_eq!(look_at(&[(5 << 20, &[0; 9000])]).content, Content::Zero);
        for at in [0, 5 << 20, SIZE / 2 + 1] {
            let found = look_at(&[(at, &[7])]).content;
            assert!(matches!(found, Content::Data(_)), "{at}: {found:?}");
        }
    }

    #[test]
    fn existing_content_is_identified_by_its_signature() {
        let of = |at, mark: &[u8]| look_at(&[(at, mark)]).content;
        assert_eq!(of(1080, &[0x53, 0xEF]), Content::FileSystem("ext4".into()));
        assert_eq!(of(0, b"XFSB"), Content::FileSystem("xfs".into()));
        assert_eq!(
            of(512, b"LABELONE"),
            Content::Data("a physical volume of LVM".into())
        );
    }

    #[test]
    fn drbds_metadata_is_nobodys_data_also_where_it_was_begun_only() {
        let mut block = vec![0; 4096];
        block[8..16].copy_from_slice(&4_u64.to_be_bytes());
        block[60..64].copy_from_slice(&0x8374_026b_u32.to_be_bytes());
        // 72 sectors and 8 for the bitmap of up to 128 MiB.
        block[64..68].copy_from_slice(&80_u32.to_be_bytes());
        let whole = look_at(&[(SIZE - 40_960, &[0xFF; 100]), (SIZE - 4096, &block)]);
        assert!(whole.drbd.unwrap().just_created);
        assert_eq!(whole.content, Content::Zero);
        let begun = look_at(&[(SIZE - 40_960, &[0xFF; 100])]);
        assert_eq!((begun.drbd, begun.content), (None, Content::Zero));
        let before = look_at(&[(SIZE - 60_000, &[0xFF; 100]), (SIZE - 4096, &block)]);
        assert!(matches!(before.content, Content::Data(_)), "{before:?}");
    }
}
