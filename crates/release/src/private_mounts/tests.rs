//! Which mounts stay, from lines as the kernel writes them, and what a release does about them in real mount
//! namespaces. Those end with the processes and the thread that are in them.

use std::os::linux::fs::MetadataExt;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::thread;
use std::time::Instant;

use nix::sched::{CloneFlags, unshare};

use super::super::EarlierRelease;
use super::super::tests::{QUICK, TestNode, release};
use super::*;

const VOLUME: Device = (147, 0);

/// The host's `/` is shared, as systemd makes it.
const HOST: &str = "21 1 98:0 / / rw shared:1 - ext4 /dev/vda rw\n\
                    40 21 147:0 / /mnt/drbd0 rw shared:9 - ext4 /dev/drbd0 rw\n";

fn staying(list: &str, host: &str) -> Vec<String> {
    let host: Vec<Mount> = host.lines().filter_map(Mount::parse).collect();
    stay(list, &host, &[VOLUME].into())
}

#[test]
fn a_pods_private_mount_stays_and_propagated_mounts_follow_the_host() {
    let copy = |parent: &str| {
        format!(
            "300 299 0:55 / / rw - overlay overlay rw\n\
             301 300 98:0 / /host rw {parent}- ext4 /dev/vda rw\n\
             302 301 147:0 / /host/mnt/drbd0 rw - ext4 /dev/drbd0 rw\n"
        )
    };
    assert_eq!(staying(&copy(""), HOST), ["/host/mnt/drbd0"]);
    assert_eq!(staying(&copy("shared:77 "), HOST), ["/host/mnt/drbd0"]);
    for follows in ["master:1 ", "shared:1 ", "shared:77 master:1 "] {
        assert!(staying(&copy(follows), HOST).is_empty(), "{follows}");
    }
    // The host does not unmount it a second time.
    let unmounted = HOST.lines().next().unwrap();
    assert_eq!(staying(&copy("master:1 "), unmounted), ["/host/mnt/drbd0"]);
    // If the host's mounts are private, an unmount reaches nothing else.
    let private = HOST.replace("shared:1 ", "");
    assert_eq!(staying(&copy(""), &private), ["/host/mnt/drbd0"]);
}

#[test]
fn a_pods_bind_mount_stays_although_its_parent_follows_the_host() {
    let list = "300 1 98:0 / / rw master:1 - ext4 /dev/vda rw\n\
                302 300 147:0 /k8sd /srv/look rw - ext4 /dev/drbd0 rw\n\
                303 300 147:1 / /srv/other rw - ext4 /dev/drbd1 rw\n";
    assert_eq!(staying(list, HOST), ["/srv/look"]);
    // A copy of a part of the host's tree has the same place under another name.
    let list = "300 1 0:55 / / rw - overlay overlay rw\n\
                301 300 98:0 /mnt /m rw master:1 - ext4 /dev/vda rw\n\
                302 301 147:0 / /m/drbd0 rw - ext4 /dev/drbd0 rw\n";
    assert!(staying(list, HOST).is_empty());
}

#[test]
fn only_mounts_on_top_of_the_volume_are_unmounted_before_it() {
    // The volume covers the mount of number 301, to which no path leads any more.
    let list = "300 1 0:55 / / rw - overlay overlay rw\n\
                301 300 0:59 / /host/mnt/drbd0/covered rw - tmpfs tmpfs rw\n\
                302 300 147:0 / /host/mnt/drbd0 rw - ext4 /dev/drbd0 rw\n\
                303 302 0:60 / /host/mnt/drbd0/a\\040b rw - tmpfs tmpfs rw\n\
                304 300 0:61 / /host/mnt/drbd01 rw - tmpfs tmpfs rw\n";
    let volumes = [VOLUME].into();
    assert_eq!(
        to_unmount(list, &volumes).unwrap(),
        ["/host/mnt/drbd0/a b", "/host/mnt/drbd0"].map(Path::new)
    );
    let root = "300 1 147:0 /x / rw - ext4 /dev/drbd0 rw\n301 300 0:5 / /proc rw - proc proc rw\n";
    assert!(to_unmount(root, &volumes).is_err());
}

#[test]
fn a_pod_is_known_by_its_control_group_and_named_by_the_kubelets_logs() {
    let uid = "0f3a9c1e-5a52-4c62-8a3b-6f2a0d6c1b11";
    let systemd = format!(
        "0::/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-pod{}.slice/cri-containerd-1a.scope\n",
        uid.replace('-', "_")
    );
    let cgroupfs = format!("1:name=systemd:/kubepods/burstable/pod{uid}/1a2b\n");
    for groups in [systemd, cgroupfs] {
        assert_eq!(find_pod(&groups).as_deref(), Some(uid), "{groups}");
    }
    for groups in [
        "0::/system.slice/podman.service\n",
        "0::/kubepods.slice\n",
        "",
    ] {
        assert_eq!(find_pod(groups), None, "{groups}");
    }
    let dir = tempfile::tempdir().unwrap();
    for name in [
        "kube-system_dns_77",
        &format!("default_node-debugger_{uid}"),
    ] {
        fs::create_dir(dir.path().join(name)).unwrap();
    }
    assert_eq!(
        name_of(dir.path(), uid).as_deref(),
        Some("default/node-debugger")
    );
    assert_eq!(name_of(dir.path(), "88"), None);
    assert_eq!(name_of(&dir.path().join("none"), uid), None);
}

/// A node with a mounted volume, in a mount namespace of its own that the release takes for the host's.
struct Host {
    node: TestNode,
    volume: PathBuf,
}

impl Host {
    fn new() -> Self {
        let node = TestNode::new();
        let volume = node.at("mnt/drbd0");
        // `/` is like this on a node: a copy of it follows its mounts, unless it was made private.
        shell(
            r#"mount -t tmpfs host "$0/mnt" && mount --make-shared "$0/mnt" && mkdir "$0/mnt/drbd0" &&
            mount -t tmpfs volume "$0/mnt/drbd0" && mkdir "$0/mnt/drbd0/k8s-dqlite""#,
            &node.at(""),
        );
        // The directory of this thread, not of the process.
        let this = format!("/proc/self/task/{}", nix::unistd::gettid());
        fs::remove_dir_all(node.at("proc/self")).unwrap();
        for name in ["self", "1"] {
            let this = fs::canonicalize(&this).unwrap();
            symlink(this, node.at("proc").join(name)).unwrap();
        }
        let device = fs::metadata(&volume).unwrap().st_dev();
        let gate = node.at("run/systemd/generator/snap.k8s.k8s-dqlite.service.d");
        fs::create_dir_all(&gate).unwrap();
        let ask = format!(
            "[Service]\nExecCondition=:+/usr/bin/two-node-ha gate --minor {}\n",
            nix::sys::stat::minor(device)
        );
        fs::write(gate.join("50-two-node-ha.conf"), ask).unwrap();
        Self { node, volume }
    }

    /// Starts a process in a mount namespace of its own, and waits until it sleeps there.
    fn starts(&mut self, program: &str, args: &[&str]) -> i32 {
        let pid = self.node.starts(Command::new(program).args(args));
        let name = PathBuf::from(format!("/proc/{pid}/comm"));
        let until = Instant::now() + Duration::from_secs(20);
        while fs::read_to_string(&name).unwrap() != "sleep\n" {
            assert!(Instant::now() < until, "{program} {args:?} does not begin");
            thread::sleep(QUICK.between);
        }
        pid
    }

    fn copies(&self, pid: i32) -> usize {
        let list = fs::read_to_string(format!("/proc/{pid}/mountinfo")).unwrap();
        let device = fs::metadata(&self.volume).unwrap().st_dev();
        let (major, minor) = (nix::sys::stat::major(device), nix::sys::stat::minor(device));
        list.matches(&format!(" {major}:{minor} ")).count()
    }

    /// Major number 0 is that of file systems without a device, such as these.
    fn release(&self) {
        release(&self.node.paths, EarlierRelease::Unknown, 0);
    }
}

fn shell(script: &str, argument: &Path) {
    let done = Command::new("sh")
        .args(["-ec", script])
        .arg(argument)
        .status();
    assert!(done.unwrap().success(), "{script}");
}

/// Runs a test in a mount namespace of its own, which takes all mounts along when it ends.
fn among_own_mounts(test: impl FnOnce() + Send + 'static) {
    // A skip is reported under the name of its thread.
    let name = thread::current().name().unwrap_or_default().to_owned();
    let test = thread::Builder::new().name(name).spawn(move || {
        if let Err(error) = unshare(CloneFlags::CLONE_NEWNS) {
            two_node_ha_sample::skip::report(&format!(
                "only root may make a mount namespace here ({error})"
            ));
            return;
        }
        shell("mount --make-rprivate /", Path::new("/"));
        test();
    });
    if let Err(panic) = test.unwrap().join() {
        std::panic::resume_unwind(panic);
    }
}

const PRIVATE: [&str; 5] = ["--mount", "--propagation", "private", "sleep", "1000"];

#[test]
fn a_private_copy_of_the_volumes_mount_is_unmounted_where_it_is_and_its_process_lives_on() {
    among_own_mounts(|| {
        let mut host = Host::new();
        let pod = host.starts("unshare", &PRIVATE);
        let service = ["--mount", "--propagation", "slave", "sleep", "1000"];
        let service = host.starts("unshare", &service);
        assert_eq!((host.copies(pod), host.copies(service)), (1, 1));
        host.release();
        assert_eq!(host.copies(pod), 0, "it keeps the device in use");
        assert!(host.node.alive(pod) && host.node.alive(service));
        // Pacemaker's mount, and the one that goes with it.
        let own = nix::unistd::gettid().as_raw();
        assert_eq!((host.copies(own), host.copies(service)), (1, 1));
        let volume = host.volume.clone();
        shell(r#"umount "$0""#, &volume);
        assert_eq!(
            fs::read_to_string(format!("/proc/{service}/mountinfo"))
                .unwrap()
                .matches(" - tmpfs volume ")
                .count(),
            0
        );
    });
}

#[test]
fn a_container_with_a_path_on_the_volume_is_killed_although_it_has_no_file_open() {
    among_own_mounts(|| {
        let mut host = Host::new();
        let layer = host.node.at("layer").display().to_string();
        fs::create_dir(&layer).unwrap();
        let script = r#"mount --bind "$0" "$1" && exec sleep 1000"#;
        let containers = ["", "k8s-dqlite"].map(|below| {
            let path = host.volume.join(below).display().to_string();
            host.starts("unshare", &["--mount", "sh", "-c", script, &path, &layer])
        });
        host.release();
        assert_eq!(containers.map(|pid| host.node.alive(pid)), [false; 2]);
    });
}

#[test]
fn only_the_processes_that_use_a_private_mount_are_ended() {
    among_own_mounts(|| {
        let mut host = Host::new();
        let pod = host.starts("unshare", &PRIVATE);
        let namespace = format!("--mount=/proc/{pod}/ns/mnt");
        let volume = host.volume.display().to_string();
        let script = r#"cd "$0" && exec sleep 1000"#;
        let inside = host.starts("nsenter", &[&namespace, "sh", "-c", script, &volume]);
        host.release();
        assert!(!host.node.alive(inside));
        assert!(host.node.alive(pod));
        assert_eq!(host.copies(pod), 0);
    });
}

#[test]
fn a_copy_that_the_kernel_does_not_unmount_ends_with_the_processes_that_see_it() {
    among_own_mounts(|| {
        let users = Command::new("unshare")
            .args(["--map-root-user", "true"])
            .output();
        if !users.unwrap().status.success() {
            two_node_ha_sample::skip::report("no user namespace may be made here");
            return;
        }
        let mut host = Host::new();
        // Mounts that were copied into a user namespace are locked to each other (mount_namespaces(7)).
        let locked = [&["--map-root-user"], &PRIVATE[..]].concat();
        let pod = host.starts("unshare", &locked);
        let other = host.starts(
            "unshare",
            &["--mount", "--propagation", "slave", "sleep", "1000"],
        );
        host.release();
        assert!(!host.node.alive(pod));
        assert!(host.node.alive(other));
    });
}

#[test]
fn a_second_host_mount_goes_with_its_users_and_pacemakers_mount_stays() {
    among_own_mounts(|| {
        let mut host = Host::new();
        let look = host.node.at("look");
        fs::create_dir(&look).unwrap();
        let bind = r#"mount --bind "$0/mnt/drbd0/k8s-dqlite" "$0/look""#;
        shell(bind, &host.node.at(""));
        let own = nix::unistd::gettid().as_raw();
        assert_eq!(host.copies(own), 2);
        let shell = r#"cd "$0" && exec sleep 1000"#;
        let on_it = host.starts("sh", &["-c", shell, &look.display().to_string()]);
        host.release();
        assert!(!host.node.alive(on_it));
        assert_eq!(host.copies(own), 1, "it keeps the device in use");
        let mounted = fs::read_to_string(format!("/proc/{own}/mountinfo")).unwrap();
        let volume = format!(" {} ", host.volume.display());
        assert!(mounted.contains(&volume), "it is Pacemaker's to unmount");
    });
}
