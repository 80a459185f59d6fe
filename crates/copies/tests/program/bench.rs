//! Test environment: a node below its own root directory, with file systems in a mount namespace that ends with the
//! test's thread.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use two_node_ha_config::{Host, parse};
use two_node_ha_copies::Copies;
use two_node_ha_sample::NODES_UNFENCED;

/// The copies of a node whose backing file `/srv/drbd0` lies below `root`.
pub fn of_file(root: &Path) -> Copies {
    open(root, "backing_file = \"/srv/drbd0\"")
}

/// The copies of a node with this backing device.
pub fn of_device(root: &Path, device: &Path) -> Copies {
    let dev = root.join("dev");
    fs::create_dir_all(&dev).unwrap();
    std::os::unix::fs::symlink(device, dev.join("disk")).unwrap();
    open(root, "backing_device = \"/dev/disk\"")
}

fn open(root: &Path, volume: &str) -> Copies {
    let text = format!("{NODES_UNFENCED}[volume]\n{volume}\n");
    let config = parse(&text, "test", Host::Any).unwrap();
    Copies::open(&config, root)
}

/// Moves this thread into its own mount namespace, with its own `/dev/shm`: a directory that is mounted on cannot be
/// removed. The mounts, their loop devices and their files end with the thread. Returns false, with a message, if the
/// system does not allow that.
pub fn own_mounts() -> bool {
    let none: Option<&str> = None;
    let flags = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    let tmpfs = Some("tmpfs");
    let done = unshare(CloneFlags::CLONE_NEWNS)
        .and_then(|()| mount(none, "/", none, flags, none))
        .and_then(|()| mount(tmpfs, "/dev/shm", tmpfs, MsFlags::empty(), none));
    if let Err(error) = done {
        two_node_ha_sample::skip::report(&format!("no mount namespace may be made here ({error})"));
    }
    done.is_ok()
}

/// Runs a program that must succeed.
pub fn run(program: &str, args: &[&str]) -> String {
    let output = Command::new(program).args(args).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{program} {args:?}: {error}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Mounts a new file system at `root/srv`. Returns false, with a message, if the kernel does not support it.
pub fn file_system(root: &Path, kind: &str, size: u64) -> bool {
    let (image, at) = (root.join("fs.img"), root.join("srv"));
    File::create(&image).unwrap().set_len(size).unwrap();
    run(&format!("mkfs.{kind}"), &["-q", text(&image)]);
    fs::create_dir(&at).unwrap();
    let mounted = Command::new("mount")
        .args(["-t", kind, "-o", "loop", text(&image), text(&at)])
        .status()
        .is_ok_and(|status| status.success());
    if !mounted {
        two_node_ha_sample::skip::report(&format!("{kind} cannot be mounted here"));
    }
    mounted
}

pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// A loop device that is detached when dropped.
pub struct Loop(pub PathBuf);

impl Loop {
    pub fn over(file: &Path) -> Self {
        Self(run("losetup", &["--find", "--show", text(file)]).into())
    }
}

impl Drop for Loop {
    fn drop(&mut self) {
        let _ = Command::new("losetup").arg("-d").arg(&self.0).status();
    }
}

/// Data in which each block of 4 KiB differs from its neighbours, and every third block is zero.
pub fn pattern(size: usize) -> Vec<u8> {
    let mut bytes = vec![0; size];
    for (index, block) in bytes.chunks_mut(4096).enumerate() {
        if index % 3 != 0 {
            block.fill(u8::try_from(index % 251 + 1).unwrap());
        }
    }
    bytes
}
