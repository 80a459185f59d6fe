//! Effects of updates of the system or of the snap on a running datastore.

use std::fs;
use std::path::Path;

use two_node_ha_host::snap::revision;

use super::{Finding, Node};

/// The packaged file that stops needrestart from restarting the cluster's services. It needs checking because dpkg does
/// not restore a conffile that an administrator has edited or deleted.
const EXCEPTION: &str = "/etc/needrestart/conf.d/two-node-ha.conf";

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    needrestart(node)
        .into_iter()
        .chain(services(node))
        .collect()
}

/// Checks the exception for needrestart, if that is installed, as on every Ubuntu server.
fn needrestart(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "needrestart";
    let at = |path: &str| node.paths.at(Path::new(path));
    if !at("/etc/needrestart/needrestart.conf").exists() {
        return None;
    }
    let text = fs::read_to_string(at(EXCEPTION)).unwrap_or_default();
    let mut lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let excepted =
        lines.any(|line| line.contains("override_rc") && line.contains("two-node-ha-k8s-failover"));
    Some(if excepted {
        Finding::good(
            CHECK,
            "leaves the voter's role, Pacemaker and Corosync alone",
        )
    } else {
        Finding::warning(
            CHECK,
            format!(
                "stops the datastore after an update of a library: {EXCEPTION} does not keep it from restarting the \
                 voter's role"
            ),
            format!(
                "rm -f {EXCEPTION}; apt-get install --reinstall -o Dpkg::Options::=--force-confmiss \
                 ./two-node-ha_VERSION_ARCH.deb"
            ),
        )
    })
}

/// Checks from which revision the services run, if the snap is installed.
fn services(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "k8s services";
    let installed = revision::installed(node.paths, node.config)?;
    let old: Vec<String> = revision::outdated(node.paths, node.config)
        .into_iter()
        .collect();
    Some(if old.is_empty() {
        Finding::good(
            CHECK,
            format!("run from the installed revision, {installed}"),
        )
    } else {
        Finding::warning(
            CHECK,
            format!(
                "{} do not run from the installed revision, {installed}",
                old.join(", ")
            ),
            "on a spare they restart automatically; on the voter by a planned move: two-node-ha move NODE",
        )
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;

    use super::super::Grade;
    use super::super::tests::of;
    use super::*;

    /// What the package ships.
    const SHIPPED: &str = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../packaging/needrestart/two-node-ha.conf"
    );

    fn examined(paths: &Paths) -> Vec<Finding> {
        examine(&Node {
            config: &world::config(),
            paths,
            runner: &Scripted::new(),
            unsafe_choices: &[],
            agent: &Err(String::new()),
            peer: &Err(String::new()),
        })
    }

    #[test]
    fn a_needrestart_that_would_stop_the_datastore_is_found_where_there_is_one() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        assert_eq!(examined(&paths), []);
        let exception = paths.at(Path::new(EXCEPTION));
        fs::create_dir_all(exception.parent().unwrap()).unwrap();
        fs::write(root.path().join("etc/needrestart/needrestart.conf"), "").unwrap();
        let shipped = fs::read_to_string(SHIPPED).unwrap();
        for (text, grade) in [
            (None, Grade::Warning),
            (Some(shipped.clone()), Grade::Good),
            (Some(shipped.replace('$', "#$")), Grade::Warning),
        ] {
            if let Some(text) = text {
                fs::write(&exception, text).unwrap();
            }
            assert_eq!(of(&examined(&paths), "needrestart").0, grade);
        }
    }

    /// The file is a Perl program with patterns: only Perl can say what they match.
    #[test]
    fn of_the_services_of_a_node_needrestart_restarts_only_those_that_nobody_misses() {
        let script = r#"
            our %nrconf = (override_rc => {});
            defined do $ARGV[0] or die $@ || $!;
            for my $unit (split / /, $ARGV[1]) {
                print "$unit " unless grep { $unit =~ /$_/ } keys %{$nrconf{override_rc}};
            }"#;
        let units = "two-node-ha-k8s.service two-node-ha-k8s-failover.service pacemaker.service corosync.service \
                     pacemaker_remote.service sbd.service snap.k8s.k8s-dqlite.service ssh.service";
        let output = Command::new("perl")
            .args(["-e", script, SHIPPED, units])
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{said}");
        let restarted = String::from_utf8(output.stdout).unwrap();
        assert_eq!(restarted, "two-node-ha-k8s.service ssh.service ");
    }

    #[test]
    fn a_service_that_a_refresh_has_left_on_the_old_revision_is_named() {
        for (program, grade) in [
            ("/snap/k8s/18/bin/k8s-dqlite", Grade::Good),
            ("/snap/k8s/17/bin/k8s-dqlite", Grade::Warning),
        ] {
            let root = tempfile::tempdir().unwrap();
            let paths =
                two_node_ha_host::snap::testing::node(root.path(), &[("k8s-dqlite", program)]);
            assert_eq!(of(&examined(&paths), "k8s services").0, grade, "{program}");
        }
    }
}
