//! Ends containers of Kubernetes by signals, where no kubelet can be asked to.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::process::Signal;
use two_node_ha_host::process::{find_pod, signal_if};
use two_node_ha_host::{mounts, proc_text, wait};

/// How long a killed process may take to go.
const KILLED: Duration = Duration::from_secs(10);
const BETWEEN: Duration = Duration::from_millis(200);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("listing the processes: {0}")]
    List(#[from] std::io::Error),
    #[error("the process {0} of a pod still runs")]
    Runs(i32),
}

/// Where a process is in the hierarchy of control groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Place {
    /// Below the kubelet's own group.
    Pod,
    /// Below such a group elsewhere: of a kubelet with another root, or of one in a container.
    Nested,
    Other,
}

fn locate(proc: &Path, pid: i32) -> Place {
    let groups = fs::read_to_string(proc.join(format!("{pid}/cgroup"))).unwrap_or_default();
    let mut paths = groups.lines().filter_map(|line| line.splitn(3, ':').nth(2));
    if !groups.contains("kubepods") || super::Process::at(proc, pid).is_none() {
        Place::Other
    } else if paths.any(|path| path.starts_with("/kubepods")) {
        Place::Pod
    } else {
        Place::Nested
    }
}

fn list(proc: &Path, place: Place) -> Result<Vec<i32>, Error> {
    let pids = fs::read_dir(proc)?
        .flatten()
        .filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Ok(pids.filter(|pid| locate(proc, *pid) == place).collect())
}

/// Sends SIGTERM to the processes of all pods, and SIGKILL after the grace. Succeeds only if none is left.
pub fn end(proc: &Path, grace: Duration) -> Result<(), Error> {
    end_some(proc, grace, &|_| true)
}

/// As [`end`], for the pods with these uids.
pub fn end_pods(proc: &Path, grace: Duration, uids: &[&str]) -> Result<(), Error> {
    end_some(proc, grace, &|pid| {
        let groups = fs::read_to_string(proc.join(format!("{pid}/cgroup"))).unwrap_or_default();
        find_pod(&groups).is_some_and(|uid| uids.contains(&&*uid))
    })
}

/// As [`end`], for those processes of pods that `is_meant` chooses.
pub(super) fn end_some(
    proc: &Path,
    grace: Duration,
    is_meant: &dyn Fn(i32) -> bool,
) -> Result<(), Error> {
    end_with(proc, [grace, KILLED], is_meant, |pid, signal| {
        // A process that cannot be signalled stays in the list.
        let _ = signal_if(pid, signal, || {
            locate(proc, pid) == Place::Pod && is_meant(pid)
        });
    })
}

/// The path on this node of a directory that a running container of the pod with this uid has: one of the kubelet's mounts
/// for that pod, or `host_path`.
pub fn find_directory(
    proc: &Path,
    uid: &str,
    directory: &str,
    host_path: Option<&str>,
) -> Option<PathBuf> {
    let identify = |path: &Path| path.metadata().ok().map(|found| (found.dev(), found.ino()));
    let processes = fs::read_dir(proc).ok()?.flatten().map(|entry| entry.path());
    let mut own = processes.filter(|process| {
        let groups = fs::read_to_string(process.join("cgroup")).unwrap_or_default();
        find_pod(&groups).is_some_and(|pod| pod == uid)
    });
    let wanted = own.find_map(|process| identify(&process.join(format!("root{directory}"))))?;
    let all = mounts::all(&proc_text::read(proc.join("self/mountinfo")).ok()?);
    let points = all
        .iter()
        .map(|one| &*one.point)
        .filter(|point| point.contains(uid));
    let mut paths = points
        .chain(host_path)
        .filter_map(|path| fs::canonicalize(path).ok());
    paths.find(|path| identify(path) == Some(wanted))
}

/// The processes of this node's pods.
pub(super) fn list_processes(proc: &Path) -> Result<Vec<i32>, Error> {
    list(proc, Place::Pod)
}

fn end_with(
    proc: &Path,
    [grace, killed]: [Duration; 2],
    is_meant: &dyn Fn(i32) -> bool,
    send: impl Fn(i32, Signal),
) -> Result<(), Error> {
    let list_meant = |place| {
        let mut pids = list(proc, place)?;
        pids.retain(|pid| is_meant(*pid));
        Ok::<_, Error>(pids)
    };
    list_meant(Place::Pod)?
        .into_iter()
        .for_each(|pid| send(pid, Signal::TERM));
    wait::until(wait::deadline(grace), BETWEEN, || {
        list_meant(Place::Pod).map(|left| left.is_empty().then_some(()))
    })?;
    wait::until(wait::deadline(killed), BETWEEN, || {
        let left = list_meant(Place::Pod)?;
        left.iter().for_each(|pid| send(*pid, Signal::KILL));
        Ok::<_, Error>(left.is_empty().then_some(()))
    })?;
    let left = [list_meant(Place::Pod)?, list_meant(Place::Nested)?].concat();
    left.first().map_or(Ok(()), |pid| Err(Error::Runs(*pid)))
}

#[cfg(test)]
pub(super) mod tests {
    use std::cell::RefCell;

    use super::*;

    pub(crate) fn start(proc: &Path, pid: i32, group: &str) {
        let directory = proc.join(pid.to_string());
        fs::create_dir(&directory).unwrap();
        fs::write(
            directory.join("stat"),
            format!("{pid} (it) S{}", " 1".repeat(20)),
        )
        .unwrap();
        fs::write(directory.join("cgroup"), format!("0::{group}\n")).unwrap();
    }

    #[test]
    fn a_directory_is_found_only_in_the_pod_that_is_meant() {
        let proc = tempfile::tempdir().unwrap();
        let uids = ["1", "2"].map(|digit| format!("00000000-0000-0000-0000-00000000000{digit}"));
        for (pid, uid) in (1..).zip([&uids[0], &uids[1]]) {
            start(proc.path(), pid, &format!("/kubepods/pod{uid}/c"));
        }
        let [other, volume] = ["token", "volume"].map(|name| proc.path().join(&uids[1]).join(name));
        for directory in [
            &other,
            &volume,
            &proc.path().join("2/root"),
            &proc.path().join("self"),
        ] {
            fs::create_dir_all(directory).unwrap();
        }
        std::os::unix::fs::symlink(&volume, proc.path().join("2/root/copy")).unwrap();
        let lines = [&other, &volume]
            .map(|point| format!("9 1 7:0 / {} rw - ext4 a rw\n", point.display()));
        fs::write(proc.path().join("self/mountinfo"), lines.concat()).unwrap();
        let found = uids.map(|uid| {
            find_directory(
                proc.path(),
                &uid,
                "/copy",
                volume.to_str().filter(|_| uid.ends_with('1')),
            )
        });
        assert_eq!(found, [None, Some(volume)]);
    }

    /// Process 1 ends by SIGTERM, 2 by SIGKILL, and no other one at all. Process 4 is not meant.
    fn end_all(groups: &[&str]) -> (Result<(), Error>, Vec<(i32, Signal)>) {
        let (proc, sent) = (tempfile::tempdir().unwrap(), RefCell::new(Vec::new()));
        (1..)
            .zip(groups)
            .for_each(|(pid, group)| start(proc.path(), pid, group));
        let result = end_with(
            proc.path(),
            [Duration::ZERO; 2],
            &|pid| pid != 4,
            |pid, signal| {
                sent.borrow_mut().push((pid, signal));
                if [(1, Signal::TERM), (2, Signal::KILL)].contains(&(pid, signal)) {
                    fs::remove_dir_all(proc.path().join(pid.to_string())).unwrap();
                }
            },
        );
        let mut sent = sent.into_inner();
        sent.sort_by_key(|(pid, _)| *pid);
        (result, sent)
    }

    const PODS: [&str; 2] = [
        "/kubepods.slice/kubepods-pod1.slice/cri-containerd-1.scope",
        "/kubepods/pod2/2",
    ];

    #[test]
    fn containers_get_sigterm_first_and_no_other_process_gets_a_signal() {
        let (result, sent) = end_all(&[PODS[0], PODS[1], "/system.slice/ssh.service", PODS[0]]);
        assert!(result.is_ok());
        assert_eq!(
            sent,
            [(1, Signal::TERM), (2, Signal::TERM), (2, Signal::KILL)]
        );
    }

    #[test]
    fn a_process_that_outlives_its_kill_or_belongs_to_another_kubelet_is_reported() {
        let (result, _) = end_all(&[PODS[0], PODS[1], PODS[1]]);
        assert!(matches!(result, Err(Error::Runs(3))));
        let (result, sent) = end_all(&["/lxc.payload.one/kubepods/pod1/1"]);
        assert!(matches!(result, Err(Error::Runs(1))) && sent.is_empty());
    }
}
