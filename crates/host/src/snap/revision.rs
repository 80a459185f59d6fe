//! Finds out from which revision of the snap each service runs, and which one is installed.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_node::Paths;

use super::installed::minor;

/// The places of systemd's control group hierarchy: version 2 alone, version 2 beside version 1, and version 1.
const GROUPS: [&str; 3] = [
    "/sys/fs/cgroup/system.slice",
    "/sys/fs/cgroup/unified/system.slice",
    "/sys/fs/cgroup/systemd/system.slice",
];

/// Shims are ignored: they survive a restart of containerd to keep their containers alive, so they may run from any
/// revision.
const SHIM: &str = "containerd-shim";

/// The snap's current revision. There is none while snapd replaces it.
pub fn installed(paths: &Paths, config: &Config) -> Option<String> {
    let current = paths.at(&directory(config)).join("current");
    let leads = fs::read_link(current).ok()?;
    leads.file_name()?.to_str().map(str::to_owned)
}

/// Whether each start of k8sd restarts Cilium, as it does from 1.36 on. snapd may be too busy to be asked.
pub fn restarts_network(paths: &Paths, config: &Config) -> bool {
    let text = fs::read_to_string(paths.at(&directory(config)).join("current/meta/snap.yaml"))
        .unwrap_or_default();
    let version = text.lines().find_map(|line| line.strip_prefix("version:"));
    version.and_then(|version| minor(version.trim().trim_matches(['"', '\'']))) >= Some(36)
}

/// The services that run from another revision than the installed one.
pub fn outdated(paths: &Paths, config: &Config) -> BTreeSet<String> {
    let Some(installed) = installed(paths, config) else {
        return BTreeSet::new();
    };
    let k8s = &config.k8s;
    let all = k8s.services.iter().chain(&k8s.datastore_services);
    let old = |service: &&String| {
        let programs = programs(paths, &k8s.unit(service));
        programs.iter().any(|program| {
            let revision = revision(program, &directory(config));
            revision.is_some_and(|revision| revision != installed.as_str())
        })
    };
    all.filter(old).cloned().collect()
}

fn directory(config: &Config) -> PathBuf {
    Path::new("/snap").join(&config.k8s.snap)
}

/// The revision in the path of a program: `17` in `/snap/k8s/17/bin/kubelet`.
fn revision<'a>(program: &'a Path, directory: &Path) -> Option<&'a OsStr> {
    if program.file_name()?.to_str()?.starts_with(SHIM) {
        return None;
    }
    let below = program.strip_prefix(directory).ok()?;
    below.components().next().map(|first| first.as_os_str())
}

/// The programs that the processes of a unit run.
fn programs(paths: &Paths, unit: &str) -> Vec<PathBuf> {
    let lists = GROUPS
        .iter()
        .map(|group| Path::new(group).join(unit).join("cgroup.procs"));
    let pids: String = lists
        .filter_map(|list| fs::read_to_string(paths.at(&list)).ok())
        .collect();
    let program = |pid: &str| {
        let link = Path::new("/proc").join(pid).join("exe");
        fs::read_link(paths.at(&link)).ok()
    };
    pids.lines().filter_map(program).collect()
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world;

    use super::*;
    use crate::snap::testing::node;

    #[test]
    fn services_started_before_and_after_a_refresh_are_distinguished() {
        let root = tempfile::tempdir().unwrap();
        let run = [
            ("k8s-dqlite", "/snap/k8s/17/bin/k8s-dqlite"),
            ("k8sd", "/snap/k8s/18/bin/k8s"),
            // This revision was already removed from the disk.
            ("kubelet", "/snap/k8s/16/bin/kubelet (deleted)"),
            ("containerd", "/snap/k8s/17/bin/containerd-shim-runc-v2"),
            ("kube-proxy", "/usr/bin/sleep"),
        ];
        let paths = node(root.path(), &run);
        let config = world::config();
        assert_eq!(installed(&paths, &config).as_deref(), Some("18"));
        let found: Vec<String> = outdated(&paths, &config).into_iter().collect();
        assert_eq!(found, ["k8s-dqlite", "kubelet"]);
        // During a refresh there is no revision to compare with.
        fs::remove_file(root.path().join("snap/k8s/current")).unwrap();
        assert!(outdated(&paths, &config).is_empty());
    }
}
