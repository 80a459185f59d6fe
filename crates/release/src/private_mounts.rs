//! Finds the volume's mount in other mount namespaces, and unmounts it there. A pod with the host's `/` in it has a
//! copy of every mount that was there when it started, and containerd makes these copies private. The host's unmount
//! does not reach them, and DRBD cannot be demoted while there is one.
//!
//! A thread enters the namespace and unmounts the volume there; the namespace's processes keep running. A lazy unmount
//! would not do: it succeeds despite open files, and leaves the device busy through a mount that is no longer listed
//! anywhere. The unmount happens once no process uses the volume. It must precede Pacemaker's unmount on the host,
//! because no code of this project runs between that and DRBD's demotion.
//!
//! A container that was given a path on the volume is killed instead. An unmount would uncover a directory of its own
//! layer, and it would go on writing there without an error.
//!
//! Mounts to which the host's unmount propagates are left alone: those of sandboxed systemd services, and of pods with
//! mount propagation from the host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Mode, OFlags, open, openat};
use two_node_ha_host::proc_text;
use two_node_ha_host::process::Process;
use two_node_ha_host::process::find_pod;

use super::sys;
use super::unmount::{Device, Failed, Mount, deepest_first, goes_with, unmount_all, within};

/// All mount namespaces, and the processes in them. One scan of all processes fills it, so that the mounts of a
/// namespace are read once, however many processes it has.
#[derive(Debug, Default)]
pub struct Namespaces {
    /// By namespace and root directory: a process sees only the mounts below its root.
    members: BTreeMap<(PathBuf, PathBuf), Vec<Process>>,
}

impl Namespaces {
    /// Notes the namespace of a process. A process that is ending has none.
    pub fn note(&mut self, dir: &Path, process: Process) {
        if let Ok(namespace) = fs::read_link(dir.join("ns/mnt")) {
            let root = fs::read_link(dir.join("root")).unwrap_or_default();
            let members = self.members.entry((namespace, root)).or_default();
            members.push(process);
        }
    }

    /// The namespaces in which the volume would stay mounted after the host's unmount. `host` is the host's
    /// `mountinfo`.
    pub fn keeping(self, proc: &Path, host: &str, volumes: &BTreeSet<Device>) -> Vec<PrivateMount> {
        // Pacemaker unmounts the host's own mounts. If the host's namespace is not known, none is entered.
        let Ok(hosts) = fs::read_link(proc.join("1/ns/mnt")) else {
            return Vec::new();
        };
        let own = fs::read_link(proc.join("self/ns/mnt")).ok();
        let host: Vec<Mount> = host.lines().filter_map(Mount::parse).collect();
        let mut found = Vec::new();
        for ((namespace, _), members) in self.members {
            if namespace == hosts || own.as_ref() == Some(&namespace) {
                continue;
            }
            let its = members.iter().find_map(|process| {
                let dir = proc.join(process.pid.to_string());
                let list = proc_text::read(dir.join("mountinfo")).ok()?;
                Some((*process, dir, list))
            });
            let Some((first, dir, list)) = its else {
                continue;
            };
            let points = stay(&list, &host, volumes);
            if points.is_empty() {
                continue;
            }
            let read = |name| proc_text::read(dir.join(name)).unwrap_or_default();
            found.push(PrivateMount {
                proc: proc.to_path_buf(),
                namespace,
                name: read("comm").trim_end().to_owned(),
                pod: find_pod(&read("cgroup")),
                first,
                processes: members,
                points,
                binds_volume: binds_volume(&list, &host, volumes),
            });
        }
        found
    }
}

/// A mount namespace that keeps the volume after the host has unmounted it.
#[derive(Debug, Clone)]
pub struct PrivateMount {
    proc: PathBuf,
    /// The namespace's name in the kernel, such as `mnt:[4026531841]`.
    pub namespace: PathBuf,
    /// One process in the namespace, used to name and enter the namespace.
    first: Process,
    name: String,
    /// The UID of the namespace's pod, if any.
    pub pod: Option<String>,
    processes: Vec<Process>,
    /// The volume's mount points in the namespace.
    points: Vec<String>,
    /// Whether one of them is its own, and no copy of a mount of the host.
    pub binds_volume: bool,
}

impl fmt::Display for PrivateMount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "process {} ({}) ", self.first.pid, self.name)?;
        if let Some(pod) = &self.pod {
            write!(f, "of pod {pod} ")?;
        }
        let points = self.points.join(", ");
        write!(f, "has the volume mounted privately at {points}")
    }
}

impl PrivateMount {
    /// Unmounts the volume there, and returns in how many places. Waits no longer than `patience`.
    pub fn unmount(&self, volumes: &BTreeSet<Device>, patience: Duration) -> Result<usize, Failed> {
        let (private, volumes) = (self.clone(), volumes.clone());
        // `within` uses a throwaway thread, so there is no need to switch back to the original namespace.
        within(patience, move || private.enter_and_unmount(&volumes))
    }

    /// Kills all processes in the namespace, which destroys it. Returns the last error that the kernel reported.
    pub fn kill(&self) -> io::Result<()> {
        let kill = |result, process: &Process| process.kill(&self.proc).and(result);
        self.processes.iter().fold(Ok(()), kill)
    }

    fn enter_and_unmount(&self, volumes: &BTreeSet<Device>) -> io::Result<usize> {
        let dir = self.proc.join(self.first.pid.to_string());
        let namespace = match File::open(dir.join("ns/mnt")) {
            // The namespace's processes have ended, and the mounts with them.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
            other => other?,
        };
        // The PID may have been reused.
        let inode = namespace.metadata()?.ino();
        if self.namespace != Path::new(&format!("mnt:[{inode}]")) {
            return Ok(0);
        }
        // This is opened first, because the other namespace may have no /proc.
        let this_thread = open(
            "/proc/thread-self",
            OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        sys::enter_mounts(&namespace)?;
        let list = openat(
            &this_thread,
            "mountinfo",
            OFlags::RDONLY | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
        let mut bytes = Vec::new();
        File::from(list).read_to_end(&mut bytes)?;
        unmount_all(&to_unmount(&proc_text::decode(&bytes), volumes)?)
    }
}

/// Where the volume stays mounted in a namespace after the host has unmounted it.
fn stay(list: &str, host: &[Mount<'_>], volumes: &BTreeSet<Device>) -> Vec<String> {
    // Fast path: a substring search avoids parsing thousands of container mounts, which rarely include the volume.
    let named = |(major, minor): &Device| list.contains(&format!(" {major}:{minor} "));
    if !volumes.iter().any(named) {
        return Vec::new();
    }
    let all: Vec<Mount> = list.lines().filter_map(Mount::parse).collect();
    let is_volume = |mount: &&Mount| volumes.contains(&mount.mounted.device);
    let reached = |copy: &Mount| {
        let mut volumes = host.iter().filter(is_volume);
        volumes.any(|volume| goes_with((copy, &all), (volume, host)))
    };
    let copies = all.iter().filter(is_volume);
    copies
        .filter(|copy| !reached(copy))
        .map(|copy| copy.mounted.point.clone())
        .collect()
}

/// Whether the volume covers a directory in this namespace that it does not cover on the host.
fn binds_volume(list: &str, host: &[Mount<'_>], volumes: &BTreeSet<Device>) -> bool {
    let all: Vec<Mount> = list.lines().filter_map(Mount::parse).collect();
    let is_volume = |mount: &&Mount| volumes.contains(&mount.mounted.device);
    let on_host: Vec<_> = host
        .iter()
        .filter(is_volume)
        .filter_map(|mount| mount.covered(host))
        .collect();
    let mut covered = all
        .iter()
        .filter(is_volume)
        .map(|mount| mount.covered(&all));
    covered.any(|place| place.is_none_or(|place| !on_host.contains(&place)))
}

/// The mount points to unmount in a namespace, in this order: what is mounted on the volume goes first.
pub(super) fn to_unmount(list: &str, volumes: &BTreeSet<Device>) -> io::Result<Vec<PathBuf>> {
    let all: Vec<Mount> = list.lines().filter_map(Mount::parse).collect();
    let is_volume = |mount: &&Mount| volumes.contains(&mount.mounted.device);
    let copies: Vec<&Mount> = all.iter().filter(is_volume).collect();
    if copies.iter().any(|copy| copy.mounted.point == "/") {
        // Unmounting the root would remove every mount in the namespace.
        return Err(io::Error::other("its root directory is on the volume"));
    }
    let on_them = |mount: &&Mount| copies.iter().any(|copy| mount.is_on(copy, &all));
    Ok(deepest_first(all.iter().filter(on_them)))
}

/// Namespace and name of a pod, from the kubelet's directory of its logs, `NAMESPACE_NAME_UID`. This reads a disk, so a
/// release must not wait for it.
pub fn name_of(logs: &Path, uid: &str) -> Option<String> {
    fs::read_dir(logs).ok()?.flatten().find_map(|entry| {
        let name = entry.file_name();
        let (namespace, pod) = name
            .to_str()?
            .strip_suffix(uid)?
            .strip_suffix('_')?
            .split_once('_')?;
        Some(format!("{namespace}/{pod}"))
    })
}

#[cfg(test)]
mod tests;
