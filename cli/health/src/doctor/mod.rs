//! Health checks of a node, which work both before and after the initial set-up.
//!
//! The checks look at the installation, which takes too long for `status`. What is wrong with the running pair comes from
//! the list of conditions.
//!
//! Checks are read-only. Each returns a finding, with a remedy if there is a problem. A check that cannot run reports
//! why.

mod address;
mod backup;
mod cable;
mod carrier;
mod certificates;
mod claims;
mod cluster;
mod conditions;
mod disks;
mod encryption;
mod etcd;
mod fail_fast;
mod finding;
mod machine;
mod microk8s;
mod real_time;
mod secrets;
pub mod setup;
mod software;
mod storage;
mod survivor;
mod updates;
mod witness;
mod workloads;

pub use conditions::add_conditions;
pub use finding::{Finding, Grade, Node, WITNESS};

use serde::{Deserialize, Serialize};
use two_node_ha_command::Runner;
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

/// Whether Corosync reads its key again when it is told to reload.
pub fn corosync_reloads_key(runner: &dyn Runner) -> bool {
    machine::corosync_version(runner) >= [3, 1, 0]
}

/// The check of the snap's installation and version.
pub const SNAP: &str = "k8s snap";
/// The check of the datastore that the snap has set up.
pub const DATASTORE: &str = "datastore";

/// The check of what a node needs for the storage.
pub const STORAGE: &str = "storage";

/// A check that a machine fails before its set-up.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lack {
    pub check: String,
    /// What is wrong, and the remedy.
    pub words: String,
}

/// The problems of a machine before its set-up.
pub fn preflight(config: &Config, paths: &Paths, runner: &dyn Runner) -> Vec<Lack> {
    let nobody = "nothing is set up yet";
    let node = Node {
        config,
        paths,
        runner,
        unsafe_choices: &[],
        agent: &Err(nobody.into()),
        peer: &Err(nobody.into()),
    };
    let all = machine::examine(&node).into_iter();
    let bad = all
        .chain(witness::check_machine(&node))
        .chain(storage::check_machine(&node))
        .filter(|found| found.grade == Grade::Bad);
    bad.map(|found| {
        let remedy = found.remedy.unwrap_or_default();
        Lack {
            check: found.check.into(),
            words: format!("{} {}: {remedy}", found.check, found.found),
        }
    })
    .collect()
}

/// The checks of files that `init` creates. They are hidden until the set-up has begun: they would fail, and prompt the
/// operator to create the files by hand.
const BY_INIT: [&str; 4] = [
    "written files",
    "corosync key",
    "backing file",
    "drbd secret",
];

/// All checks. A check follows the checks that it depends on.
pub fn examine(node: &Node<'_>) -> Vec<Finding> {
    if !is_begun(node.config, node.paths) {
        let mut all = vec![Finding::bad(
            "first start",
            "this node is not set up yet",
            "two-node-ha init, on one of the nodes, once the other checks pass",
        )];
        all.extend(machine::examine(node));
        all.extend(witness::check_machine(node));
        all.extend(storage::check_machine(node));
        all.extend(carrier::examine(node));
        all.extend(cable::examine(node));
        all.extend(real_time::examine(node));
        all.extend(setup::examine(node));
        all.extend(secrets::examine(node));
        all.retain(|found| !BY_INIT.contains(&found.check));
        return all;
    }
    let mut all = machine::examine(node);
    all.extend(real_time::examine(node));
    all.extend(setup::examine(node));
    all.extend(secrets::examine(node));
    all.extend(encryption::examine(node));
    all.extend(witness::examine(node));
    all.extend(certificates::examine(node));
    all.extend(software::examine(node));
    all.extend(updates::examine(node));
    all.extend(carrier::examine(node));
    all.extend(cable::examine(node));
    all.extend(microk8s::running(node));
    all.extend(cluster::examine(node));
    all.extend(etcd::running(node));
    all.extend(workloads::examine(node));
    all.extend(storage::examine(node));
    all.extend(disks::examine(node));
    all.extend(backup::check_repository(node));
    all.extend(address::examine(node));
    all
}

/// Whether the set-up has begun: the agent has accepted a configuration, or DRBD's resource file exists.
pub fn is_begun(config: &Config, paths: &Paths) -> bool {
    let resource = two_node_ha_site::setup::file::resource(config, None).path;
    paths.accepted().exists() || paths.at(&resource).exists()
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};

    #[test]
    fn before_the_first_start_one_command_is_named_and_nothing_that_it_does() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let config = parse(two_node_ha_sample::FENCED, "t", Host::Node("alpha")).unwrap();
        let examined = || {
            examine(&Node {
                config: &config,
                paths: &paths,
                runner: &Scripted::new().absent(""),
                unsafe_choices: &[],
                agent: &Err(String::new()),
                peer: &Err(String::new()),
            })
        };
        let before = examined();
        assert!(of(&before, "first start").1.starts_with("two-node-ha init"));
        for later in ["corosync key", "written files", "agent", "peer", "cluster"] {
            assert!(before.iter().all(|found| found.check != later), "{later}");
        }
        of(&before, "kernel");
        std::fs::create_dir_all(paths.state()).unwrap();
        std::fs::write(paths.accepted(), "").unwrap();
        let after = examined();
        assert!(after.iter().all(|found| found.check != "first start"));
        of(&after, "corosync key");
    }

    /// The grade and the remedy of the one finding of a check.
    #[track_caller]
    pub fn of(all: &[Finding], check: &str) -> (Grade, String) {
        let mut of: Vec<_> = all.iter().filter(|f| f.check == check).collect();
        assert_eq!(of.len(), 1, "{check}: {all:#?}");
        let one = of.remove(0);
        assert_eq!(one.grade == Grade::Good, one.remedy.is_none(), "{one:?}");
        (one.grade, one.remedy.clone().unwrap_or_default())
    }

    /// A node whose files are below a new directory, and that has no agent.
    pub fn with_node<T>(
        runner: &dyn super::Runner,
        test: impl FnOnce(&std::path::Path, &super::Node<'_>) -> T,
    ) -> T {
        let root = tempfile::tempdir().unwrap();
        let node = super::Node {
            config: &two_node_ha_planner::world::config(),
            paths: &super::Paths::rooted(root.path().into()),
            runner,
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        };
        test(root.path(), &node)
    }
}
