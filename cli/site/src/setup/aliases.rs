//! Keys that differ in the configuration, and are one thing on this machine.

use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use two_node_ha_config::{Config, Volume};
use two_node_ha_node::Paths;

/// Says so if the storage has the disk, the file or the mount point of the volume under another name.
pub fn find(config: &Config, paths: &Paths) -> Option<String> {
    let (one, other) = (&config.volume, &config.storage.as_ref()?.volume);
    let key = |volume: &Volume| {
        if volume.backing.size().is_some() {
            "backing_file"
        } else {
            "backing_device"
        }
    };
    let is_same = |a, b| identify(&paths.at(a)).is_some_and(|a| Some(a) == identify(&paths.at(b)));
    if is_same(one.backing.path(), other.backing.path()) {
        return Some(format!(
            "`storage.{}` and `volume.{}` lead to the same disk",
            key(other),
            key(one)
        ));
    }
    // Only links are read: a suspended volume may be mounted there.
    let resolve = |volume: &Volume| std::fs::canonicalize(paths.at(&volume.mount_point)).ok();
    (resolve(one)? == resolve(other)?)
        .then(|| "`storage.mount_point` and `volume.mount_point` lead to the same directory".into())
}

/// The device or the inode of the part of the path that exists, and the rest of the path.
fn identify(path: &Path) -> Option<(u64, u64, PathBuf)> {
    let (found, file) = path
        .ancestors()
        .find_map(|part| Some((part, part.metadata().ok()?)))?;
    let rest = path.strip_prefix(found).ok()?.into();
    Some(match file.file_type().is_block_device() {
        true => (file.rdev(), 0, rest),
        false => (file.dev(), file.ino(), rest),
    })
}
