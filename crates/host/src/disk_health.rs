//! Checks whether a file system that this project writes to is full or read-only. The result is appended to the error
//! of a failed step: the messages of systemd and the snap rarely name this cause, which an administrator can fix.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_disk::space::{Fault, check};
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};

use crate::mounts;

/// A file system of this node takes no writes.
pub const DISK_FULL: Kind = Kind::degraded("disk-full", "A file system is full");

/// A file system that is full, out of inodes or read-only.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiskTrouble {
    /// The directory on it to which this project writes.
    pub directory: PathBuf,
    /// Whether the file system is the volume.
    pub volume: bool,
    pub fault: Fault,
}

impl DiskTrouble {
    /// A node whose own disk takes no writes cannot record a takeover. The volume would be as full on the other node.
    pub fn condition(&self) -> Condition {
        let kind = if self.volume {
            Kind::warning("volume-full", "A file system is full")
        } else {
            DISK_FULL
        };
        kind.raise(self.to_string())
    }
}

impl std::fmt::Display for DiskTrouble {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let directory = self.directory.display();
        let whose = if self.volume { "the volume's" } else { "the" };
        match self.fault {
            Fault::Full => write!(
                f,
                "{whose} file system of {directory} is full: make room there (`df -h {directory}`; `du -x` shows \
                 what uses it)"
            ),
            Fault::NoInodes => write!(
                f,
                "{whose} file system of {directory} has no inode left: remove files there (`df -i \
                 {directory}`)"
            ),
            Fault::ReadOnly => write!(
                f,
                "{whose} file system of {directory} is read-only: `journalctl -k` shows why; once that is repaired, \
                 `mount -o remount,rw` it or reboot"
            ),
        }
    }
}

/// Lists each full or read-only file system once. The volume is checked only if it is `mounted` here.
pub fn find_troubles(paths: &Paths, config: &Config, mounted: bool) -> Vec<DiskTrouble> {
    let point = paths.mount_point(config);
    let parent = |path: &Path| path.parent().unwrap_or(Path::new("/")).to_path_buf();
    let mut directories = vec![(paths.state(), false), (paths.run(), false)];
    for database in config.k8s.databases() {
        directories.push((parent(&paths.role_link(config, database)), false));
    }
    directories.push((parent(&point), false));
    if mounted {
        directories.push((point, true));
    }
    let mountinfo = mounts::list(paths).unwrap_or_default();
    let mut seen = BTreeSet::new();
    let mut all = Vec::new();
    for (directory, volume) in directories {
        // A directory that cannot be checked has another problem, which the step has reported.
        let Ok((device, fault)) = check(&directory) else {
            continue;
        };
        let stopped = mounts::has_stopped(&mountinfo, &directory).then_some(Fault::ReadOnly);
        if let Some(fault) = stopped.or(fault).filter(|_| seen.insert(device)) {
            all.push(DiskTrouble {
                directory,
                volume,
                fault,
            });
        }
    }
    all
}

/// Appends a note about each full or read-only file system to the error message `why`.
pub fn add_to(why: String, paths: &Paths, config: &Config, mounted: bool) -> String {
    let all = find_troubles(paths, config, mounted).into_iter();
    all.fold(why, |why, trouble| format!("{why}; {trouble}"))
}
