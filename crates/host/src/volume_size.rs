//! The sizes of a volume's layers on this node, and whether one of them has yet to grow.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};
use two_node_ha_config::{Backing, Config, Host, PATH, Volume, decode, format_size, parse};
use two_node_ha_copies::extended::distrust_bitmap;
use two_node_ha_disk::growing::SMALLEST_STEP;
use two_node_ha_disk::{atomic, space};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};

/// The configured size is larger than the backing file.
pub const UNAPPLIED: Kind = Kind::warning("size-unapplied", "The volume is to grow");
/// One layer has grown, and the one above it has not.
pub const UNFINISHED: Kind = Kind::warning("growth-unfinished", "The volume is to grow");

/// Either of these, about the storage.
pub const STORAGE_GROWING: Kind = Kind::warning("storage-growing", "The volume is to grow");

/// In bytes, from the bottom up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sizes {
    /// The backing device, or the loop device.
    pub disk: u64,
    /// The size of that device when DRBD's metadata was last known to be at its end.
    pub recorded: Option<u64>,
    pub drbd: u64,
    /// Only where it is mounted.
    pub file_system: Option<u64>,
}

impl Sizes {
    /// `None` while DRBD is down, or its disk is not there. The volume itself is read only if it `is_mounted`.
    pub fn read(paths: &Paths, volume: &Volume, is_mounted: bool) -> Option<Self> {
        Some(Self {
            disk: device_size(paths, volume.backing.device())?,
            recorded: recorded_size(paths, volume),
            drbd: device_size(paths, &volume.device)?,
            file_system: is_mounted
                .then(|| file_system_size(paths, volume))
                .flatten(),
        })
    }

    /// The size to which the backing file has to be extended, if any. It ends with a whole block.
    pub fn wanted(&self, volume: &Volume) -> Option<u64> {
        let size = volume.backing.size()?;
        Some(size - size % 4096).filter(|size| *size > self.disk)
    }

    /// The lowest layer that has yet to grow.
    pub fn condition(&self, volume: &Volume) -> Option<Condition> {
        let (path, disk) = (volume.backing.path().display(), format_size(self.disk));
        let kind = volume.kind();
        if let Some(wanted) = self.wanted(volume) {
            let what = format!(
                "{}.size is not applied: it is {}, and {disk} of {path} are in use",
                kind.table(),
                format_size(wanted)
            );
            return Some(UNAPPLIED.raise(what).with_remedy(format!(
                "`two-node-ha apply`, with the same {PATH} on both nodes"
            )));
        }
        let what = if self.recorded.is_some_and(|size| size < self.disk) {
            format!("{path} has {disk} now")
        } else {
            let used = self
                .file_system
                .filter(|size| self.drbd.saturating_sub(*size) >= SMALLEST_STEP)?;
            format!(
                "its file system has {} of {} MiB",
                used >> 20,
                self.drbd >> 20
            )
        };
        let condition = UNFINISHED.raise(format!("{kind} has not finished growing: {what}"));
        Some(condition.with_remedy("`two-node-ha apply`"))
    }
}

fn recorded_size(paths: &Paths, volume: &Volume) -> Option<u64> {
    let record = fs::read_to_string(paths.drbd_disk_record(volume)).ok()?;
    record.split_whitespace().next()?.parse().ok()
}

/// Before Pacemaker starts DRBD: has a disk that is larger than DRBD knows it resynced whole.
pub fn prepare_attach(paths: &Paths, volume: &Volume, peer: u32) {
    let device = volume.backing.device();
    let Some(old) =
        recorded_size(paths, volume).filter(|old| Some(*old) < device_size(paths, device))
    else {
        return;
    };
    let name = device.display();
    match distrust_bitmap(&paths.at(device), old, peer) {
        Ok(false) => {}
        Ok(true) => tracing::warn!(
            "{name} has grown beneath DRBD, so the next resync copies the whole volume"
        ),
        Err(error) => tracing::error!(
            "{name} has grown beneath DRBD, whose metadata cannot be marked: {error}. Run `{}`",
            volume.kind().command("verify")
        ),
    }
}

/// Takes the size from the configuration as it is now: an agent runs with the one of its start.
pub fn check(paths: &Paths, volume: &Volume, is_mounted: bool) -> Option<Condition> {
    let sizes = Sizes::read(paths, volume, is_mounted)?;
    let mut volume = volume.clone();
    let now = configured_in(&paths.config(), &volume);
    if let (Backing::File { size, .. }, Some(now)) = (&mut volume.backing, now) {
        *size = now;
    }
    sizes.condition(&volume)
}

/// The size that a configuration file gives to this volume's backing file.
pub fn configured_in(file: &Path, volume: &Volume) -> Option<u64> {
    let bytes = fs::read(file).ok()?;
    let config: Config = parse(decode(&bytes, PATH).ok()?, PATH, Host::Any).ok()?;
    let same = config
        .volumes()
        .find(|one| one.backing.path() == volume.backing.path())?;
    same.backing.size()
}

/// Records that DRBD's metadata, with this identifier of the device, ends at `size`. If the disk is larger at DRBD's
/// next start, `drbdadm check-resize` finds the metadata by that. drbdsetup would write the record in place, and only
/// for a disk that is attached.
pub fn record_metadata(
    paths: &Paths,
    volume: &Volume,
    size: u64,
    identifier: &str,
) -> Result<(), String> {
    let path = paths.drbd_disk_record(volume);
    let text = format!(
        "{size}\t{}\nuuid:\t{identifier}\n",
        volume.backing.device().display()
    );
    let write = || -> io::Result<()> {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        atomic::replace(&path, text.as_bytes())
    };
    write().map_err(|error| format!("writing {}: {error}", path.display()))
}

/// By sysfs: a sick disk does not keep that from answering, and DRBD's secondary cannot be opened.
pub fn device_size(paths: &Paths, device: &Path) -> Option<u64> {
    let device = paths.at(device).canonicalize().ok()?;
    let directory = paths
        .at(Path::new("/sys/class/block"))
        .join(device.file_name()?);
    let sectors: u64 = fs::read_to_string(directory.join("size"))
        .ok()?
        .trim()
        .parse()
        .ok()?;
    sectors.checked_mul(512).filter(|size| *size > 0)
}

fn file_system_size(paths: &Paths, volume: &Volume) -> Option<u64> {
    let mut start = [0; 2048];
    let device = File::open(paths.at(&volume.device)).ok()?;
    device.read_exact_at(&mut start, 0).ok()?;
    let word = |at: usize| [start[at], start[at + 1], start[at + 2], start[at + 3]];
    if start.starts_with(b"XFSB") {
        // The size in this superblock lags behind a growth. statfs(2) has all but `sb_logblocks` of `sb_blocksize`.
        let field = |at| u64::from(u32::from_be_bytes(word(at)));
        let (_, total) = space::free_and_total(&paths.at(&volume.mount_point)).ok()?;
        return total.checked_add(field(96) * field(4));
    }
    // `s_blocks_count_lo`, `s_blocks_count_hi` and `s_log_block_size`, after `s_magic`.
    let field = |at: usize| u32::from_le_bytes(word(1024 + at));
    let blocks = u64::from(field(4)) | u64::from(field(0x150)) << 32;
    let size = blocks.checked_mul(1024_u64.checked_shl(field(0x18))?)?;
    (field(0x38) & 0xFFFF == 0xEF53).then_some(size)
}

#[cfg(test)]
mod tests;
