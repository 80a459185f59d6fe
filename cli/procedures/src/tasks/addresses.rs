//! The tasks by which the spare gets other addresses, while the voter goes on with its own.

use std::fs;

use two_node_ha_config::{Host, PATH, decode, parse};
use two_node_ha_disk::atomic;
use two_node_ha_host::holder;
use two_node_ha_host::systemctl;
use two_node_ha_host::systemd::{JOB, RESTART_OF_THE_AGENT};
use two_node_ha_node::FORWARDER_UNIT;
use two_node_ha_quorum as quorum;
use two_node_ha_render::corosync;
use two_node_ha_site::setup::configuration;
use two_node_ha_site::setup::{file, forwarder};

use super::local::Node;

impl Node<'_> {
    /// If the lock cannot be checked, the node counts as the voter.
    fn is_voter(&self) -> bool {
        holder::is_held(self.paths).unwrap_or(true)
    }

    pub(super) fn stop_cluster(&self) -> Result<(), String> {
        if self.is_voter() {
            return Err("it has become the voter, so Pacemaker is not stopped there".into());
        }
        let stop = ["stop", "pacemaker.service", "corosync.service"];
        Ok(systemctl::run(self.runner, stop, JOB).map(drop)?)
    }

    /// Replaces the configuration file. Nothing but addresses changes in it, and none of a voter's.
    pub(super) fn take_addresses(&self) -> Result<(), String> {
        let (path, me) = (self.paths.config(), self.nodes()?.0);
        let failed = |error| format!("replacing {}: {error}", path.display());
        if !configuration::differs_at_most_in_addresses(self.paths, self.toml) {
            return Err(format!(
                "its {PATH} differs in more than addresses: make it the same on both nodes"
            ));
        }
        let bytes = fs::read(&path).map_err(failed)?;
        let before = decode(&bytes, PATH)
            .and_then(|text| parse(text, PATH, Host::Node(&me.name)))
            .map_err(|errors| errors.to_string())?;
        if before.this_node() != Some(me) && self.is_voter() {
            return Err("it has become the voter, and keeps its addresses".into());
        }
        // If the file is a symlink, write to its target and keep the link.
        atomic::replace(&path.canonicalize().map_err(failed)?, self.toml.as_bytes()).map_err(failed)
    }

    /// A running Corosync refuses another address for a node, but lets a node be removed and added. Its restart would
    /// cost this node the quorum, and Pacemaker would stop the voter.
    pub(super) fn expect_peer(&self) -> Result<(), String> {
        self.require_safe_reload()?;
        let whole = file::corosync(self.config);
        let text = corosync::render_nodes(self.config, &[self.nodes()?.0]);
        let reload = |file: &file::Wanted| {
            file.write(self.paths)?;
            self.reload_corosync()
        };
        let removed = reload(&file::Wanted {
            text,
            ..whole.clone()
        });
        reload(&whole).and(removed)?;
        self.adjust()
    }

    /// A reload leaves a last node one vote.
    pub(super) fn require_safe_reload(&self) -> Result<(), String> {
        if !quorum::has_witness(self.paths)
            || quorum::read_votes(self.runner, quorum::COMMAND)?.survives_reload()
        {
            return Ok(());
        }
        Err("Corosync is not reloaded: that would take this node's second vote, and the witness does not vote for it. \
             See that the witness runs; if `corosync-quorumtool` still shows no vote of it, reboot this node".into())
    }

    pub(super) fn reload_corosync(&self) -> Result<(), String> {
        self.require_safe_reload()?;
        self.run("corosync-cfgtool", &["-R"])
    }

    pub(super) fn restart_agent(&self) -> Result<(), String> {
        let restart = |unit| {
            Ok(systemctl::run(self.runner, ["restart", unit], RESTART_OF_THE_AGENT).map(drop)?)
        };
        // Once the agent has accepted the configuration, nothing shows that the units are of an older one.
        systemctl::run(self.runner, ["daemon-reload"], JOB)?;
        if forwarder::is_outdated(self.runner, self.paths, self.config) {
            restart(FORWARDER_UNIT)?;
        }
        restart("two-node-ha-k8s.service")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_command::{Exit, Output};
    use two_node_ha_config::with_addresses;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world::{TOML, config};

    use super::*;

    /// Gives haone, which has the sample's configuration, a task with this one.
    fn on_haone<T>(
        paths: &Paths,
        toml: &str,
        runner: &Scripted,
        task: impl Fn(&Node<'_>) -> T,
    ) -> T {
        fs::create_dir_all(paths.config().parent().unwrap()).unwrap();
        fs::write(paths.config(), TOML).unwrap();
        let config = &parse(toml, PATH, Host::Node("haone")).unwrap();
        task(&Node {
            config,
            toml,
            paths,
            runner,
        })
    }

    fn moved(node: usize) -> String {
        with_addresses(
            TOML,
            &[(config().nodes[node].address, [203, 0, 113, 7].into())],
        )
    }

    #[test]
    fn a_voter_takes_other_addresses_only_for_its_peer_and_keeps_its_cluster_running() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        fs::create_dir_all(paths.run()).unwrap();
        let runner = Scripted::new().answer("systemctl stop", 0, "");
        let takes = |toml: &str| {
            let taken = on_haone(&paths, toml, &runner, |node| node.take_addresses()).is_ok();
            assert_eq!(
                fs::read_to_string(paths.config()).unwrap(),
                if taken { toml } else { TOML }
            );
            taken
        };
        let stops = || on_haone(&paths, TOML, &runner, |node| node.stop_cluster()).is_ok();
        assert!(takes(&moved(0)) && takes(&moved(1)) && stops());
        assert!(!takes(&format!("{}# and a comment\n", moved(1))));
        let _role = holder::take(&paths).unwrap().ok().unwrap();
        assert!(!takes(&moved(0)) && takes(&moved(1)) && !stops());
    }

    #[test]
    fn corosync_is_told_of_one_node_and_then_of_both_even_if_the_first_reload_fails() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        let (file, read) = (
            root.path().join("etc/corosync/corosync.conf"),
            Arc::new(Mutex::new(Vec::new())),
        );
        let seen = Arc::clone(&read);
        let runner = Scripted::new().answer_with(
            "corosync-cfgtool -R",
            move |_: &two_node_ha_command::Call| {
                let text = fs::read_to_string(&file).unwrap();
                let both = text.contains("203.0.113.7");
                seen.lock()
                    .unwrap()
                    .push((text.matches("nodeid").count(), both));
                Ok(Output {
                    exit: Exit::Code((!both).into()),
                    stdout: Vec::new(),
                    stderr: Vec::new(),
                })
            },
        );
        on_haone(&paths, &moved(1), &runner, |node| node.expect_peer()).unwrap_err();
        assert_eq!(*read.lock().unwrap(), [(1, false), (2, true)]);
    }
}
