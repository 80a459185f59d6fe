//! Checks whether a real-time Corosync keeps pods from starting.
//!
//! A kernel with `CONFIG_RT_GROUP_SCHED` does not enable the cpu controller of cgroup v2 while a service has a real-time
//! process, and the kubelet needs that controller. So the result depends on which of the two starts first, and once a
//! node is set up, that is Corosync.

use std::fs::{self, File};
use std::io::read_to_string;
use std::path::Path;
use std::time::Duration;

use flate2::read::GzDecoder;
use two_node_ha_host::systemctl;

use super::{Finding, Node};

const CHECK: &str = "real time";
const REMEDY: &str = "boot Linux 6.16 or newer with rt_group_sched=0, or run Corosync without real-time priority; see \
                      two-node-ha-runbook(7), \"Corosync keeps pods from starting\"";

/// Finds nothing on a kernel that does not have the problem.
pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    let has_cpu = |file| Some(read(node, file)?.split_whitespace().any(|one| one == "cpu"));
    if !has_cpu("/sys/fs/cgroup/cgroup.controllers")? {
        return None;
    }
    let enabled = has_cpu("/sys/fs/cgroup/cgroup.subtree_control")?;
    let affected = schedules_real_time_by_group(node);
    if affected == Some(false) {
        return None;
    }
    let words = [
        "show",
        "--property=MainPID,RestrictRealtime",
        "corosync.service",
    ];
    let unit = node.output(&systemctl::prepare(words, Duration::from_secs(10)));
    let property = |name| {
        unit.as_deref()?
            .lines()
            .find_map(|line| line.strip_prefix(name))
    };
    let blocks = !enabled && property("MainPID=").is_some_and(|pid| is_real_time(node, pid));
    if affected.is_none() {
        let found = "the cpu controller is off, and Corosync is real-time. If the kernel has CONFIG_RT_GROUP_SCHED, no \
                     pod starts here; its configuration is neither in /boot nor in /proc/config.gz";
        return blocks.then(|| Finding::warning(CHECK, found, REMEDY));
    }
    Some(if blocks {
        let found = "no pod can start here: this kernel has CONFIG_RT_GROUP_SCHED, and does not enable the cpu \
                     controller while Corosync is real-time";
        Finding::bad(CHECK, found, REMEDY)
    } else if property("RestrictRealtime=") == Some("yes") {
        Finding::good(CHECK, "Corosync does without it, as this kernel requires")
    } else {
        let found = "this kernel has CONFIG_RT_GROUP_SCHED: after the next boot, a real-time Corosync can keep all pods \
                     from starting";
        Finding::warning(CHECK, found, REMEDY)
    })
}

fn read(node: &Node<'_>, file: &str) -> Option<String> {
    fs::read_to_string(node.paths.at(Path::new(file))).ok()
}

/// `None` if the kernel's configuration cannot be found.
fn schedules_real_time_by_group(node: &Node<'_>) -> Option<bool> {
    let release = read(node, "/proc/sys/kernel/osrelease")?;
    let options = read(node, &format!("/boot/config-{}", release.trim())).or_else(|| {
        let packed = File::open(node.paths.at(Path::new("/proc/config.gz"))).ok()?;
        read_to_string(GzDecoder::new(packed)).ok()
    })?;
    // The parameter came with this option. An older kernel ignores it.
    let obeys = options.contains("CONFIG_RT_GROUP_SCHED_DEFAULT_DISABLED");
    let words = read(node, "/proc/cmdline")
        .filter(|_| obeys)
        .unwrap_or_default();
    let chosen = words
        .split_whitespace()
        .rev()
        .find_map(|word| word.strip_prefix("rt_group_sched="));
    let by_default = !options.contains("CONFIG_RT_GROUP_SCHED_DEFAULT_DISABLED=y");
    Some(
        options.contains("CONFIG_RT_GROUP_SCHED=y")
            && chosen.map_or(by_default, |value| value != "0"),
    )
}

fn is_real_time(node: &Node<'_>, pid: &str) -> bool {
    let stat = read(node, &format!("/proc/{pid}/stat")).unwrap_or_default();
    // The policy is the 41st field, and the name the second. SCHED_FIFO is 1, and SCHED_RR 2.
    let policy = stat
        .rsplit_once(") ")
        .and_then(|(_, rest)| rest.split(' ').nth(38));
    matches!(policy, Some("1" | "2"))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};
    use two_node_ha_node::Paths;

    use super::super::Grade;
    use super::*;

    const OPTIONS: &str = "boot/config-6.1";
    const ENABLED: (&str, &str) = ("sys/fs/cgroup/cgroup.subtree_control", "cpu memory\n");
    const NOT_RUNNING: (&str, &str) = ("proc/7/stat", "");

    /// The grade on a node where no pod starts, with these files changed.
    fn grade(restricted: &str, changed: &[(&str, &str)]) -> Option<Grade> {
        let root = tempfile::tempdir().unwrap();
        let stat = format!("7 (corosync) S {}99 2 0 0\n", "0 ".repeat(36));
        let files = [
            ("sys/fs/cgroup/cgroup.controllers", "cpuset cpu memory\n"),
            (ENABLED.0, "cpuset memory\n"),
            ("proc/sys/kernel/osrelease", "6.1\n"),
            (OPTIONS, "CONFIG_RT_GROUP_SCHED=y\n"),
            (NOT_RUNNING.0, &stat),
        ];
        for (name, text) in files.iter().chain(changed) {
            let file = root.path().join(name);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let unit = format!("MainPID=7\nRestrictRealtime={restricted}\n");
        let found = examine(&Node {
            config: &parse(two_node_ha_sample::FENCED, "t", Host::Node("alpha")).unwrap(),
            paths: &Paths::rooted(root.path().to_path_buf()),
            runner: &Scripted::new().answer("systemctl", 0, unit),
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        });
        found.map(|found| found.grade)
    }

    #[test]
    fn a_real_time_corosync_is_bad_until_it_has_started_with_the_restriction() {
        assert_eq!(grade("no", &[]), Some(Grade::Bad));
        assert_eq!(grade("yes", &[]), Some(Grade::Bad));
        assert_eq!(grade("yes", &[NOT_RUNNING]), Some(Grade::Good));
    }

    #[test]
    fn a_node_whose_pods_start_today_is_warned_of_its_next_boot() {
        assert_eq!(grade("no", &[ENABLED]), Some(Grade::Warning));
        assert_eq!(grade("no", &[NOT_RUNNING]), Some(Grade::Warning));
    }

    #[test]
    fn the_boot_parameter_counts_only_on_a_kernel_that_knows_it() {
        let [off, on] = [
            "ro rt_group_sched=0\n",
            "rt_group_sched=0 rt_group_sched=1\n",
        ]
        .map(|words| ("proc/cmdline", words));
        let knows =
            "CONFIG_RT_GROUP_SCHED=y\n# CONFIG_RT_GROUP_SCHED_DEFAULT_DISABLED is not set\n";
        let disabled = "CONFIG_RT_GROUP_SCHED=y\nCONFIG_RT_GROUP_SCHED_DEFAULT_DISABLED=y\n";
        assert_eq!(grade("no", &[off]), Some(Grade::Bad));
        assert_eq!(grade("no", &[off, (OPTIONS, knows)]), None);
        assert_eq!(grade("no", &[(OPTIONS, disabled)]), None);
        assert_eq!(grade("no", &[on, (OPTIONS, disabled)]), Some(Grade::Bad));
    }

    #[test]
    fn another_kernel_has_no_finding_and_an_unknown_one_only_with_the_symptom() {
        assert_eq!(
            grade("no", &[(OPTIONS, "# CONFIG_RT_GROUP_SCHED is not set\n")]),
            None
        );
        let unknown = ("proc/sys/kernel/osrelease", "6.2\n");
        assert_eq!(grade("no", &[unknown]), Some(Grade::Warning));
        assert_eq!(grade("no", &[unknown, ENABLED]), None);
    }
}
