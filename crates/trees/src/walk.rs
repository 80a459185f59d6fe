//! Reads the entries of a tree, without the content of its files. It follows no symbolic link.

use std::collections::{HashMap, HashSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, CWD, FileType, Statx, StatxAttributes, StatxFlags, makedev, statx};
use rustix::io::Errno;
use two_node_ha_disk::io_error;
use twox_hash::XxHash3_128;

use crate::content::{has_vanished, measure_holes};
use crate::entry::{ACL, Attribute, Entry, as_path};
use crate::error::Error;

/// The kernel's limit for a value, and for the list of names.
const ATTRIBUTE: usize = 64 << 10;
/// XFS shows root each ACL once more under such a name.
const ACL_AGAIN: &[u8] = b"trusted.SGI_ACL_";
const KEPT: [&[u8]; 4] = [b"user.", b"trusted.", b"security.", ACL];

/// Each directory comes before its entries, and those by their names. What vanishes meanwhile is passed over.
#[derive(Debug)]
pub struct Walk {
    top: PathBuf,
    /// The next is last.
    open: Vec<Vec<u8>>,
    /// By device and inode.
    first_names: HashMap<(u64, u64), Vec<u8>>,
    /// When it began, and the devices that it has flushed since.
    flushed: Option<(Duration, HashSet<u64>)>,
    buffer: Vec<u8>,
}

impl Walk {
    pub fn new(top: &Path) -> Self {
        Self {
            top: top.into(),
            open: vec![Vec::new()],
            first_names: HashMap::new(),
            flushed: None,
            buffer: vec![0; ATTRIBUTE],
        }
    }

    /// Flushes the files first, and can then call entries [settled](Entry::is_settled): a write through mmap changes a
    /// file's times only if its page was clean.
    pub fn flushing(top: &Path) -> Self {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        Self {
            flushed: Some((now, HashSet::new())),
            ..Self::new(top)
        }
    }

    fn read(&mut self, mut entry: Entry, at: &Path) -> io::Result<Option<Entry>> {
        let found = look(at)?;
        let device = makedev(found.stx_dev_major, found.stx_dev_minor);
        (entry.mode, entry.user, entry.group) =
            (found.stx_mode.into(), found.stx_uid, found.stx_gid);
        (entry.seconds, entry.nanoseconds) = (found.stx_mtime.tv_sec, found.stx_mtime.tv_nsec);
        entry.stamp = make_stamp(&entry.path, &found);
        if found
            .stx_attributes
            .intersects(StatxAttributes::IMMUTABLE | StatxAttributes::APPEND)
        {
            entry.unkept = "chattr's flag i or a".into();
        }
        if let Some((began, devices)) = &mut self.flushed {
            if entry.is_directory() && devices.insert(device) {
                rustix::fs::syncfs(File::open(at)?)?;
            }
            entry.is_settled = is_before(&found, *began);
        }
        (entry.attributes, entry.unkept) = match list_attributes(at, &mut self.buffer)? {
            (kept, Some(other)) => (kept, other),
            (kept, None) => (kept, entry.unkept),
        };
        match entry.kind() {
            FileType::Socket => return Ok(None),
            FileType::Directory => self.list(&entry, at)?,
            FileType::Symlink => entry.target = fs::read_link(at)?.into_os_string().into_vec(),
            FileType::RegularFile => {
                entry.length = found.stx_size;
                let spared = entry
                    .length
                    .saturating_sub(found.stx_blocks.saturating_mul(512));
                if spared > 0 {
                    entry.holes = measure_holes(&self.top, &entry)?.min(spared);
                }
            }
            _ => entry.device = makedev(found.stx_rdev_major, found.stx_rdev_minor),
        }
        if found.stx_nlink > 1 && !entry.is_directory() {
            let first = self.first_names.entry((device, found.stx_ino));
            let first = first.or_insert_with(|| entry.path.clone());
            if *first != entry.path {
                entry.first_name.clone_from(first);
            }
        }
        Ok(Some(entry))
    }

    fn list(&mut self, directory: &Entry, at: &Path) -> io::Result<()> {
        let mut paths = Vec::new();
        for found in fs::read_dir(at)? {
            let path = directory.as_path().join(found?.file_name());
            paths.push(path.into_os_string().into_vec());
        }
        paths.sort_unstable_by(|one, other| other.cmp(one));
        paths.dedup();
        self.open.append(&mut paths);
        Ok(())
    }
}

impl Iterator for Walk {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let entry = Entry {
                path: self.open.pop()?,
                ..Entry::default()
            };
            let (at, is_top) = (entry.locate(&self.top), entry.path.is_empty());
            match self.read(entry, &at) {
                Ok(Some(entry)) => return Some(Ok(entry)),
                Ok(None) => {}
                Err(error) if has_vanished(&error) && !is_top => {}
                Err(error) => return Some(Err(io_error("read", &at)(error).into())),
            }
        }
    }
}

fn look(at: &Path) -> io::Result<Statx> {
    Ok(statx(
        CWD,
        at,
        AtFlags::SYMLINK_NOFOLLOW,
        StatxFlags::BASIC_STATS,
    )?)
}

/// Without the device, whose number changes when an image is mounted again.
fn make_stamp(path: &[u8], found: &Statx) -> Vec<u8> {
    let changed = found.stx_ctime;
    let parts = [
        &found.stx_ino.to_le_bytes()[..],
        &found.stx_size.to_le_bytes(),
        &changed.tv_sec.to_le_bytes(),
        &changed.tv_nsec.to_le_bytes(),
        path,
    ];
    XxHash3_128::oneshot(&parts.concat()).to_le_bytes().into()
}

/// The times of files advance by ticks, and on some file systems by seconds.
fn is_before(found: &Statx, moment: Duration) -> bool {
    let changed = found.stx_ctime;
    let tick = Duration::from_millis(if changed.tv_nsec == 0 { 2000 } else { 50 });
    let seconds = Duration::from_secs(changed.tv_sec.try_into().unwrap_or(0));
    seconds + Duration::from_nanos(changed.tv_nsec.into()) + tick < moment
}

/// Whether the file of this entry still has its stamp.
pub fn is_unchanged(top: &Path, entry: &Entry) -> bool {
    look(&entry.locate(top)).is_ok_and(|found| make_stamp(&entry.path, &found) == entry.stamp)
}

/// Also returns the name of one that only its own kind of file system has.
pub(crate) fn list_attributes(
    at: &Path,
    buffer: &mut [u8],
) -> io::Result<(Vec<Attribute>, Option<Vec<u8>>)> {
    // The kernel allocates as much as it is offered.
    let length = match rustix::fs::llistxattr(at, &mut buffer[..256]) {
        Err(Errno::OPNOTSUPP) => 0,
        Err(Errno::RANGE) => rustix::fs::llistxattr(at, &mut *buffer)?,
        length => length?,
    };
    let names = buffer[..length].to_vec();
    let (mut kept, mut other) = (Vec::new(), None);
    for name in names.split(|byte| *byte == 0) {
        if name.is_empty() || name.starts_with(ACL_AGAIN) {
            continue;
        } else if !KEPT.iter().any(|start| name.starts_with(start)) {
            other = Some([b"the attribute ", name].concat());
            continue;
        }
        match rustix::fs::lgetxattr(at, as_path(name), &mut *buffer) {
            Err(Errno::NODATA) => {}
            length => kept.push(Attribute {
                name: name.into(),
                value: buffer[..length?].into(),
            }),
        }
    }
    kept.sort_unstable();
    Ok((kept, other))
}
