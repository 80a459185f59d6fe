//! Whether the volume has room for what the datastore does next. It needs only files, so it also works after the datastore
//! has ended for lack of room.

use std::fs::{DirEntry, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_config::{Config, Database, format_size, rounded_size};
use two_node_ha_disk::space::free_and_total;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_protocol::control::Room;

/// What the datastore takes at once for its log: etcd one file, dqlite two segments.
pub fn for_log(datastore: Database) -> u64 {
    if datastore == Database::Etcd {
        64_000_000
    } else {
        16 << 20
    }
}

/// The caller keeps the volume mounted.
pub fn measure(paths: &Paths, config: &Config) -> Option<Room> {
    let (free, total) = free_and_total(&paths.mount_point(config)).ok()?;
    let mut room = Room {
        free,
        total,
        own_disk_free: free_and_total(&paths.state()).ok()?.0,
        ..Room::default()
    };
    each_file(
        &paths.on_volume(config, config.k8s.datastore()),
        &mut |file, meta| {
            room.files += meta.len();
            // The copies from before a takeover share files with k8s-dqlite.
            room.unshared += if meta.nlink() == 1 {
                meta.blocks() * 512
            } else {
                0
            };
            let name = file.file_name();
            if name == "db" || name.as_encoded_bytes().starts_with(b"snapshot-") {
                room.database = room.database.max(meta.len());
            }
        },
    );
    Some(room)
}

/// Passes over files that go meanwhile.
fn each_file(directory: &Path, each: &mut dyn FnMut(&DirEntry, &Metadata)) {
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(meta) if meta.is_dir() => each_file(&entry.path(), each),
            Ok(meta) => each(&entry, &meta),
            Err(_) => {}
        }
    }
}

/// Warns if the next piece of the log and a second copy of the database would not fit.
pub fn check(room: &Room, config: &Config) -> Option<Condition> {
    let datastore = config.k8s.datastore();
    let needed = for_log(datastore) + room.database;
    let what = format!(
        "the volume has little room: {} is free, and {datastore} needs {} for the next piece of its log and {} for {}",
        rounded_size(room.free),
        rounded_size(for_log(datastore)),
        rounded_size(room.database),
        if datastore == Database::Etcd {
            "a defragmentation"
        } else {
            "its next snapshot"
        }
    );
    let kind = Kind::warning("volume-nearly-full", "The volume has little room");
    (room.free < needed).then(|| {
        kind.raise(what)
            .with_remedy(how_to_gain(room, needed, config))
    })
}

/// What to type for so many more bytes, and as many to spare.
pub fn how_to_gain(room: &Room, bytes: u64, config: &Config) -> String {
    // The file system's own size is some percent below the volume's.
    let size = format_size(((room.total + 2 * bytes) / 7 * 8).next_multiple_of(64 << 20));
    let enlarge = match config.volume.backing {
        two_node_ha_config::Backing::File { .. } => format!("set `size = \"{size}\"` in [volume]"),
        _ => format!(
            "enlarge {} to {size}",
            config.volume.backing.path().display()
        ),
    };
    format!(
        "on both nodes {enlarge}, then `two-node-ha apply`; or move what is not the cluster's off {}",
        config.volume.mount_point.display()
    )
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;
    use two_node_ha_planner::world::etcd_config;

    use super::*;

    #[test]
    fn the_warning_comes_while_the_next_log_file_fits_and_a_defragmentation_does_not() {
        let (root, config) = (tempfile::tempdir().unwrap(), etcd_config());
        let paths = Paths::rooted(root.path().into());
        let snap = paths.on_volume(&config, Database::Etcd).join("member/snap");
        for directory in [&snap, &paths.state()] {
            std::fs::create_dir_all(directory).unwrap();
        }
        std::fs::write(snap.join("db"), [1; 5000]).unwrap();
        let with = |free| {
            check(
                &Room {
                    free,
                    total: 600 << 20,
                    ..measure(&paths, &config).unwrap()
                },
                &config,
            )
        };
        assert_eq!(with(64_005_000), None);
        let advice = expect_raised("volume-nearly-full", with(64_004_999).as_slice()).advice();
        assert!(advice.contains("size = \"832MiB\""), "{advice}");
    }
}
