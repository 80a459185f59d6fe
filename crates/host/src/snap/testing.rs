//! An installed snap, for tests.

#![allow(clippy::unwrap_used)]

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use two_node_ha_node::Paths;

/// A node with revision 18 installed, whose services run these programs.
pub fn node(root: &Path, run: &[(&str, &str)]) -> Paths {
    let snap = root.join("snap/k8s");
    fs::create_dir_all(&snap).unwrap();
    symlink("18", snap.join("current")).unwrap();
    for (pid, (service, program)) in run.iter().enumerate() {
        let unit = format!("snap.k8s.{service}.service");
        let group = root.join("sys/fs/cgroup/system.slice").join(unit);
        fs::create_dir_all(&group).unwrap();
        fs::write(group.join("cgroup.procs"), format!("{}\n", 100 + pid)).unwrap();
        let process = root.join(format!("proc/{}", 100 + pid));
        fs::create_dir_all(&process).unwrap();
        symlink(program, process.join("exe")).unwrap();
    }
    Paths::rooted(root.to_path_buf())
}
