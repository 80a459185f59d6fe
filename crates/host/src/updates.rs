//! Updates of the cluster's packages that wait for a person: for their installation, or for a reboot after it.

use std::fs;
use std::path::Path;

use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};

/// The packages whose scripts would stop the cluster. Each has a unit of its name.
const PACKAGES: [&str; 3] = ["corosync", "corosync-qdevice", "pacemaker"];

pub fn find_conditions(paths: &Paths) -> Vec<Condition> {
    let (held, replaced, mut all) = (list_held(paths), list_replaced(paths), Vec::new());
    if !held.is_empty() {
        all.push(
            Kind::warning("updates-held", "The system is to be updated")
                .raise(format!(
                    "updates wait that are not installed unattended: {}",
                    held.join(", ")
                ))
                .with_remedy("update and reboot one node after the other"),
        );
    }
    if !replaced.is_empty() {
        all.push(
            Kind::warning("reboot-pending", "The system is to be updated")
                .raise(format!(
                    "old versions still run after an update: {}",
                    replaced.join(", ")
                ))
                .with_remedy("`reboot`, on one node after the other"),
        );
    }
    all
}

/// The packages that had an update when apt last ran.
fn list_held(paths: &Paths) -> Vec<&'static str> {
    let policy = fs::read_to_string(paths.apt_policy()).unwrap_or_default();
    let is_held = |name: &str| {
        let mut lines = policy
            .split_inclusive('\n')
            .skip_while(|line| line.strip_suffix(":\n") != Some(name))
            .skip(1);
        // apt may be writing the file, so only a whole line counts.
        let mut read = |field| {
            lines
                .next()?
                .trim_start()
                .strip_prefix(field)?
                .strip_suffix('\n')
                .filter(|version| *version != "(none)")
        };
        Some(read("Installed: ")? != read("Candidate: ")?)
    };
    PACKAGES
        .into_iter()
        .filter(|name| is_held(name) == Some(true))
        .collect()
}

/// The packages of which a program runs whose file is gone. Corosync may have left its unit's cgroup, so all processes count.
fn list_replaced(paths: &Paths) -> Vec<&'static str> {
    let processes = fs::read_dir(paths.at(Path::new("/proc")))
        .into_iter()
        .flatten()
        .flatten();
    let programs: Vec<_> = processes
        .filter_map(|one| fs::read_link(one.path().join("exe")).ok())
        .collect();
    let is_replaced = |name: &&str| {
        let program = if *name == "pacemaker" {
            "pacemakerd"
        } else {
            name
        };
        programs.contains(&format!("/usr/sbin/{program} (deleted)").into())
    };
    PACKAGES.into_iter().filter(is_replaced).collect()
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::*;

    #[test]
    fn an_update_is_named_until_it_is_installed_and_then_until_it_runs() {
        let root = tempfile::tempdir().unwrap();
        let (paths, at) = (Paths::rooted(root.path().into()), |path| {
            root.path().join(path)
        });
        for directory in [paths.state(), at("proc/7")] {
            fs::create_dir_all(directory).unwrap();
        }
        let find = |policy: &str| {
            fs::write(paths.apt_policy(), policy).unwrap();
            find_conditions(&paths)
        };
        let current = "corosync:\n  Installed: 3.1\n  Candidate: 3.1\ncorosync-qdevice:\n  Installed: (none)\n  Candidate: 3\n\
                       pacemaker:\n  Installed: 2.1\n  Candidate: 2.1\n";
        for cut in 0..=current.len() {
            assert_eq!(find(&current[..cut]), []);
        }
        let old = current.replace("Installed: 2.1", "Installed: 2.0");
        assert!(
            expect_raised("updates-held", &find(&old))
                .what
                .ends_with(": pacemaker")
        );
        std::os::unix::fs::symlink("/usr/sbin/pacemakerd (deleted)", at("proc/7/exe")).unwrap();
        assert!(
            expect_raised("reboot-pending", &find(current))
                .what
                .ends_with(": pacemaker")
        );
    }
}
