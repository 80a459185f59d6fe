//! Locks in `/run` whose file names the process that has them, for the error message of another one that wants them.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Seek, Write};
use std::path::Path;
use std::time::Duration;

pub use two_node_ha_disk::lock::Lock;
use two_node_ha_disk::lock::{self, Kind};
use two_node_ha_node::Paths;

use crate::process::has_ended;

/// How long to wait for a process that is just acquiring the lock.
const TURN_TIMEOUT: Duration = Duration::from_secs(2);

/// The process that has the lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockOwner {
    /// The holder's process ID, if the file has it.
    pub pid: Option<i32>,
    /// The holder's unit or session: the last part of its control group.
    pub unit: Option<String>,
}

impl fmt::Display for LockOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.pid, &self.unit) {
            (Some(pid), Some(unit)) => write!(f, "process {pid} of {unit}"),
            (Some(pid), None) => write!(f, "process {pid}"),
            (None, _) => f.write_str("a process that has not recorded its PID"),
        }
    }
}

/// Takes the lock on the file `path` in `/run/two-node-ha`, or returns the process that has it.
///
/// A killed process keeps its lock while one of its threads is stuck in disk I/O, for example on a suspended DRBD
/// device. Such a lock is broken by replacing the file: the old process will never run again, and its successor may be
/// needed to resume the I/O.
pub fn take(paths: &Paths, path: &Path) -> io::Result<Result<Lock, LockOwner>> {
    // Under a lock of the directory, so that nobody sees the file between its locking and the writing of the PID.
    let directory = File::open(path.parent().unwrap_or(Path::new("/")))?;
    let _turn =
        Lock::take_open(directory, Kind::Flock, TURN_TIMEOUT)?.ok_or(io::ErrorKind::WouldBlock)?;
    let take =
        || Ok::<_, io::Error>(Lock::take(path, Kind::Record, Duration::ZERO)?.inspect(write_owner));
    if let Some(lock) = take()? {
        return Ok(Ok(lock));
    }
    let other = read_owner(paths, path);
    let ended = |pid: i32| has_ended(&paths.at(Path::new("/proc")), pid);
    if !other.pid.is_some_and(ended) {
        return Ok(Err(other));
    }
    tracing::warn!("{other} was killed and has not exited yet; its lock is ignored");
    fs::remove_file(path)?;
    // The file is new, and no other process uses it.
    Ok(take()?.ok_or(other))
}

/// Whether any process holds the lock. The check does not acquire the lock, so it cannot block another process.
pub fn is_held(path: &Path) -> io::Result<bool> {
    lock::is_held(path, Kind::Record)
}

/// Writes this process's PID to the file. If `/run` is full, the lock is still held but the file names no owner.
fn write_owner(lock: &Lock) {
    let mut file = lock.file();
    let said = file
        .set_len(0)
        .and_then(|()| file.rewind())
        .and_then(|()| writeln!(file, "{}", std::process::id()));
    if let Err(error) = said {
        tracing::debug!(%error, "the lock file does not name its owner");
    }
}

fn read_owner(paths: &Paths, path: &Path) -> LockOwner {
    let said = fs::read_to_string(path).unwrap_or_default();
    let pid = said.trim().parse().ok();
    let unit = pid.and_then(|pid: i32| {
        let groups = paths.at(Path::new("/proc")).join(format!("{pid}/cgroup"));
        unit(&fs::read_to_string(groups).ok()?)
    });
    LockOwner { pid, unit }
}

/// The unit in `/proc/PID/cgroup`, from systemd's own hierarchy, or from the unified hierarchy.
fn unit(groups: &str) -> Option<String> {
    let path = groups
        .lines()
        .filter_map(|line| line.splitn(3, ':').nth(2))
        .find(|path| path.ends_with(".service") || path.ends_with(".scope"))?;
    path.rsplit('/').next().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Node {
        dir: tempfile::TempDir,
        paths: Paths,
    }

    impl Node {
        fn new() -> Self {
            let dir = tempfile::tempdir().unwrap();
            fs::create_dir_all(dir.path().join("run/two-node-ha")).unwrap();
            let paths = Paths::rooted(dir.path().to_path_buf());
            Self { dir, paths }
        }

        fn take(&self) -> Result<Lock, LockOwner> {
            take(&self.paths, &self.paths.agent_lock()).unwrap()
        }

        /// Adds a process to `/proc`.
        fn proc(&self, pid: u32, state: &str) {
            let at = self.dir.path().join(format!("proc/{pid}"));
            fs::create_dir_all(&at).unwrap();
            let stat = format!("{pid} (two-node-ha) {state} 1 {}", "0 ".repeat(20));
            fs::write(at.join("stat"), stat).unwrap();
            fs::write(
                at.join("cgroup"),
                "0::/system.slice/two-node-ha-k8s.service\n",
            )
            .unwrap();
        }
    }

    #[test]
    fn the_lock_is_exclusive_visible_and_ends_with_its_holder() {
        let node = Node::new();
        let path = node.paths.agent_lock();
        assert!(!is_held(&path).unwrap());
        let held = node.take().unwrap();
        assert!(is_held(&path).unwrap() && is_held(&path).unwrap());
        assert!(node.take().is_err());
        drop(held);
        assert!(!is_held(&path).unwrap());
        assert!(node.take().is_ok());
    }

    #[test]
    fn a_refusal_names_the_pid_and_unit_of_the_locks_owner() {
        let node = Node::new();
        let _held = node.take().unwrap();
        let me = std::process::id();
        assert_eq!(
            node.take().unwrap_err().to_string(),
            format!("process {me}")
        );
        node.proc(me, "S");
        let other = node.take().unwrap_err();
        assert_eq!(
            other.to_string(),
            format!("process {me} of two-node-ha-k8s.service")
        );
        // `/run` is full.
        fs::write(node.paths.agent_lock(), "").unwrap();
        assert_eq!(node.take().unwrap_err().pid, None);
    }

    #[test]
    fn a_killed_process_that_a_disk_keeps_from_going_is_not_waited_for_and_any_other_is() {
        for (state, passed_over) in [("Z", true), ("X", true), ("D", false), ("T", false)] {
            let node = Node::new();
            let killed = node.take().unwrap();
            node.proc(std::process::id(), state);
            let next = node.take();
            assert_eq!(next.is_ok(), passed_over, "{state}");
            if passed_over {
                assert!(is_held(&node.paths.agent_lock()).unwrap());
                // The last thread of the killed process ends, and does not take the new lock along.
                drop(killed);
                node.proc(std::process::id(), "S");
                assert!(node.take().is_err(), "two of them after {state}");
            }
        }
    }

    #[test]
    fn the_unit_is_found_in_either_kind_of_hierarchy() {
        let name = |groups: &str| unit(groups).unwrap_or_default();
        assert_eq!(
            name("0::/system.slice/two-node-ha-k8s.service\n"),
            "two-node-ha-k8s.service"
        );
        assert_eq!(
            name("3:cpu:/\n1:name=systemd:/user.slice/user-0.slice/session-3.scope\n"),
            "session-3.scope"
        );
        assert_eq!(name("0::/\n"), "");
    }
}
