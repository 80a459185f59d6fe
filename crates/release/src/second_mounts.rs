//! Finds and unmounts second mounts of the volume on the host: the volume at another place, or a directory of it by a
//! bind mount. DRBD cannot be demoted while one is left. Pacemaker's agent for file systems reliably unmounts only the
//! mount that it has made, and what lies beneath it.
//!
//! Second mounts are unmounted like those of a pod ([`private_mounts`](super::private_mounts)): once no process has
//! anything open on the volume, and not lazily.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_host::mounts;
use two_node_ha_host::mounts::DRBD_MAJOR;
use two_node_ha_host::shell::quoted;
use two_node_ha_node::Paths;

use super::unmount::{Device, Failed, Mount, deepest_first, goes_with, unmount_all, within};

/// The entry of the runbook.
pub const SEE: &str = "see two-node-ha-runbook(7), \"The volume is mounted a second time\"";

/// The volume's mounts on the host other than Pacemaker's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecondMount {
    /// The mount points, for messages.
    places: Vec<String>,
    /// The mount points and those of mounts on them, in the order of their unmounts.
    points: Vec<PathBuf>,
}

impl fmt::Display for SecondMount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let places = self.places.join(", ");
        write!(f, "the volume is mounted a second time, at {places}")
    }
}

impl SecondMount {
    /// Finds the second mounts of the configured volume on this node.
    pub fn here(config: &Config, paths: &Paths) -> Option<Self> {
        let list = mounts::list(paths).ok()?;
        let volume = [(DRBD_MAJOR, config.volume.minor)].into();
        Self::find(&list, &volume, |point| {
            Path::new(point) == config.volume.mount_point
        })
    }

    /// Finds the additional mounts in the host's `mountinfo`. `own` recognises Pacemaker's mount point. If none
    /// matches, the first mount of the file system's root is assumed to be Pacemaker's.
    pub fn find(
        list: &str,
        volumes: &BTreeSet<Device>,
        own: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        let all: Vec<Mount> = list.lines().filter_map(Mount::parse).collect();
        let of_volume = || all.iter().filter(|m| volumes.contains(&m.mounted.device));
        let whole = || of_volume().filter(|mount| mount.root == "/");
        let pacemakers = whole().find(|mount| own(&mount.mounted.point));
        let pacemakers = pacemakers.or_else(|| whole().next());
        let stays = |mount: &&Mount| {
            pacemakers.is_none_or(|unmounted| {
                !Path::new(&mount.mounted.point).starts_with(&unmounted.mounted.point)
                    && !goes_with((mount, &all), (unmounted, &all))
            })
        };
        let second: Vec<&Mount> = of_volume().filter(stays).collect();
        let on_them = |mount: &&Mount| {
            second.iter().any(|place| mount.is_on(place, &all))
                && pacemakers.is_none_or(|own| {
                    !Path::new(&mount.mounted.point).starts_with(&own.mounted.point)
                })
        };
        let points = deepest_first(all.iter().filter(on_them));
        let places = second.iter().map(|mount| mount.mounted.point.clone());
        (!second.is_empty()).then_some(Self {
            places: places.collect(),
            points,
        })
    }

    /// Unmounts the second mounts. Waits no longer than `patience`.
    pub fn unmount(&self, patience: Duration) -> Result<usize, Failed> {
        let points = self.points.clone();
        within(patience, move || unmount_all(&points))
    }

    /// Describes what happens to the second mounts when the role leaves this node.
    pub fn outlook(&self) -> String {
        format!(
            "{self}: before the role leaves this node it is unmounted there, and processes that use it are killed"
        )
    }

    /// The command that unmounts the second mounts.
    pub fn remedy(&self) -> String {
        let points: Vec<_> = self
            .points
            .iter()
            .map(|point| quoted(&point.to_string_lossy()))
            .collect();
        format!("umount {}; {SEE}", points.join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOST: &str = "21 1 98:0 / / rw shared:1 - ext4 /dev/vda rw\n\
                        40 21 147:0 / /mnt/drbd0 rw shared:9 - ext4 /dev/drbd0 rw\n";

    fn found(more: &str) -> Option<(String, Vec<PathBuf>)> {
        let own = |point: &str| point == "/mnt/drbd0";
        let found = SecondMount::find(&format!("{HOST}{more}"), &[(147, 0)].into(), own);
        found.map(|second| (second.places.join(" "), second.points))
    }

    #[test]
    fn a_mount_whose_name_is_not_utf_8_hides_no_other_and_is_unmounted_by_its_bytes() {
        use std::os::unix::ffi::OsStrExt as _;
        let root = tempfile::tempdir().unwrap();
        let more = b"50 21 147:0 / /srv/caf\xe9\\040\\134351 rw - ext4 /dev/drbd0 rw\n";
        std::fs::create_dir_all(root.path().join("proc/self")).unwrap();
        let list = [HOST.as_bytes(), more].concat();
        std::fs::write(root.path().join("proc/self/mountinfo"), list).unwrap();
        let config = two_node_ha_planner::world::config();
        let found = SecondMount::here(&config, &Paths::rooted(root.path().into())).unwrap();
        let name = std::ffi::OsStr::from_bytes(b"/srv/caf\xe9 \\351");
        assert_eq!(found.points, [Path::new(name)]);
    }

    #[test]
    fn a_second_mount_of_the_volume_is_one_wherever_it_is_and_whatever_it_shows() {
        assert_eq!(found(""), None);
        for (more, place) in [
            (
                "50 21 147:0 / /srv/look rw shared:9 - ext4 /dev/drbd0 rw\n",
                "/srv/look",
            ),
            (
                "50 21 147:0 /k8sd /srv/a\\040b ro - ext4 /dev/drbd0 rw\n",
                "/srv/a b",
            ),
        ] {
            assert_eq!(found(more), Some((place.into(), vec![place.into()])));
        }
        // Another device, and mounts that Pacemaker's agent unmounts with the volume.
        for more in [
            "50 21 147:1 / /srv/look rw - ext4 /dev/drbd1 rw\n",
            "50 40 147:0 /k8sd /mnt/drbd0/look rw - ext4 /dev/drbd0 rw\n",
            "50 40 0:44 / /mnt/drbd0/tmp rw - tmpfs tmpfs rw\n",
        ] {
            assert_eq!(found(more), None, "{more}");
        }
    }

    #[test]
    fn a_mount_on_a_second_mount_goes_first_and_the_volumes_own_mount_stays() {
        let more = "50 21 147:0 / /mnt rw - ext4 /dev/drbd0 rw\n\
                    51 50 0:44 / /mnt/tmp rw - tmpfs tmpfs rw\n";
        let points = ["/mnt/tmp", "/mnt"].map(PathBuf::from).to_vec();
        assert_eq!(found(more), Some(("/mnt".into(), points)));
    }

    #[test]
    fn an_older_mount_that_a_second_mount_covers_is_left_alone() {
        // `mount /dev/drbd0 /mnt` hides the disk at /mnt/backup, so that an unmount by its path would fail.
        let more = "49 21 98:16 / /mnt/backup rw shared:3 - ext4 /dev/vdb rw\n\
                    50 21 147:0 / /mnt rw - ext4 /dev/drbd0 rw\n";
        assert_eq!(found(more), Some(("/mnt".into(), vec!["/mnt".into()])));
    }

    #[test]
    fn a_mount_that_the_unmount_of_the_volume_takes_along_is_left_to_that() {
        // `/` is mounted a second time, and the volume's mount has appeared there as well.
        let more = "30 21 98:0 / /again rw shared:1 - ext4 /dev/vda rw\n\
                    50 30 147:0 / /again/mnt/drbd0 rw shared:9 - ext4 /dev/drbd0 rw\n";
        assert_eq!(found(more), None);
    }

    #[test]
    fn where_nothing_tells_the_volumes_own_place_it_is_the_first_that_shows_all_of_it() {
        let more = "50 21 147:0 / /srv/look rw - ext4 /dev/drbd0 rw\n";
        let second = SecondMount::find(&format!("{HOST}{more}"), &[(147, 0)].into(), |_| false);
        assert_eq!(second.unwrap().places, ["/srv/look"]);
    }
}
