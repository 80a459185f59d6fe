//! Deletes the database backups made before takeovers when the volume fills up.
//!
//! A new backup takes no space, because it consists of hard links to the database's files. But as raft deletes old
//! segments, the backup keeps them allocated, until it is as large as the database. Three such backups fill a volume
//! that was sized for one database, and the datastore stops.

use std::io;

use two_node_ha_config::Config;
use two_node_ha_disk::{self as disk, space, tree};
use two_node_ha_node::Paths;

use super::takeover_copy;

/// At least 1/`PART` of the volume should stay free, because raft writes a new snapshot while two older ones still
/// exist.
const PART: u64 = 4;

/// Deletes the oldest backups while less than a quarter of the volume is free. Keeps the newest, and any that an
/// interrupted takeover needs. Call this only while the datastore is healthy, because a backup may be needed to repair
/// it. A failure is only logged.
pub fn give_way(paths: &Paths, config: &Config) {
    let volume = paths.mount_point(config);
    if let Err(error) = while_little(paths, config, || space::free_and_total(&volume)) {
        tracing::warn!(
            "the volume fills up, and a copy from before a takeover cannot be removed from {}: {error}; see \
             two-node-ha-runbook(7), \"A file system is full\"",
            volume.display()
        );
    }
}

/// `room` returns the free and the total space. Returns how many copies were removed.
fn while_little(
    paths: &Paths,
    config: &Config,
    mut room: impl FnMut() -> io::Result<(u64, u64)>,
) -> io::Result<usize> {
    let (mut free, whole) = room()?;
    let mut gone = 0;
    if free >= whole / PART {
        return Ok(gone);
    }
    let mut older = takeover_copy::all(paths, config)?;
    older.pop();
    for (epoch, copy) in older {
        if takeover_copy::is_needed(&copy)? {
            continue;
        }
        tracing::info!(
            directory = %copy.display(),
            "{} of the volume's {} MiB are free: the copy from before epoch {epoch} is deleted to make room for the \
             databases",
            free >> 20,
            whole >> 20
        );
        // Rename first, so that a crash cannot leave a half-deleted backup that looks complete.
        let going = tree::staging_name(&copy);
        disk::rename(&copy, &going)?;
        tree::remove_if_there(&going)?;
        gone += 1;
        free = room()?.0;
        if free >= whole / PART {
            break;
        }
    }
    Ok(gone)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use two_node_ha_planner::world;

    #[test]
    fn old_unneeded_copies_go_until_a_quarter_is_free_but_the_newest_stays() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let config = world::config();
        let private = paths.private_on_volume(&config);
        for epoch in 2..=5 {
            let copy = private.join(format!("before-epoch-{epoch}/k8s-dqlite"));
            fs::create_dir_all(&copy).unwrap();
            fs::write(copy.join("segment"), "x").unwrap();
        }
        fs::write(private.join("before-epoch-3/k8sd.under-way"), "").unwrap();
        fs::create_dir(private.join("bundle-5")).unwrap();
        // Each removed copy frees some space.
        let left = |free: &[u64]| {
            let mut free = free.iter();
            let room = || Ok((*free.next().unwrap(), 100));
            let gone = while_little(&paths, &config, room).unwrap();
            let all = takeover_copy::all(&paths, &config).unwrap();
            let left: Vec<u64> = all.into_iter().map(|(epoch, _)| epoch).collect();
            (gone, left)
        };
        assert_eq!(left(&[25]), (0, vec![2, 3, 4, 5]));
        assert_eq!(left(&[10, 18, 25]), (2, vec![3, 5]));
        assert_eq!(left(&[1]), (0, vec![3, 5]));
        assert!(private.join("bundle-5").is_dir());
    }
}
