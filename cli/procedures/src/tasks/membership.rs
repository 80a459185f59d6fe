//! The tasks by which a node leaves and joins the Kubernetes cluster.

use std::time::Duration;

use two_node_ha_command::succeed;
use two_node_ha_host::snap::membership::k8s::kept_files::KeptFiles;
use two_node_ha_host::snap::membership::k8s::shield;
use two_node_ha_host::snap::membership::{self, Here, JoinSettings, SNAP};
use two_node_ha_host::snap::{self, members};
use two_node_ha_host::systemd::repeat_if_canceled;
use two_node_ha_host::{holder, lock, wait};
use two_node_ha_planner::plan::READY_TO_JOIN;
use two_node_ha_site::PeerAgent;

use super::local::Node;

/// How long dqlite may take to rewrite its list of members.
const REWRITE: Duration = Duration::from_secs(120);

impl Node<'_> {
    fn here(&self) -> Result<Here<'_>, String> {
        let (node, peer) = self.nodes()?;
        Ok(Here {
            config: self.config,
            paths: self.paths,
            runner: self.runner,
            node,
            peer,
        })
    }

    pub(super) fn await_snap(&self) -> Result<(), String> {
        membership::of(self.config).wait_until_ready(self.here()?, Duration::MAX)
    }

    /// Only the lists of members show the result. With `--force`, k8sd succeeds whatever has failed, and MicroK8s fails
    /// if the node was removed before.
    pub(super) fn remove_peer(&self) -> Result<(), String> {
        self.await_snap()?;
        if !holder::is_held(self.paths).unwrap_or(false) {
            return Err(
                "it is no longer the voter, so the other node is not removed from Kubernetes"
                    .into(),
            );
        }
        let node = membership::of(self.config).name_for_removal(self.nodes()?.1);
        let call = snap::command(self.config, SNAP).args(["remove-node", &node, "--force"]);
        let said = succeed(self.runner, &call).err();
        wait::until_ok(REWRITE, || members::require_only_one(self.paths, self.config)).map_err(|why| {
            format!(
                "{}, and {why}; see two-node-ha-runbook(7), \"A node cannot leave or join Kubernetes\"",
                said.unwrap_or_else(|| format!("`{call}` has ended"))
            )
        })
    }

    pub(super) fn revoke_token(&self, token: &str) -> Result<(), String> {
        membership::of(self.config).revoke(self.here()?, token)
    }

    pub(super) fn read_own_settings(&self) -> Result<(JoinSettings, Vec<String>), String> {
        membership::of(self.config).read_own_settings(self.here()?)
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
            let is_ready = status
                .is_ok_and(|status| status.conditions.iter().any(|one| one.is(READY_TO_JOIN)));
            Ok::<_, String>(is_ready.then_some(()))
        })?;
        ready.ok_or_else(|| format!("{} is not ready to join: {last}", peer.name))?;
        membership::of(self.config).invite(self.here()?)
    }

    /// k8sd undoes a join that has failed only after the command has ended. Until then the node looks like a member, so
    /// a lock keeps the agent from stopping k8sd, and from making a spare of it.
    pub(super) fn join(&self, token: &str, settings: &JoinSettings) -> Result<(), String> {
        let file = self.paths.joining();
        let _lock = lock::take(self.paths, &file)
            .map_err(|error| format!("locking {}: {error}", file.display()))?
            .map_err(|other| format!("{other} is joining it already"))?;
        let here = self.here()?;
        if members::own_address(self.paths, self.config) != Some(here.node.address) {
            super::readdressing::prepare_join(self.paths, self.config)?;
            membership::of(self.config).join(here, token, settings)?;
        }
        // The snap syncs neither the certificates nor the arguments that it has written.
        self.run("sync", &[])
    }

    pub(super) fn shield_containerd(&self) -> Result<(), String> {
        shield::raise(self.paths, self.config).map_err(|error| error.to_string())
    }

    pub(super) fn restore_files(&self, files: &KeptFiles) -> Result<(), String> {
        shield::lower(self.paths, self.config).map_err(|error| error.to_string())?;
        match files
            .restore_overwritten(self.paths)
            .map_err(|error| error.to_string())?
        {
            // The agent stops the services of a node that has joined, to make it the spare.
            true => repeat_if_canceled(|| {
                self.run(
                    "systemctl",
                    &["try-restart", &self.config.k8s.unit("containerd")],
                )
            }),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
