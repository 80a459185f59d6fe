//! The kernel's counters of a volume's disk. Reading them never touches the disk.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use nix::sys::stat::{major, minor};
use two_node_ha_config::{Backing, Volume};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::stall::Counters;

/// Whether the volume has a disk of its own. A node whose system's disk hangs is reset by its watchdog, or fenced.
pub fn has_own_disk(paths: &Paths, volume: &Volume) -> bool {
    let device = |path: &Path| path.metadata().map(|found| found.dev()).ok();
    match &volume.backing {
        Backing::Device(_) => true,
        // The file's disk may not be mounted yet.
        Backing::File { .. } => device(&paths.at(volume.backing.path())) != device(paths.root()),
    }
}

fn find_directory(paths: &Paths, volume: &Volume) -> Option<PathBuf> {
    let device = paths.at(volume.backing.device()).metadata().ok()?.rdev();
    Some(format!("/sys/dev/block/{}:{}", major(device), minor(device)).into())
}

/// The file that switches the counters on, if it has them off. A partition has that of its disk.
pub fn find_switch_that_is_off(paths: &Paths, volume: &Volume) -> Option<PathBuf> {
    let directory = find_directory(paths, volume)?;
    let is_partition = paths.at(&directory).join("partition").exists();
    let switch = match is_partition {
        true => "../queue/iostats",
        false => "queue/iostats",
    };
    let value = fs::read_to_string(paths.at(&directory).join(switch)).ok()?;
    (value.trim() == "0").then(|| directory.join(switch))
}

/// `None` if the disk is not there. The fields are those of the kernel's Documentation/block/stat.rst.
pub fn read(paths: &Paths, volume: &Volume) -> Option<Counters> {
    let directory = paths.at(&find_directory(paths, volume)?);
    let read = |name: &str| {
        let text = fs::read_to_string(directory.join(name)).ok()?;
        text.split_whitespace()
            .map(|number| number.parse().ok())
            .collect::<Option<Vec<u64>>>()
    };
    let stat = read("stat")?;
    let [
        reads,
        _,
        sectors_read,
        reading,
        writes,
        _,
        sectors_written,
        writing,
        ..,
    ] = stat[..]
    else {
        return None;
    };
    // A discard is in flight as a write, and is completed in a field of its own.
    let others = writes.saturating_add(stat.get(11).copied().unwrap_or(0));
    Some(Counters {
        completed: [reads, others],
        in_flight: read("inflight")?.try_into().ok()?,
        sectors: sectors_read.saturating_add(sectors_written),
        milliseconds: reading.saturating_add(writing),
        is_counting: others > 0 && find_switch_that_is_off(paths, volume).is_none(),
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn counters_count_only_if_they_are_on_and_have_seen_a_write_or_a_discard() {
        let (root, mut volume) = (tempfile::tempdir().unwrap(), world::config().volume);
        let paths = Paths::rooted(root.path().into());
        let write = |file: &str, text: &str| {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        };
        write(&volume.backing.path().to_string_lossy()[1..], "");
        assert!(!has_own_disk(&paths, &volume));
        volume.backing = Backing::Device("/disk".into());
        assert!(has_own_disk(&paths, &volume));
        write("disk", "");
        write("sys/dev/block/0:0/inflight", "       0        2\n");
        write("sys/dev/block/0:0/stat", "0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n");
        assert!(!read(&paths, &volume).unwrap().is_counting);
        write(
            "sys/dev/block/0:0/stat",
            "9 0 72 4 31 0 248 90 2 80 94 5 0 800 3\n",
        );
        let expected = Counters {
            completed: [9, 36],
            in_flight: [0, 2],
            sectors: 320,
            milliseconds: 94,
            is_counting: true,
        };
        assert_eq!(read(&paths, &volume), Some(expected));
        write("sys/dev/block/0:0/queue/iostats", "0\n");
        assert!(!read(&paths, &volume).unwrap().is_counting);
        write("sys/dev/block/0:0/partition", "1\n");
        for (value, is_counting) in [("1\n", true), ("0\n", false)] {
            write("sys/dev/block/queue/iostats", value);
            assert_eq!(read(&paths, &volume).unwrap().is_counting, is_counting);
        }
    }
}
