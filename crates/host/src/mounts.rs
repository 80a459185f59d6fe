//! Reads what is mounted at the mount point. A mount is recognised by its device number, not by names.

use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use two_node_ha_config::{Config, Volume};
use two_node_ha_disk::immutable;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::Mount;

use crate::proc_text;

/// DRBD's block major number (Linux `Documentation/admin-guide/devices.txt`).
pub const DRBD_MAJOR: u32 = 147;

/// Reads the mount at `mount_point` from `mountinfo` (proc(5)). The last line counts, because that mount is on top.
pub fn read(mountinfo: &str, mount_point: &str, minor: u32) -> Mount {
    let mut from_top = mountinfo.lines().rev().filter_map(Line::parse);
    match from_top.find(|line| line.mounted.point == mount_point) {
        None => Mount::None,
        Some(line) if line.mounted.device != (DRBD_MAJOR, minor) => {
            let (major, minor) = line.mounted.device;
            Mount::Foreign(format!("{} (device {major}:{minor})", line.source))
        }
        Some(line) if line.mounted.read_only => Mount::ReadOnly,
        Some(_) => Mount::ReadWrite,
    }
}

/// A line of `mountinfo` (proc(5)), with names as they are written there.
pub struct Line<'a> {
    pub id: &'a str,
    pub parent: &'a str,
    /// The directory of the file system that forms the root of this mount.
    pub root: &'a str,
    pub point: &'a str,
    /// The mount's peer group: an unmount in one member of the group reaches all of them.
    pub shared: Option<&'a str>,
    /// The peer group from which this mount receives propagation.
    pub master: Option<&'a str>,
    pub mounted: Mounted,
    kind: &'a str,
    source: &'a str,
    /// Whether ext4 says that it has stopped writing. It still shows `rw` then.
    stopped: bool,
}

impl<'a> Line<'a> {
    pub fn parse(line: &'a str) -> Option<Self> {
        let fields: Vec<&str> = line.split(' ').collect();
        let [id, parent, device, root, point, options, rest @ ..] = fields.as_slice() else {
            return None;
        };
        let (major, minor) = device.split_once(':')?;
        let group = |name| {
            let mut optional = rest.iter().take_while(|field| **field != "-");
            optional.find_map(|field| field.strip_prefix(name))
        };
        // The optional fields end with `-`. The type, the source, and the options of the file system itself follow.
        let mut of_file_system = rest.iter().skip_while(|field| **field != "-").skip(1);
        let kind = of_file_system.next().unwrap_or(&"?");
        let source = of_file_system.next().unwrap_or(&"?");
        let all_options = [options, of_file_system.next().unwrap_or(&"")];
        let has = |wanted: &str| {
            let mut all = all_options.iter().flat_map(|options| options.split(','));
            all.any(|option| option == wanted)
        };
        let stopped = has("emergency_ro") || has("shutdown");
        Some(Self {
            id,
            parent,
            root,
            point,
            shared: group("shared:"),
            master: group("master:"),
            mounted: Mounted {
                device: (major.parse().ok()?, minor.parse().ok()?),
                point: unescape(point),
                read_only: stopped || has("ro"),
            },
            kind,
            source,
            stopped,
        })
    }

    /// The parent mount, and this mount's path within the parent's file system.
    pub fn place<'b>(&self, all: &'b [Line<'a>]) -> Option<(&'b Line<'a>, PathBuf)> {
        let parent = all.iter().find(|other| other.id == self.parent)?;
        let below = Path::new(self.point).strip_prefix(parent.point).ok()?;
        Some((parent, Path::new(parent.root).join(below)))
    }

    /// The directory that this mount hides: its file system, and its path within that.
    pub fn covered(&self, all: &[Line<'a>]) -> Option<((u32, u32), PathBuf)> {
        let (parent, path) = self.place(all)?;
        Some((parent.mounted.device, path))
    }

    /// Whether this mount is `other` or one of its descendants in `all`. Follows parent IDs instead of comparing paths,
    /// because an older mount that `other` hides also has a path below it.
    pub fn is_on(&self, other: &Line<'_>, all: &[Line<'_>]) -> bool {
        let mut mount: &Line<'_> = self;
        while mount.id != other.id {
            let parent = all.iter().find(|above| above.id == mount.parent);
            // The topmost mount may be its own parent.
            match parent.filter(|above| above.id != mount.id) {
                Some(above) => mount = above,
                None => return false,
            }
        }
        true
    }
}

/// Whether the directory's file system has stopped writing after an error, although it counts as mounted read-write.
/// At the root of a mount that has no extended attributes, this needs no I/O, so a suspended DRBD does not block it.
pub fn has_stopped(mountinfo: &str, directory: &Path) -> bool {
    let device = match rustix::fs::stat(directory) {
        Ok(stat) => stat.st_dev,
        // XFS fails every call.
        Err(error) => return error == Errno::IO,
    };
    let device = (rustix::fs::major(device), rustix::fs::minor(device));
    let mut lines = mountinfo.lines().filter_map(Line::parse);
    lines
        .find(|line| line.mounted.device == device)
        .is_some_and(|line| {
            // The ext4 of Linux 6.12 to 6.14 shows no option for it, but fails this. On XFS it could wait for a lock.
            let ask = || rustix::fs::getxattr(directory, "user.none", &mut [0_u8; 0]);
            line.stopped || line.kind == "ext4" && ask() == Err(Errno::IO)
        })
}

/// The text of `mountinfo`.
pub fn list(paths: &Paths) -> io::Result<String> {
    proc_text::read(paths.at(Path::new("/proc/self/mountinfo")))
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mounted {
    /// Major and minor number of its device.
    pub device: (u32, u32),
    /// The mount point, with a replacement for each byte that is not UTF-8.
    pub point: String,
    /// Whether the mount is read-only, or the file system itself.
    pub read_only: bool,
}

impl Mounted {
    /// Whether its device is DRBD's.
    pub fn is_drbd(&self) -> bool {
        self.device.0 == DRBD_MAJOR
    }
}

/// All mounts, the later ones on top. For callers without a configuration that says which one is the volume.
pub fn all(mountinfo: &str) -> Vec<Mounted> {
    let lines = mountinfo.lines().filter_map(Line::parse);
    lines.map(|line| line.mounted).collect()
}

/// Replaces `\ooo`, which stands for a space, tab, newline or backslash (proc(5)).
pub fn unescape(field: &str) -> String {
    proc_text::unescape(field).to_string_lossy().into()
}

/// The mount at the mount point.
pub fn of_volume(paths: &Paths, config: &Config) -> io::Result<Mount> {
    of(paths, &config.volume)
}

/// Makes a mount point, and has it immutable while nothing is mounted there: containerd would create a missing
/// `hostPath` in it (V1).
pub fn seal(point: &Path) -> Result<(), String> {
    let seal = || -> io::Result<()> {
        std::fs::create_dir_all(point)?;
        if point.canonicalize()? != point {
            return Err(io::Error::other(
                "its path has a symbolic link; name the directory itself",
            ));
        }
        // By a descriptor, so that a mount at this moment does not get the flag.
        let directory = std::fs::File::open(point)?;
        if rustix::fs::major(rustix::fs::fstat(&directory)?.st_dev) == DRBD_MAJOR {
            return Ok(());
        }
        if std::fs::read_dir(point)?.next().is_some() {
            return Err(io::Error::other("it is not empty; move its content away"));
        }
        immutable::set_on(&directory, point, true)?;
        if immutable::get(point)? != Some(true) {
            return Err(io::Error::other("its file system has no such flag"));
        }
        directory.sync_all()
    };
    seal().map_err(|error| {
        format!(
            "making the mount point {} immutable: {error}",
            point.display()
        )
    })
}

/// The mount at the mount point of any volume.
pub fn of(paths: &Paths, volume: &Volume) -> io::Result<Mount> {
    let (text, point) = (list(paths)?, &volume.mount_point);
    Ok(match read(&text, &point.to_string_lossy(), volume.minor) {
        Mount::ReadWrite if has_stopped(&text, &paths.at(point)) => Mount::ReadOnly,
        other => other,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOT: &str = "21 1 98:0 / / rw,relatime shared:1 - ext4 /dev/ubda rw\n";

    #[test]
    fn nothing_mounted_is_none() {
        assert_eq!(read(ROOT, "/mnt/drbd0", 0), Mount::None);
    }

    #[test]
    fn the_volume_is_known_by_its_device_number() {
        let line = "40 21 147:0 / /mnt/drbd0 rw,relatime shared:9 - ext4 /dev/drbd0 rw\n";
        assert_eq!(
            read(&format!("{ROOT}{line}"), "/mnt/drbd0", 0),
            Mount::ReadWrite
        );
        assert!(matches!(read(line, "/mnt/drbd0", 1), Mount::Foreign(_)));
    }

    #[test]
    fn read_only_is_seen_in_the_mount_and_in_the_file_system() {
        for line in [
            "40 21 147:0 / /mnt/drbd0 ro,relatime - ext4 /dev/drbd0 rw",
            "40 21 147:0 / /mnt/drbd0 rw,relatime - ext4 /dev/drbd0 ro,errors=remount-ro",
            "40 21 147:0 / /mnt/drbd0 rw,relatime - ext4 /dev/drbd0 rw,errors=remount-ro,emergency_ro",
            "40 21 147:0 / /mnt/drbd0 rw,relatime - ext4 /dev/drbd0 rw,errors=remount-ro,shutdown",
        ] {
            assert_eq!(read(line, "/mnt/drbd0", 0), Mount::ReadOnly);
        }
    }

    #[test]
    fn a_file_system_that_has_stopped_is_found_without_an_option_that_says_so() {
        two_node_ha_sample::skip_without!(ROOT, EXT4, XFS);
        use std::io::{BufRead, Write};
        use std::process::{Command, Stdio};

        let script =
            "truncate -s 300M image; mkfs.$0 -q image; mkdir point; mount -o loop image point
            mountpoint -d point; read go; xfs_io -x -c shutdown point; echo stopped; read end";
        for kind in ["ext4", "xfs"] {
            let dir = tempfile::tempdir().unwrap();
            // Only the child sees the mount; the test reaches it through /proc.
            let mut child = Command::new("unshare")
                .args(["--mount", "sh", "-ec", script, kind])
                .current_dir(dir.path())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let mut said = io::BufReader::new(child.stdout.take().unwrap()).lines();
            if let Some(Ok(device)) = said.next() {
                let point = Path::new("/proc").join(format!("{}/cwd/point", child.id()));
                let list = format!("40 21 {device} / /mnt rw - {kind} /dev/loop rw");
                assert!(!has_stopped(&list, &point), "{kind}");
                assert!(has_stopped(&format!("{list},emergency_ro"), &point));
                writeln!(child.stdin.as_ref().unwrap()).unwrap();
                assert_eq!(said.next().unwrap().unwrap(), "stopped");
                assert!(has_stopped(&list, &point), "{kind}");
            } else {
                two_node_ha_sample::skip::report(&format!("{kind} cannot be mounted here"));
            }
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_file_system_on_top_of_the_volume_is_foreign() {
        let two = "40 21 147:0 / /mnt/drbd0 rw - ext4 /dev/drbd0 rw\n\
                   41 40 0:40 / /mnt/drbd0 rw - tmpfs tmpfs rw\n";
        assert!(matches!(read(two, "/mnt/drbd0", 0), Mount::Foreign(_)));
    }

    #[test]
    fn a_mount_point_with_a_space_is_found() {
        let line = "40 21 147:3 / /mnt/my\\040volume rw - ext4 /dev/drbd3 rw";
        assert_eq!(read(line, "/mnt/my volume", 3), Mount::ReadWrite);
    }

    #[test]
    fn every_mount_is_listed_in_its_order() {
        let text = "21 1 98:0 / / rw,relatime shared:1 - ext4 /dev/ubda rw\n\
                    40 21 147:0 / /mnt/drbd0 rw - ext4 /dev/drbd0 rw\n\
                    41 21 147:1 / /mnt/a\\040b rw shared:1 - ext4 /dev/drbd1 ro\n\
                    nonsense\n";
        let mounted = |device, point: &str, read_only| Mounted {
            device,
            point: point.into(),
            read_only,
        };
        let found = all(text);
        assert_eq!(
            found,
            [
                mounted((98, 0), "/", false),
                mounted((147, 0), "/mnt/drbd0", false),
                mounted((147, 1), "/mnt/a b", true)
            ]
        );
        assert!(!found[0].is_drbd() && found[1].is_drbd());
        assert_eq!(all(""), []);
    }

    #[test]
    fn a_mount_point_that_hides_something_or_is_a_link_is_not_sealed() {
        let dir = tempfile::tempdir().unwrap();
        let (full, link) = (dir.path().canonicalize().unwrap(), dir.path().join("link"));
        std::os::unix::fs::symlink(&full, &link).unwrap();
        assert!(seal(&full).unwrap_err().contains("not empty"));
        assert!(seal(&link).unwrap_err().contains("symbolic link"));
    }
}
