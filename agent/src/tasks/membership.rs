//! The tasks by which a node leaves and joins the Kubernetes cluster.

use std::time::Duration;

use two_node_ha_command::succeed;
use two_node_ha_planner::State;
use two_node_ha_planner::plan::READY_TO_JOIN;

use super::local::Node;
use crate::k8s::members;
use crate::microk8s::membership as microk8s;
use crate::site::PeerAgent;
use crate::{holder, k8s, lock, wait};

/// The snap waits for a member that is gone for minutes, and its own limit of a join is too short for a slow machine.
const SNAP: Duration = Duration::from_secs(600);
/// How long k8sd may take to undo a join.
const UNDO: Duration = Duration::from_secs(120);

impl Node<'_> {
    /// With `--force` this also succeeds if the node was removed before.
    pub(super) fn remove_peer(&self) -> Result<(), String> {
        if !holder::is_held(self.paths).unwrap_or(false) {
            return Err(
                "it is no longer the voter, so the other node is not removed from Kubernetes"
                    .into(),
            );
        }
        if self.config.k8s.distribution.is_microk8s() {
            return microk8s::remove(self.runner, self.config, self.nodes()?.1.address);
        }
        let call =
            k8s::command(self.config, SNAP).args(["remove-node", self.names()?.1, "--force"]);
        succeed(self.runner, &call).map(drop)
    }

    /// Waits until the peer's agent has made room for a join.
    pub(super) fn join_token(&self) -> Result<String, String> {
        let peer = self.nodes()?.1;
        let agent = PeerAgent::new(self.config, peer, self.paths);
        let mut last = String::new();
        let ready = wait::until(wait::deadline(SNAP), Duration::from_secs(1), || {
            let status = agent.status(Duration::from_secs(15));
            last = status
                .as_ref()
                .map_or_else(ToString::to_string, |status| status.reasons.join("; "));
            let blocked = status.is_ok_and(|status| status.state == State::Blocked);
            Ok::<_, String>((blocked && last.contains(READY_TO_JOIN)).then_some(()))
        })?;
        ready.ok_or_else(|| format!("{} is not ready to join: {last}", peer.name))?;
        if self.config.k8s.distribution.is_microk8s() {
            return microk8s::invitation(
                self.runner,
                self.paths,
                self.config,
                self.nodes()?.0.address,
            );
        }
        let call = k8s::command(self.config, SNAP).args(["get-join-token", &peer.name]);
        let token = succeed(self.runner, &call)?.stdout;
        Ok(String::from_utf8_lossy(&token).trim().to_owned())
    }

    /// k8sd undoes a join that has failed only after the command has ended. Until then the node looks like a member, so
    /// a lock keeps the agent from stopping k8sd, and from making a spare of it.
    pub(super) fn join(&self, token: &str, options: &str) -> Result<(), String> {
        let file = self.paths.joining();
        let _lock = lock::take(self.paths, &file)
            .map_err(|error| format!("locking {}: {error}", file.display()))?
            .map_err(|other| format!("{other} is joining it already"))?;
        let node = self.nodes()?.0;
        if self.config.k8s.distribution.is_microk8s() {
            microk8s::join(self.runner, self.paths, self.config, token, node.address)?;
            return self.run("sync", &[]);
        }
        let call = k8s::command(self.config, 2 * SNAP)
            .args(["join-cluster", token, "--file=-"])
            .args([
                format!("--name={}", node.name),
                format!("--address={}", node.address),
                format!("--timeout={}s", SNAP.as_secs()),
            ])
            .input(options);
        if let Err(why) = succeed(self.runner, &call) {
            let is_undone = || {
                Ok::<_, String>(
                    members::own_address(self.paths, self.config)
                        .is_none()
                        .then_some(()),
                )
            };
            wait::until(wait::deadline(UNDO), Duration::from_secs(1), is_undone)?;
            return Err(why.replace(token, "TOKEN"));
        }
        // The snap syncs neither the certificates nor the arguments that it has written.
        self.run("sync", &[])
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::Database;
    use two_node_ha_node::Paths;
    use two_node_ha_node::database::raft_directory;
    use two_node_ha_planner::world::{TOML, config};

    use super::*;

    /// Runs a test on haone, whose snap ends with this code.
    fn on_haone(code: i32, test: impl Fn(&Node<'_>, &Scripted)) {
        let root = tempfile::tempdir().unwrap();
        let (paths, runner) = (
            &Paths::rooted(root.path().into()),
            &Scripted::new().answer("snap", code, ""),
        );
        std::fs::create_dir_all(paths.run()).unwrap();
        test(
            &Node {
                config: &config(),
                toml: TOML,
                paths,
                runner,
            },
            runner,
        );
    }

    #[test]
    fn only_the_voter_removes_its_peer() {
        on_haone(0, |node, runner| {
            assert!(node.remove_peer().is_err() && runner.calls().is_empty());
            let _role = holder::take(node.paths).unwrap();
            node.remove_peer().unwrap();
            assert_eq!(runner.calls(), ["snap run k8s remove-node hatwo --force"]);
        });
    }

    #[test]
    fn a_join_names_the_configured_address_and_its_failure_does_not_show_the_token() {
        on_haone(1, |node, runner| {
            let why = node.join("hunter2", "{}").unwrap_err();
            assert!(!why.contains("hunter2"), "{why}");
            let named = format!("--name=haone --address={}", node.config.nodes[0].address);
            assert!(runner.calls()[0].contains(&named), "{:?}", runner.calls());
        });
    }

    #[test]
    fn a_join_that_has_failed_lasts_until_k8sd_has_undone_it() {
        on_haone(1, |node, _| {
            let paths = node.paths;
            let raft = raft_directory(
                Database::K8sd,
                &paths.state_directory(node.config, Database::K8sd),
            );
            std::fs::create_dir_all(&raft).unwrap();
            std::fs::write(
                raft.join("info.yaml"),
                "ID: 7\nAddress: 192.0.2.1:6400\nRole: 2\n",
            )
            .unwrap();
            std::thread::scope(|scope| {
                let k8sd = scope.spawn(|| {
                    let is_held = || lock::is_held(&paths.joining()).map(|held| held.then_some(()));
                    let pause = Duration::from_millis(10);
                    wait::until(wait::deadline(Duration::from_secs(30)), pause, is_held).unwrap();
                    std::thread::sleep(20 * pause);
                    let still = is_held().unwrap();
                    std::fs::remove_dir_all(&raft).unwrap();
                    still
                });
                node.join("hunter2", "{}").unwrap_err();
                assert_eq!(k8sd.join().unwrap(), Some(()));
            });
        });
    }
}
