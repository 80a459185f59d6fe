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
    PACKAGES
        .into_iter()
        .filter(|name| has_update(&policy, name) == Some(true))
        .collect()
}

/// Whether `apt-get dist-upgrade` would update the package, by the output of `apt-cache policy`.
fn has_update(policy: &str, name: &str) -> Option<bool> {
    // apt may be writing the file, so only a whole line counts.
    let mut lines = policy
        .split_inclusive('\n')
        .filter_map(|line| line.strip_suffix('\n'))
        .skip_while(|line| line.strip_suffix(':') != Some(name))
        .skip(1)
        .take_while(|line| line.starts_with(' '))
        .map(|line| line.trim_start_matches([' ', '*']));
    let mut read = |field| {
        lines
            .next()?
            .strip_prefix(field)
            .filter(|version| *version != "(none)")
    };
    let (installed, candidate) = (read("Installed: ")?, read("Candidate: ")?);
    // The table has the newest version first, and below each its sources.
    let is_row = |line: &str, version| line.split(' ').next() == Some(version);
    let mut newer = lines
        .skip_while(|line| !is_row(line, candidate))
        .take_while(|line| !is_row(line, installed));
    // apt keeps back an update that Ubuntu is still phasing, unless it includes one for security. It does not show whether
    // this machine's turn has come, so such an update counts once it is for all.
    Some(!newer.next()?.contains("(phased ") || newer.any(|source| source.contains("-security/")))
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
        let current = "corosync:\n  Installed: 3.1\n  Candidate: 3.1\n  Version table:\n *** 3.1 500\n\
                       corosync-qdevice:\n  Installed: (none)\n  Candidate: 3\n  Version table:\n     3 500\n\
                       pacemaker:\n  Installed: 2.1\n  Candidate: 2.1\n  Version table:\n     2.1 500\n";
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

    /// apt 2.6 has printed this, and its `dist-upgrade` has kept corosync back and installed pacemaker.
    const PHASED: &str = "corosync:
  Installed: 3.1
  Candidate: 3.2
  Version table:
     3.2 500 (phased 0%)
        500 file:/mirror noble-updates/main amd64 Packages
 *** 3.1 500
        500 file:/mirror noble-security/main amd64 Packages
        100 /var/lib/dpkg/status
pacemaker:
  Installed: 2.1
  Candidate: 2.3
  Version table:
     2.3 500 (phased 0%)
        500 file:/mirror noble-updates/main amd64 Packages
     2.2 500
        500 file:/mirror noble-security/main amd64 Packages
 *** 2.1 100
        100 /var/lib/dpkg/status
";

    #[test]
    fn an_update_that_is_being_phased_counts_only_if_it_includes_one_for_security() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        fs::create_dir_all(paths.state()).unwrap();
        let held = |policy: &str| {
            fs::write(paths.apt_policy(), policy).unwrap();
            list_held(&paths)
        };
        assert_eq!(held(PHASED), ["pacemaker"]);
        assert!(held(&PHASED.replace("-security", "")).is_empty());
        let for_all = PHASED.replace(" (phased 0%)", "");
        assert_eq!(held(&for_all), ["corosync", "pacemaker"]);
        for cut in 0..PHASED.len() {
            assert!(!held(&PHASED[..cut]).contains(&"corosync"), "{cut}");
        }
    }
}
