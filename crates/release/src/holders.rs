//! Finds the holders: processes that use the volume or write a database.
//!
//! A process that cannot be examined is exiting, and is ignored. The volume's device number comes from the gates and
//! from `mountinfo`. Open files are matched by path or by device number, neither of which needs disk I/O.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fmt;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use two_node_ha_host::mounts;
use two_node_ha_host::proc_text;
use two_node_ha_host::process::Process;
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;

use super::marks;
use super::private_mounts::{Namespaces, PrivateMount};
use super::second_mounts::SecondMount;
use super::unmount::Device;

/// The agent's unit, by which the control group of its processes is recognised.
const AGENT: &str = "/two-node-ha-k8s.service";

/// The kind of a holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum HolderKind {
    /// A program of dqlite, or any process that has a file of a database open for writing.
    Writer,
    /// The agent, or a program that it runs.
    Agent,
    /// Any other process.
    Other,
}

/// A process that prevents the release of the volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    pub process: Process,
    /// The `/proc` in which the process was found.
    pub proc: PathBuf,
    pub name: String,
    pub kind: HolderKind,
    /// A description of the process's open file, or of its program.
    pub what: String,
    /// Whether the process waits for a device in the kernel, so that no signal wakes it.
    pub uninterruptible: bool,
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self.kind {
            HolderKind::Writer | HolderKind::Other => self.name.as_str(),
            HolderKind::Agent => "the agent",
        };
        write!(f, "process {} ({name}) {}", self.process.pid, self.what)?;
        if self.uninterruptible {
            f.write_str(", and waits for a device in the kernel (state D)")?;
        }
        Ok(())
    }
}

/// Devices, mount points and database directories that no process may be using after a release.
struct Guarded {
    devices: BTreeSet<Device>,
    points: Vec<PathBuf>,
    databases: Vec<PathBuf>,
    /// This process's own PID namespace.
    namespace: Option<PathBuf>,
    /// Whether the programs of dqlite count, whatever they have open.
    dqlite: bool,
}

/// All processes and mounts that prevent the release.
#[derive(Debug)]
pub struct Findings {
    /// The devices that are the volume.
    pub volumes: BTreeSet<Device>,
    pub holders: Vec<Holder>,
    /// Mounts that the host's unmount does not reach.
    pub private: Vec<PrivateMount>,
    /// Mounts on the host that Pacemaker does not unmount.
    pub second: Option<SecondMount>,
}

/// Scans all processes and mounts. `major` is the major number of the driver whose devices are volumes, which is DRBD.
/// Fails if `/proc` or the list of mounts in it cannot be read.
pub fn scan(paths: &Paths, major: u32) -> io::Result<Findings> {
    let proc = paths.at(Path::new("/proc"));
    let list = proc.join("self/mountinfo");
    let mountinfo = proc_text::read(&list).map_err(unreadable(&list))?;
    let databases: Vec<PathBuf> = marks::state_directories(paths)
        .iter()
        .flat_map(|d| locations(d))
        .collect();
    let mut volumes = mounts::all(&mountinfo);
    volumes.retain(|mounted| mounted.device.0 == major);
    let at = |volume: &mounts::Mounted| paths.at(Path::new(&volume.point));
    // A spare directory is on this node's own disk, which may be another DRBD device.
    let spares = paths.spares();
    let has_databases = |volume: &mounts::Mounted| {
        let mut taken_over = databases.iter().filter(|path| !path.starts_with(&spares));
        taken_over.any(|path| path.starts_with(at(volume)))
    };
    // Other DRBD devices may belong to pods.
    let mut devices: BTreeSet<Device> = volumes
        .iter()
        .filter(|volume| has_databases(volume))
        .map(|volume| volume.device)
        .chain(marks::minor(paths).map(|minor| (major, minor)))
        .collect();
    let certain = !devices.is_empty();
    if certain {
        volumes.retain(|volume| devices.contains(&volume.device));
    } else {
        // The volume's device cannot be identified, so treat every DRBD device as the volume.
        devices.extend(volumes.iter().map(|volume| volume.device));
    }
    let guarded = Guarded {
        devices,
        points: volumes.iter().map(at).collect(),
        databases,
        namespace: fs::read_link(proc.join("self/ns/pid")).ok(),
        dqlite: true,
    };
    let (holders, namespaces) = scan_processes(&proc, &guarded)?;
    let private = if certain {
        namespaces.keeping(&proc, &mountinfo, &guarded.devices)
    } else {
        Vec::new()
    };
    let second = (certain && is_in_host_namespace(&proc)).then(|| {
        let leads = |point: &str| {
            let point = paths.at(Path::new(point));
            guarded
                .databases
                .iter()
                .any(|path| path.starts_with(&point))
        };
        SecondMount::find(&mountinfo, &guarded.devices, leads)
    });
    Ok(Findings {
        second: second.flatten(),
        volumes: guarded.devices,
        holders,
        private,
    })
}

/// Scans for the users of one device that has no database. The host's own mounts are left to the caller.
pub fn scan_device(
    proc: &Path,
    mountinfo: &str,
    device: Device,
) -> io::Result<(Vec<Holder>, Vec<PrivateMount>)> {
    let guarded = Guarded {
        devices: [device].into(),
        points: Vec::new(),
        databases: Vec::new(),
        namespace: None,
        dqlite: false,
    };
    let (holders, namespaces) = scan_processes(proc, &guarded)?;
    Ok((
        holders,
        namespaces.keeping(proc, mountinfo, &guarded.devices),
    ))
}

fn scan_processes(proc: &Path, guarded: &Guarded) -> io::Result<(Vec<Holder>, Namespaces)> {
    let own = i32::try_from(std::process::id()).unwrap_or(0);
    let mut holders = Vec::new();
    let mut namespaces = Namespaces::default();
    for entry in fs::read_dir(proc).map_err(unreadable(proc))? {
        let pid = entry.map_err(unreadable(proc))?.file_name();
        let pid = pid.to_str().and_then(|name| name.parse::<i32>().ok());
        let Some(pid) = pid.filter(|pid| *pid != own) else {
            continue;
        };
        if let Some(process) = Process::at(proc, pid) {
            namespaces.note(&proc.join(pid.to_string()), process);
            holders.extend(examine(proc, process, guarded));
        }
    }
    holders.sort_by_key(|found| (found.kind, found.process));
    Ok((holders, namespaces))
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("reading {}: {error}", path.display()))
}

/// Whether this process sees the host's mounts.
fn is_in_host_namespace(proc: &Path) -> bool {
    let namespace = |process| fs::read_link(proc.join(process).join("ns/mnt")).ok();
    namespace("1").is_some_and(|hosts| namespace("self") == Some(hosts))
}

/// Locates a database's files: the target of the state directory if that is a symlink, otherwise the directory itself.
/// The target is not accessed, because that could wait for the volume.
fn locations(directory: &Path) -> Vec<PathBuf> {
    // A parent directory may be a symlink, such as `/var/snap` on another disk.
    let resolved = directory
        .parent()
        .and_then(|parent| Some(fs::canonicalize(parent).ok()?.join(directory.file_name()?)));
    let both = [Some(directory.to_path_buf()), resolved];
    let location = |path: PathBuf| match fs::read_link(&path) {
        Ok(to) => path.parent().unwrap_or(&path).join(to),
        Err(_) => path,
    };
    both.into_iter().flatten().map(location).collect()
}

fn examine(proc: &Path, process: Process, guarded: &Guarded) -> Option<Holder> {
    let dir = proc.join(process.pid.to_string());
    let name = proc_text::read(dir.join("comm")).unwrap_or_default();
    let name = name.trim_end().to_owned();
    let exe = fs::read_link(dir.join("exe")).ok();
    let program = exe.as_deref().and_then(Path::file_name);
    let of_dqlite = guarded.dqlite
        && Database::DQLITE
            .into_iter()
            .map(Database::name)
            .any(|database| name == database || program == Some(OsStr::new(database)));
    let group = proc_text::read(dir.join("cgroup")).unwrap_or_default();
    let agent = group.lines().any(|line| {
        line.split_once(AGENT)
            .is_some_and(|(_, rest)| rest.is_empty() || rest.starts_with('/'))
    });
    let holds = holds(&dir, guarded);
    let found = |kind, what| {
        let stat = proc_text::read(dir.join("stat")).unwrap_or_default();
        Some(Holder {
            process,
            proc: proc.to_path_buf(),
            name: name.clone(),
            kind,
            what,
            uninterruptible: stat.contains(") D "),
        })
    };
    // The agent itself reads database files, and writes them while no database runs, so it is not classed as a
    // `Writer`.
    let (kind, thing) = match holds {
        Some(Holds::Database(path)) if of_dqlite => (HolderKind::Writer, path),
        Some(Holds::Writes(path)) if of_dqlite || !agent => (HolderKind::Writer, path),
        Some(Holds::Volume(path)) if of_dqlite => (HolderKind::Writer, path),
        // A dqlite process without open files is about to open some. A dqlite process in another container does not
        // belong to this node.
        None if of_dqlite && is_in_our_pid_namespace(&dir, guarded) => {
            return found(HolderKind::Writer, "is a program of dqlite".into());
        }
        Some(Holds::Volume(path)) if agent => (HolderKind::Agent, path),
        Some(Holds::Writes(path) | Holds::Database(path))
            if agent && guarded.points.iter().any(|point| path.starts_with(point)) =>
        {
            (HolderKind::Agent, path)
        }
        Some(Holds::Volume(path)) => (HolderKind::Other, path),
        Some(Holds::Database(path))
            if guarded.points.iter().any(|point| path.starts_with(point)) =>
        {
            (HolderKind::Other, path)
        }
        // The file is on this node's own disk and no database is writing it, so it does not block the release.
        Some(Holds::Writes(_) | Holds::Database(_)) | None => return None,
    };
    found(kind, format!("has {}", thing.display()))
}

/// Whether a process is in this process's PID namespace. If that cannot be read, it counts as being there.
fn is_in_our_pid_namespace(dir: &Path, guarded: &Guarded) -> bool {
    match (fs::read_link(dir.join("ns/pid")), &guarded.namespace) {
        (Ok(its), Some(own)) => its == *own,
        (Ok(_) | Err(_), _) => true,
    }
}

/// The most critical file that a process has open.
enum Holds {
    /// A file of a database, for writing.
    Writes(PathBuf),
    /// A file or a directory of a database.
    Database(PathBuf),
    /// Something else on the volume.
    Volume(PathBuf),
}

fn holds(dir: &Path, guarded: &Guarded) -> Option<Holds> {
    let (mut database, mut volume) = (None, None);
    let mut see = |link: &Path, open: bool| -> Option<PathBuf> {
        let to = path_of(link)?;
        if guarded.databases.iter().any(|below| to.starts_with(below)) {
            // The mode of the link itself says how the file was opened (proc(5)).
            let writes = open
                && fs::symlink_metadata(link)
                    .is_ok_and(|meta| meta.permissions().mode() & 0o200 != 0);
            if writes {
                return Some(to);
            }
            database.get_or_insert(to);
        } else if on_volume(link, &to, guarded) {
            volume.get_or_insert(to);
        }
        None
    };
    for link in ["cwd", "root", "exe"] {
        see(&dir.join(link), false);
    }
    for entry in fs::read_dir(dir.join("fd")).into_iter().flatten().flatten() {
        if let Some(written) = see(&entry.path(), true) {
            return Some(Holds::Writes(written));
        }
    }
    let maps = proc_text::read(dir.join("maps")).unwrap_or_default();
    for (shared, device, path) in maps.lines().filter_map(mapping) {
        let path = PathBuf::from(path);
        if guarded
            .databases
            .iter()
            .any(|below| path.starts_with(below))
        {
            if shared {
                return Some(Holds::Writes(path));
            }
            database.get_or_insert(path);
        } else if guarded.devices.contains(&device)
            || guarded.points.iter().any(|point| path.starts_with(point))
        {
            volume.get_or_insert(path);
        }
    }
    database.map(Holds::Database).or(volume.map(Holds::Volume))
}

fn path_of(link: &Path) -> Option<PathBuf> {
    let to = fs::read_link(link).ok()?;
    match to.to_str().and_then(|text| text.strip_suffix(" (deleted)")) {
        Some(before) => Some(before.into()),
        None => Some(to),
    }
}

fn on_volume(link: &Path, to: &Path, guarded: &Guarded) -> bool {
    if guarded.points.iter().any(|point| to.starts_with(point)) {
        return true;
    }
    if guarded.devices.is_empty() || !to.is_absolute() {
        return false;
    }
    // Cached attributes are enough: the scan must not wait for a server that is gone, or for a frozen disk.
    let flags = AtFlags::NO_AUTOMOUNT | AtFlags::STATX_DONT_SYNC;
    statx(CWD, link, flags, StatxFlags::TYPE).is_ok_and(|stat| {
        guarded
            .devices
            .contains(&(stat.stx_dev_major, stat.stx_dev_minor))
    })
}

/// Parses a line of `maps` (proc(5)): whether it is shared and writable, the device, and the path.
fn mapping(line: &str) -> Option<(bool, (u32, u32), &str)> {
    let mut fields = line.splitn(6, ' ');
    let _addresses = fields.next()?;
    let modes = fields.next()?;
    let _offset = fields.next()?;
    let (major, minor) = fields.next()?.split_once(':')?;
    let device = (
        u32::from_str_radix(major, 16).ok()?,
        u32::from_str_radix(minor, 16).ok()?,
    );
    let _inode = fields.next()?;
    let path = fields.next()?.trim_start();
    if !path.starts_with('/') {
        return None;
    }
    let path = path.strip_suffix(" (deleted)").unwrap_or(path);
    Some((modes.contains('w') && modes.ends_with('s'), device, path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mapping_has_a_device_and_a_path() {
        let line = "7f9c88200000-7f9c88400000 rw-s 00000000 93:00 131                        /mnt/drbd0/a b (deleted)";
        assert_eq!(mapping(line), Some((true, (147, 0), "/mnt/drbd0/a b")));
        let line = "7f9c88200000-7f9c88400000 r--p 00000000 fe:01 131    /usr/lib/libc.so.6";
        assert_eq!(mapping(line), Some((false, (254, 1), "/usr/lib/libc.so.6")));
        // Changes of a private mapping never reach the file, and a read-only one has none.
        for modes in ["rw-p", "r--s"] {
            let line = format!("7f9c-7f9d {modes} 00000000 93:00 131 /mnt/drbd0/a");
            assert_eq!(mapping(&line), Some((false, (147, 0), "/mnt/drbd0/a")));
        }
        assert_eq!(mapping("7ffd1-7ffd2 rw-p 00000000 00:00 0   [stack]"), None);
        assert_eq!(mapping("7ffd1-7ffd2 rw-p 00000000 00:00 0 "), None);
    }
}
