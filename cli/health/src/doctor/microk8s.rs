//! Checks of what MicroK8s keeps in its revision: locks, arguments, and the link to the database.

use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_datastore::microk8s::lease_times::{self, DEADLINE, DURATION, LEADERS, RAISED};
use two_node_ha_host::links::revision::Backend;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::LinkTarget;

use super::{Finding, Node};

/// Less than this is not enough for a takeover with a slow fence device.
const LEAST_DEADLINE: Duration = Duration::from_secs(60);

/// Locks with which MicroK8s runs no k8s-dqlite: what each means, and the remedy.
const LOCKS: [(&str, &str, &str); 3] = [
    (
        "clustered.lock",
        "this node is a worker",
        "`microk8s leave`, and join it again without --worker",
    ),
    (
        "no-k8s-dqlite",
        "MicroK8s has another datastore, or ha-cluster is disabled",
        "form the cluster with the addon ha-cluster enabled, as it is after the installation",
    ),
    (
        "low-memory-guard.lock",
        "the memory guard keeps the control plane off",
        "give the node more memory; then microk8s start --disable-low-memory-guard",
    ),
];

/// Whether MicroK8s runs its own k8s-dqlite in the usual place. `init` requires that.
pub(super) fn set_up(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "microk8s";
    let (paths, config) = (node.paths, node.config);
    let arguments = arguments(paths, config, "k8s-dqlite")?;
    if let Some((_, found, remedy)) = LOCKS
        .iter()
        .find(|(lock, ..)| has_lock(paths, config, lock))
    {
        return Some(Finding::bad(
            CHECK,
            format!("runs no k8s-dqlite: {found}"),
            *remedy,
        ));
    }
    let directory = arguments.get("storage-dir").unwrap_or_default();
    let usual = &config.k8s.k8s_dqlite_dir;
    Some(match config.k8s.expand(directory) == *usual {
        true => Finding::good(CHECK, "runs its own k8s-dqlite"),
        false => Finding::bad(
            CHECK,
            format!("has its database in {directory:?}, where it would not be replicated"),
            format!(
                "move it to {}, and correct --storage-dir in {}",
                usual.display(),
                config.k8s.arguments_file("k8s-dqlite").display()
            ),
        ),
    })
}

/// The checks of a node that is set up.
pub(super) fn running(node: &Node<'_>) -> Vec<Finding> {
    let (paths, config) = (node.paths, node.config);
    let Some(backend) = Backend::of(paths, config, config.k8s.datastore()) else {
        return Vec::new();
    };
    if two_node_ha_host::links::leads(paths, config, config.k8s.datastore())
        == LinkTarget::Directory
    {
        return Vec::new();
    }
    let mut all = vec![revision(&backend), leases(paths, config)];
    if has_lock(paths, config, "stopped.lock") {
        all.push(Finding::warning(
            "microk8s stop",
            "was typed here, and the agent has started the services again; `microk8s kubectl` refuses to work",
            "microk8s start; to take a node out of service: two-node-ha maintenance on NODE",
        ));
    }
    all
}

fn revision(backend: &Backend) -> Finding {
    const CHECK: &str = "revision";
    match backend.is_linked() {
        true => Finding::good(CHECK, "its backend leads to this node's database"),
        false => Finding::warning(
            CHECK,
            format!(
                "{} is not the link to this node's database, so k8s-dqlite cannot start",
                backend.directory.display()
            ),
            "the agent puts that right before it starts the services: see `two-node-ha status`",
        ),
    }
}

fn leases(paths: &Paths, config: &Config) -> Finding {
    const CHECK: &str = "kubelite";
    for leader in LEADERS {
        let deadline = arguments(paths, config, leader).and_then(|all| lease_times::deadline(&all));
        if let Some(deadline) = deadline.filter(|deadline| *deadline < LEAST_DEADLINE) {
            return Finding::warning(
                CHECK,
                format!(
                    "ends, with the API server and the kubelet, if a takeover takes more than {} s",
                    deadline.as_secs()
                ),
                format!(
                    "--{DEADLINE}={} and --{DURATION}={} in {}; then snap restart microk8s.daemon-kubelite",
                    RAISED[0],
                    RAISED[1],
                    config.k8s.arguments_file(leader).display()
                ),
            );
        }
    }
    Finding::good(CHECK, "outlives a takeover")
}

/// `None` on the k8s snap, and where MicroK8s is not installed.
fn arguments(paths: &Paths, config: &Config, service: &str) -> Option<Arguments> {
    let file = paths.at(&config.k8s.arguments_file(service));
    let is_there = config.k8s.distribution.is_microk8s() && file.parent()?.exists();
    is_there.then(|| Arguments::read(&file).ok())?
}

fn has_lock(paths: &Paths, config: &Config, name: &str) -> bool {
    paths
        .at(&config.k8s.data().join("current/var/lock").join(name))
        .exists()
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_datastore::testing::microk8s::Installation;

    use super::super::Grade::{self, Bad, Good, Warning};
    use super::super::tests::of;
    use super::*;

    /// The finding of a check on a spare in which this file was written.
    fn after(file: &str, text: &str, check: &str) -> (Grade, String) {
        let installed = Installation::set_up();
        installed.write(&format!("current/{file}"), text);
        let node = Node {
            config: &installed.config,
            paths: &installed.paths,
            runner: &Scripted::new(),
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        };
        let mut all = running(&node);
        all.extend(set_up(&node));
        of(&all, check)
    }

    #[test]
    fn each_setting_that_would_break_a_failover_is_named_with_its_remedy() {
        for check in ["microk8s", "revision", "kubelite"] {
            assert_eq!(after("var/lock/ha-cluster", "", check).0, Good, "{check}");
        }
        for (file, text, check, grade, remedy) in [
            (
                "var/lock/clustered.lock",
                "",
                "microk8s",
                Bad,
                "without --worker",
            ),
            ("var/lock/no-k8s-dqlite", "", "microk8s", Bad, "ha-cluster"),
            (
                "args/k8s-dqlite",
                "--storage-dir=/dev/shm/dqlite",
                "microk8s",
                Bad,
                "--storage-dir",
            ),
            (
                "args/kube-scheduler",
                "--leader-elect-renew-deadline=45s",
                "kubelite",
                Warning,
                "args/kube-scheduler",
            ),
            (
                "var/lock/stopped.lock",
                "",
                "microk8s stop",
                Warning,
                "microk8s start",
            ),
        ] {
            let found = after(file, text, check);
            assert!(
                found.0 == grade && found.1.contains(remedy),
                "{file}: {found:?}"
            );
        }
    }
}
