//! Releases with real processes, below a scratch root whose `/proc` has only these processes.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use two_node_ha_host::mounts::DRBD_MAJOR;
use two_node_ha_node::Paths;

use super::holders::{HolderKind, scan};
use super::{EarlierRelease, LogThread, Patience, release_volume};

pub(super) const QUICK: Patience = Patience {
    agent: Duration::from_millis(100),
    other: Duration::from_millis(300),
    between: Duration::from_millis(10),
    scan: Duration::from_secs(60),
    again: Duration::from_millis(50),
};

const VOLUME: &str = "40 21 147:0 / /mnt/drbd0 rw,relatime - ext4 /dev/drbd0 rw\n";

/// Runs a release to its end. `major` is the major number of the volume's device.
pub(super) fn release(paths: &Paths, before: EarlierRelease, major: u32) {
    release_volume(paths, before, &LogThread::start(), QUICK, major);
}

pub(super) struct TestNode {
    dir: tempfile::TempDir,
    pub(super) paths: Paths,
    children: Vec<Child>,
}

impl Drop for TestNode {
    fn drop(&mut self) {
        for child in &mut self.children {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl TestNode {
    /// The volume is mounted. The link of k8s-dqlite leads to it, that of k8sd to the spare directory.
    pub(super) fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let node = Self {
            paths: Paths::rooted(dir.path().to_path_buf()),
            dir,
            children: Vec::new(),
        };
        for path in [
            "proc/self",
            "run/two-node-ha",
            "mnt/drbd0/k8s-dqlite",
            "var/lib/two-node-ha/spare/k8sd",
            "var/snap/k8s/common/var/lib/k8sd",
        ] {
            fs::create_dir_all(node.at(path)).unwrap();
        }
        let lib = node.at("var/snap/k8s/common/var/lib");
        symlink(node.at("mnt/drbd0/k8s-dqlite"), lib.join("k8s-dqlite")).unwrap();
        symlink(
            node.at("var/lib/two-node-ha/spare/k8sd"),
            lib.join("k8sd/state"),
        )
        .unwrap();
        node.mounts(VOLUME);
        fs::write(node.paths.token(), "").unwrap();
        node
    }

    pub(super) fn at(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn mounts(&self, list: &str) {
        fs::write(self.at("proc/self/mountinfo"), list).unwrap();
    }

    /// Starts a program with this name that only SIGKILL ends.
    fn run(&mut self, name: &str, prepare: impl FnOnce(&mut Command)) -> i32 {
        let bin = self.at("bin").join(self.children.len().to_string());
        fs::create_dir_all(&bin).unwrap();
        symlink("/bin/sh", bin.join(name)).unwrap();
        let mut command = Command::new(bin.join(name));
        command
            .args(["-c", "trap '' TERM INT HUP QUIT; read never"])
            .stdin(Stdio::piped());
        prepare(&mut command);
        self.starts(&mut command)
    }

    /// Starts a process that the release sees.
    pub(super) fn starts(&mut self, command: &mut Command) -> i32 {
        let child = command.spawn().unwrap();
        let pid = i32::try_from(child.id()).unwrap();
        self.children.push(child);
        symlink(
            format!("/proc/{pid}"),
            self.at("proc").join(pid.to_string()),
        )
        .unwrap();
        pid
    }

    /// Adds a process to `/proc` that nothing can kill.
    fn ghost(&self, pid: i32, cgroup: &str, holds: &Path) -> PathBuf {
        let dir = self.at("proc").join(pid.to_string());
        fs::create_dir_all(dir.join("fd")).unwrap();
        let stat = format!("{pid} (ghost) D 1 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 77 0 0");
        fs::write(dir.join("stat"), stat).unwrap();
        fs::write(dir.join("comm"), "ghost\n").unwrap();
        fs::write(dir.join("cgroup"), cgroup).unwrap();
        symlink(holds, dir.join("cwd")).unwrap();
        dir
    }

    pub(super) fn alive(&mut self, pid: i32) -> bool {
        let child = self
            .children
            .iter_mut()
            .find(|child| i32::try_from(child.id()) == Ok(pid));
        child.unwrap().try_wait().unwrap().is_none()
    }

    fn release(&self) -> Duration {
        let began = Instant::now();
        release(&self.paths, EarlierRelease::Unknown, DRBD_MAJOR);
        began.elapsed()
    }

    /// Starts a release on a thread of its own.
    fn start_release(&self) -> JoinHandle<()> {
        let paths = self.paths.clone();
        thread::spawn(move || release(&paths, EarlierRelease::Unknown, DRBD_MAJOR))
    }

    /// The kind of each holder.
    fn found(&self) -> Vec<(i32, HolderKind)> {
        let found = scan(&self.paths, DRBD_MAJOR).unwrap().holders;
        found
            .iter()
            .map(|one| (one.process.pid, one.kind))
            .collect()
    }
}

#[test]
fn the_token_goes_and_with_nobody_there_that_is_all() {
    let node = TestNode::new();
    let took = node.release();
    assert!(!node.paths.token().exists());
    // One clean scan is not enough: systemd may be about to start something.
    assert!(took >= QUICK.between, "{took:?}");
}

#[test]
fn a_run_directory_that_cannot_be_changed_stops_nothing() {
    let mut node = TestNode::new();
    // A directory in its place cannot be unlinked.
    fs::remove_file(node.paths.token()).unwrap();
    fs::create_dir(node.paths.token()).unwrap();
    let store = node.run("k8s-dqlite", |_| {});
    node.release();
    assert!(!node.alive(store));
}

#[test]
fn a_database_is_killed_at_once_whatever_it_ignores_and_wherever_it_was_started_from() {
    let mut node = TestNode::new();
    let on_volume = node.at("mnt/drbd0/k8s-dqlite/open-1");
    let on_spare = node.at("var/lib/two-node-ha/spare/k8sd/open-1");
    let store = node.run("k8s-dqlite", |c| {
        c.stdout(File::create(&on_volume).unwrap());
    });
    let k8sd = node.run("k8sd", |c| {
        c.stdout(File::create(&on_spare).unwrap());
    });
    // A program with another name that uses dqlite.
    let demo = node.run("dqlite-demo", |c| {
        c.stdout(File::options().append(true).open(&on_volume).unwrap());
    });
    // This program has not opened its files yet.
    let begun = node.run("k8s-dqlite", |_| {});
    assert!(
        node.found()
            .iter()
            .all(|(_, who)| *who == HolderKind::Writer)
    );
    let patient = Patience {
        other: Duration::from_secs(120),
        ..QUICK
    };
    let (began, log) = (Instant::now(), LogThread::start());
    release_volume(
        &node.paths,
        EarlierRelease::Unknown,
        &log,
        patient,
        DRBD_MAJOR,
    );
    for pid in [store, k8sd, demo, begun] {
        assert!(!node.alive(pid), "{pid}");
    }
    assert!(began.elapsed() < patient.other, "they had a grace period");
}

#[test]
fn other_processes_on_the_volume_are_killed_after_a_grace_period() {
    let mut node = TestNode::new();
    let volume = node.at("mnt/drbd0");
    let shell = node.run("bash", |c| {
        c.current_dir(&volume);
    });
    assert_eq!(node.found(), [(shell, HolderKind::Other)]);
    let took = node.release();
    assert!(!node.alive(shell));
    assert!(took >= QUICK.other, "{took:?}");
}

#[test]
fn a_process_on_another_drbd_device_is_left_alone() {
    let mut node = TestNode::new();
    fs::create_dir_all(node.at("var/lib/kubelet/pods/1/mount")).unwrap();
    let other = "41 21 147:1000 / /var/lib/kubelet/pods/1/mount rw - ext4 /dev/drbd1000 rw\n";
    node.mounts(&format!("{VOLUME}{other}"));
    let volume = node.at("var/lib/kubelet/pods/1/mount");
    let pod = node.run("postgres", |c| {
        c.current_dir(&volume);
    });
    assert_eq!(node.found(), []);
    node.release();
    assert!(node.alive(pod));
    // If no link leads to the volume, each DRBD device may be the volume.
    let state = node.at("var/snap/k8s/common/var/lib/k8s-dqlite");
    fs::remove_file(state).unwrap();
    assert_eq!(node.found(), [(pod, HolderKind::Other)]);
}

#[test]
fn a_device_of_drbds_with_nothing_but_links_and_the_spare_on_it_is_not_taken_for_the_volume() {
    let mut node = TestNode::new();
    let other = "41 21 147:1 / /var rw - ext4 /dev/drbd1 rw\n";
    node.mounts(&format!("{VOLUME}{other}"));
    let snaps = node.at("var/snap");
    node.run("bash", |c| {
        c.current_dir(&snaps);
    });
    assert_eq!(node.found(), []);
}

#[test]
fn a_reader_on_this_nodes_own_disk_is_left_alone() {
    let mut node = TestNode::new();
    let spare = node.at("var/lib/two-node-ha/spare/k8sd");
    fs::write(spare.join("info.yaml"), "").unwrap();
    let reader = node.run("less", |c| {
        c.stdout(File::open(spare.join("info.yaml")).unwrap());
    });
    let shell = node.run("bash", |c| {
        c.current_dir(&spare);
    });
    node.mounts("");
    node.release();
    assert!(node.alive(reader) && node.alive(shell));
}

#[test]
fn the_agent_may_end_its_step_and_is_killed_where_it_does_not() {
    let node = TestNode::new();
    let group = "0::/system.slice/two-node-ha-k8s.service\n";
    let gone = node.ghost(99_999_991, group, &node.at("mnt/drbd0"));
    let other = "0::/system.slice/two-node-ha-k8s.services\n";
    node.ghost(99_999_992, other, &node.at("mnt/drbd0"));
    assert_eq!(
        node.found(),
        [
            (99_999_991, HolderKind::Agent),
            (99_999_992, HolderKind::Other)
        ]
    );
    // Its working directory is above the volume, not on it.
    fs::remove_dir_all(node.at("proc/99999992")).unwrap();
    fs::remove_file(gone.join("cwd")).unwrap();
    symlink(node.at("mnt"), gone.join("cwd")).unwrap();
    assert_eq!(node.found(), []);
}

#[test]
fn a_release_waits_while_an_unkillable_process_uses_the_volume() {
    let node = TestNode::new();
    let ghost = node.ghost(99_999_993, "0::/x\n", &node.at("mnt/drbd0/k8s-dqlite"));
    let running = node.start_release();
    thread::sleep(QUICK.other * 3);
    assert!(!running.is_finished(), "it gave up");
    let words = scan(&node.paths, DRBD_MAJOR).unwrap().holders[0].to_string();
    assert!(
        words.contains("99999993 (ghost)") && words.contains("state D"),
        "{words}"
    );
    fs::remove_dir_all(ghost).unwrap();
    running.join().unwrap();
}

#[test]
fn a_release_does_not_end_while_the_mounts_cannot_be_seen() {
    let node = TestNode::new();
    fs::remove_file(node.at("proc/self/mountinfo")).unwrap();
    let running = node.start_release();
    thread::sleep(QUICK.between * 20);
    assert!(!running.is_finished(), "it took unknown for free");
    node.mounts("");
    running.join().unwrap();
}

/// A release kills all processes of a service, with systemd's hierarchy at `root`.
fn service(root: &str) {
    let mut node = TestNode::new();
    let group = node.at(root).join("system.slice/snap.k8s.k8sd.service");
    fs::create_dir_all(group.join("below")).unwrap();
    // Neither has the name or any file of a database.
    let helper = node.run("snap-exec", |_| {});
    let below = node.run("snap-helper", |_| {});
    let stranger = node.run("kubelet", |_| {});
    fs::write(group.join("cgroup.procs"), format!("{helper}\n")).unwrap();
    fs::write(group.join("below/cgroup.procs"), format!("{below}\n")).unwrap();
    let kubelet = group.with_file_name("snap.k8s.kubelet.service");
    fs::create_dir_all(&kubelet).unwrap();
    fs::write(kubelet.join("cgroup.procs"), format!("{stranger}\n")).unwrap();
    node.release();
    assert!(!node.alive(helper) && !node.alive(below));
    assert!(node.alive(stranger));
}

#[test]
fn every_process_of_a_databases_service_is_killed_on_cgroup_version_2() {
    service("sys/fs/cgroup");
}

#[test]
fn every_process_of_a_databases_service_is_killed_on_a_mixed_hierarchy() {
    service("sys/fs/cgroup/unified");
}

#[test]
fn every_process_of_a_databases_service_is_killed_on_cgroup_version_1() {
    service("sys/fs/cgroup/systemd");
}

#[test]
fn a_kernel_that_kills_a_whole_group_is_asked_to() {
    let node = TestNode::new();
    let group = node.at("sys/fs/cgroup/system.slice/snap.k8s.k8s-dqlite.service");
    fs::create_dir_all(&group).unwrap();
    fs::write(group.join("cgroup.kill"), "").unwrap();
    node.release();
    assert_eq!(fs::read_to_string(group.join("cgroup.kill")).unwrap(), "1");
}

#[test]
fn a_gate_is_waited_for_and_killed_only_if_it_hangs() {
    let mut node = TestNode::new();
    let group = node.at("sys/fs/cgroup/system.slice/snap.k8s.etcd.service");
    fs::create_dir_all(&group).unwrap();
    // By another process: a file that this one has written may be busy in a sibling thread's child.
    let program = node.at("two-node-ha");
    assert!(
        Command::new("cp")
            .arg("/bin/sh")
            .arg(&program)
            .status()
            .unwrap()
            .success()
    );
    let gate = node.starts(Command::new(program).stdin(Stdio::piped()));
    fs::write(group.join("cgroup.procs"), format!("{gate}\n")).unwrap();
    let left = super::cgroup::kill_all(&node.paths, &super::marks::units(&node.paths), true);
    assert_eq!(left, ["the gate of snap.k8s.etcd.service"]);
    node.release();
    assert!(!node.alive(gate));
}

#[test]
fn a_service_of_that_name_in_a_container_is_not_this_nodes() {
    let mut node = TestNode::new();
    let container = node.at("sys/fs/cgroup/machine.slice/machine-x.scope/system.slice");
    let group = container.join("snap.k8s.k8sd.service");
    fs::create_dir_all(&group).unwrap();
    let its = node.run("snap-exec", |_| {});
    fs::write(group.join("cgroup.procs"), format!("{its}\n")).unwrap();
    node.release();
    assert!(node.alive(its));
}

#[test]
fn a_program_of_dqlite_is_known_by_its_file_too_and_another_containers_is_not_ours() {
    let node = TestNode::new();
    fs::create_dir_all(node.at("proc/self/ns")).unwrap();
    symlink("pid:[1]", node.at("proc/self/ns/pid")).unwrap();
    for (namespace, found) in [("pid:[1]", true), ("pid:[2]", false)] {
        let pid = 99_999_994;
        let ghost = node.ghost(pid, "0::/x\n", Path::new("/"));
        symlink("/snap/k8s/1/bin/k8s-dqlite", ghost.join("exe")).unwrap();
        fs::create_dir(ghost.join("ns")).unwrap();
        symlink(namespace, ghost.join("ns/pid")).unwrap();
        let wanted: &[_] = if found {
            &[(pid, HolderKind::Writer)]
        } else {
            &[]
        };
        assert_eq!(node.found(), wanted, "{namespace}");
        fs::remove_dir_all(ghost).unwrap();
    }
}

#[test]
fn the_agent_that_writes_a_database_is_the_agent_and_so_is_what_it_runs() {
    let node = TestNode::new();
    let group = "0::/system.slice/two-node-ha-k8s.service/recovery\n";
    let file = node.at("mnt/drbd0/k8s-dqlite/open-1");
    let ghost = node.ghost(99_999_995, group, Path::new("/"));
    // The mode of such a link is that of a file that was opened for writing.
    symlink(&file, ghost.join("fd/3")).unwrap();
    assert_eq!(node.found(), [(99_999_995, HolderKind::Agent)]);
    fs::write(ghost.join("cgroup"), "0::/system.slice/x.service\n").unwrap();
    assert_eq!(node.found(), [(99_999_995, HolderKind::Writer)]);
}

#[test]
fn a_directory_of_the_volume_that_was_deleted_is_still_on_it() {
    let node = TestNode::new();
    let deleted = format!("{} (deleted)", node.at("mnt/drbd0").display());
    node.ghost(99_999_996, "0::/x\n", Path::new(&deleted));
    assert_eq!(node.found(), [(99_999_996, HolderKind::Other)]);
}

#[test]
fn an_agent_that_does_not_end_its_step_is_killed_after_its_time_and_not_before() {
    let mut node = TestNode::new();
    let pid = node.run("two-node-ha", |_| {});
    let real = node.at("proc").join(pid.to_string());
    let stat = fs::read_to_string(real.join("stat")).unwrap();
    fs::remove_file(&real).unwrap();
    let group = "0::/system.slice/two-node-ha-k8s.service\n";
    let seen = node.ghost(pid, group, &node.at("mnt/drbd0"));
    fs::write(seen.join("stat"), stat).unwrap();
    let began = Instant::now();
    let running = node.start_release();
    let limit = Duration::from_secs(60);
    while node.alive(pid) {
        assert!(began.elapsed() < limit, "it is not killed");
        thread::sleep(QUICK.between);
    }
    assert!(began.elapsed() >= QUICK.agent, "{:?}", began.elapsed());
    fs::remove_dir_all(seen).unwrap();
    running.join().unwrap();
}

#[test]
fn only_a_successful_exit_of_the_main_process_proves_a_complete_release() {
    assert_eq!(
        EarlierRelease::of(Some("exited"), Some("0")),
        EarlierRelease::Done
    );
    for (code, status) in [
        // The main process failed after the release, or panicked before it: systemd reports both alike.
        (Some("exited"), Some("1")),
        (Some("exited"), Some("101")),
        (Some("killed"), Some("KILL")),
        (Some("killed"), Some("0")),
        (Some("exited"), None),
        // The release was started by hand.
        (None, None),
    ] {
        assert_eq!(
            EarlierRelease::of(code, status),
            EarlierRelease::Unknown,
            "{code:?} {status:?}"
        );
    }
}

#[test]
fn a_second_release_still_kills_what_it_finds() {
    let mut node = TestNode::new();
    let store = node.run("k8s-dqlite", |_| {});
    release(&node.paths, EarlierRelease::Done, DRBD_MAJOR);
    assert!(!node.alive(store));
    assert!(!node.paths.token().exists());
}
