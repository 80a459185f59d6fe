//! Finds and kills all processes of a service by its control group: nothing that a service has started can leave it,
//! whatever its name is.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use two_node_ha_host::process::{Process, kill_if};
use two_node_ha_node::Paths;

use super::marks::Units;

/// Places of systemd's hierarchy: version 2 alone, version 2 beside others, version 1.
const ROOTS: [&str; 3] = [
    "/sys/fs/cgroup",
    "/sys/fs/cgroup/unified",
    "/sys/fs/cgroup/systemd",
];

/// How deep slices may be nested.
const DEPTH: usize = 5;

/// Kills every process of the units. Returns a description of each that is still there.
///
/// With `spare_gates`, a unit that only runs its gate is left to be refused by that. SIGKILL counts as success in the
/// datastore's unit, so systemd would start the datastore behind a killed gate, and again after each kill.
pub fn kill_all(paths: &Paths, units: &Units, spare_gates: bool) -> Vec<String> {
    let proc = paths.at(Path::new("/proc"));
    let mut left = Vec::new();
    for root in ROOTS {
        for group in find(&paths.at(Path::new(root)), units, DEPTH) {
            if spare_gates && is_at_gate(&proc, &group) {
                left.push(format!(
                    "the gate of {}",
                    group.file_name().unwrap_or_default().to_string_lossy()
                ));
            } else {
                left.extend(kill(&proc, &group));
            }
        }
    }
    left
}

/// Finds the control groups of the units below a slice. Only slices are searched.
fn find(slice: &Path, units: &Units, depth: usize) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for (name, path) in directories(slice) {
        if units.has(&name) {
            found.push(path);
        } else if name.ends_with(".slice") && depth > 0 {
            found.extend(find(&path, units, depth - 1));
        }
    }
    found
}

/// Whether the group has only this program, or systemd on its way to a program.
fn is_at_gate(proc: &Path, group: &Path) -> bool {
    let all: Vec<i32> = with_below(group)
        .iter()
        .flat_map(|one| members(one))
        .collect();
    let is_harmless = |pid: &i32| {
        let program = fs::read_link(proc.join(format!("{pid}/exe"))).unwrap_or_default();
        ["two-node-ha", "systemd", "systemd-executor"]
            .iter()
            .any(|name| program.ends_with(name))
    };
    !all.is_empty() && all.iter().all(is_harmless)
}

fn kill(proc: &Path, group: &Path) -> Vec<String> {
    let unit = group.file_name().unwrap_or_default().to_string_lossy();
    // This file exists since Linux 5.14. It also kills processes that are just being forked, and all groups below.
    let at_once = File::options()
        .write(true)
        .open(group.join("cgroup.kill"))
        .and_then(|mut file| file.write_all(b"1"))
        .is_ok();
    let mut left = Vec::new();
    for group in with_below(group) {
        for pid in members(&group) {
            if Process::at(proc, pid).is_none() {
                continue;
            }
            let mut said = String::new();
            if !at_once {
                // Recheck membership once `kill_if` has opened a pidfd, in case the PID was reused.
                if let Err(error) = kill_if(pid, || members(&group).contains(&pid)) {
                    said = format!(", which cannot be killed: {error}");
                }
            }
            left.push(format!("process {pid} of {unit}{said}"));
        }
    }
    left
}

fn with_below(group: &Path) -> Vec<PathBuf> {
    let mut all = vec![group.to_path_buf()];
    for (_, below) in directories(group) {
        all.extend(with_below(&below));
    }
    all
}

fn members(group: &Path) -> Vec<i32> {
    let list = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    list.lines().filter_map(|line| line.parse().ok()).collect()
}

fn directories(path: &Path) -> Vec<(String, PathBuf)> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| {
            (
                entry.file_name().to_string_lossy().into_owned(),
                entry.path(),
            )
        })
        .collect()
}
