//! The file with what has become of the backing device. It lasts until the next boot.

use two_node_ha_config::{Backing, Volume};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::keepers::disk::Record;

/// The node's copy of the datastore's volume is out of service.
pub const DISK_FAILED: Kind = Kind::degraded("disk-failed", "A disk has vanished or failed");
/// The same for the storage.
pub const STORAGE_DISK_FAILED: Kind =
    Kind::degraded("storage-disk-failed", "A disk has vanished or failed");
/// The failed disk has writes that the peer's copy lacks, and nobody has given them up.
pub const NEWEST_COPY_LOST: Kind = Kind::blocked(
    "newest-copy-lost",
    "The disk with the newest data has failed",
);
/// The same for the storage.
pub const STORAGE_NEWEST_COPY_LOST: Kind = Kind::blocked(
    "storage-newest-copy-lost",
    "The disk with the newest data has failed",
);

/// One that cannot be read is none, and without one nothing is attached.
pub fn read(paths: &Paths, volume: &Volume) -> Option<Record> {
    serde_json::from_slice(&std::fs::read(paths.backing_disk(volume)).ok()?).ok()
}

pub fn write(record: &Record, paths: &Paths, volume: &Volume) -> std::io::Result<()> {
    two_node_ha_disk::atomic::replace(&paths.backing_disk(volume), &serde_json::to_vec(record)?)
}

/// What is wrong with the backing device.
pub fn check(paths: &Paths, volume: &Volume) -> Option<Condition> {
    match volume.backing {
        Backing::Device(_) => read(paths, volume)?.condition(volume),
        Backing::File { .. } => None,
    }
}
