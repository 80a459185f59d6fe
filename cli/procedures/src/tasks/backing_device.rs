//! The backing file or device of the volume, and whether it holds data that would be lost.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt as _, FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use rustix::fs::{SeekFrom, major, minor, seek};
use serde::{Deserialize, Serialize};
use two_node_ha_config::{Backing, Volume};
use two_node_ha_copies::Generation;
use two_node_ha_disk::{effects, find_data, growing};
use two_node_ha_drbd as drbd;
use two_node_ha_node::Paths;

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

/// A node's disk that is to take a copy of a volume.
#[derive(Debug, Clone, Copy)]
pub struct Candidate<'a> {
    pub node: &'a str,
    pub found: Option<&'a BackingDevice>,
    /// Bytes that are free for a new file.
    pub free: u64,
    pub sector: Option<u64>,
}

/// What a volume asks of a disk, in bytes. 0 asks nothing.
#[derive(Debug, Clone, Copy, Default)]
pub struct Demands {
    /// Of the DRBD device.
    pub size: u64,
    /// DRBD passes each write on as it is, and a disk with larger sectors fails it.
    pub smallest_write: u64,
}

impl Demands {
    /// Of a volume of that size, by this node's copy.
    pub fn read(copy: &Path, size: u64) -> Self {
        let mut begin = [0; 2048];
        let _ = File::open(copy).and_then(|file| file.read_exact_at(&mut begin, 0));
        let smallest_write = match (&begin[..4], &begin[1080..1082]) {
            (_, [0x53, 0xEF]) => 1024 << begin[1048].min(6),
            (b"XFSB", _) => u16::from_be_bytes([begin[102], begin[103]]).into(),
            _ => 0,
        };
        Self {
            size,
            smallest_write,
        }
    }
}

/// The size of the sectors that DRBD would get. A loop device with direct I/O has those of the disk below its file.
pub fn find_sector_size(paths: &Paths, backing: &Backing) -> Option<u64> {
    let path = paths.at(backing.path());
    let number = match backing {
        Backing::Device(_) => path.metadata().ok()?.rdev(),
        Backing::File {
            direct_io: true, ..
        } => path.parent()?.metadata().ok()?.dev(),
        Backing::File { .. } => return Some(512),
    };
    let device = paths.at(format!("/sys/dev/block/{}:{}", major(number), minor(number)).as_ref());
    // A partition has the queue of its disk.
    let read = |queue| std::fs::read_to_string(device.join(queue).join("logical_block_size")).ok();
    read("queue")
        .or_else(|| read("../queue"))?
        .trim()
        .parse()
        .ok()
}

/// Why the disk cannot take that copy. `is_ours` says whether DRBD's metadata on it is known to be this pair's.
pub fn find_obstacle(
    volume: &Volume,
    disk: Candidate<'_>,
    demands: Demands,
    is_ours: bool,
    overwrite: bool,
) -> Option<String> {
    let (
        Candidate {
            node: name,
            found,
            free,
            sector,
        },
        Demands {
            size: bytes,
            smallest_write,
        },
    ) = (disk, demands);
    let path = volume.backing.path().display();
    if let Some(sector) = sector.filter(|sector| (1..*sector).contains(&smallest_write)) {
        return Some(format!(
            "{path} would have sectors of {sector} bytes, and the file system of {} writes {smallest_write} at a time. Use a disk \
             with smaller sectors; for LUKS: cryptsetup luksFormat --sector-size 512",
            volume.kind()
        ));
    }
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

/// Whether DRBD has the backing device attached.
pub(super) fn has_disk(resource: &drbd::Resource) -> bool {
    let mut volumes = resource.volumes.iter();
    volumes.any(|volume| volume.disk != drbd::DiskState::Diskless)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_whose_sectors_are_larger_than_the_file_systems_writes_is_refused() {
        let (root, volume) = (
            tempfile::tempdir().unwrap(),
            two_node_ha_planner::world::config().volume,
        );
        let (paths, copy) = (Paths::rooted(root.path().into()), root.path().join("copy"));
        std::fs::create_dir(root.path().join("opt")).unwrap();
        let number = root.path().metadata().unwrap().dev();
        let queue = root.path().join(format!(
            "sys/dev/block/{}:{}/queue",
            major(number),
            minor(number)
        ));
        std::fs::create_dir_all(&queue).unwrap();
        std::fs::write(queue.join("logical_block_size"), "4096\n").unwrap();
        let disk = Candidate {
            node: "hatwo",
            found: None,
            free: u64::MAX,
            sector: find_sector_size(&paths, &volume.backing),
        };
        let [xfs, ext4]: [&[u8]; 2] = [b"XFSB", &[0x53, 0xEF]];
        for (marks, fits) in [
            ([(0, xfs), (102, &[2])], false),
            ([(0, xfs), (102, &[16])], true),
            ([(1080, ext4), (1048, &[0])], false),
            ([(1080, ext4), (1048, &[2])], true),
        ] {
            let mut begin = [0; 2048];
            marks
                .iter()
                .for_each(|(at, bytes)| begin[*at..][..bytes.len()].copy_from_slice(bytes));
            std::fs::write(&copy, begin).unwrap();
            let why = find_obstacle(&volume, disk, Demands::read(&copy, 0), false, false);
            assert_eq!(
                why.is_some_and(|why| why.contains("--sector-size 512")),
                !fits,
                "{marks:?}"
            );
        }
    }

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
