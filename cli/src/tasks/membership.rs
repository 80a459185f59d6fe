//! The tasks by which a node leaves and joins the Kubernetes cluster.

use std::net::SocketAddr;
use std::time::Duration;

use two_node_ha_command::succeed;
use two_node_ha_config::Database;
use two_node_ha_datastore::microk8s::membership as microk8s;
use two_node_ha_host::snap::{self, members};
use two_node_ha_host::{holder, http, lock, wait};
use two_node_ha_planner::plan::READY_TO_JOIN;

use super::local::Node;
use crate::site::PeerAgent;

/// The snap waits for a member that is gone for minutes, and its own limit of a join is too short for a slow machine.
const SNAP: Duration = Duration::from_secs(600);
/// How long k8sd may take to undo a join or to start, and dqlite to rewrite its list of members.
const UNDO: Duration = Duration::from_secs(120);
/// The default of `k8s join-cluster`.
const K8SD_PORT: u16 = 6400;

impl Node<'_> {
    /// Only the lists of members show the result. With `--force`, k8sd succeeds whatever has failed, and MicroK8s fails
    /// if the node was removed before.
    pub(super) fn remove_peer(&self) -> Result<(), String> {
        if !holder::is_held(self.paths).unwrap_or(false) {
            return Err(
                "it is no longer the voter, so the other node is not removed from Kubernetes"
                    .into(),
            );
        }
        let (peer, distribution) = (self.nodes()?.1, self.config.k8s.distribution);
        // By its address, MicroK8s finds dqlite's member even if the Node is gone.
        let node = if distribution.is_microk8s() {
            peer.address.to_string()
        } else {
            peer.name.clone()
        };
        let call = snap::command(self.config, SNAP).args(["remove-node", &node, "--force"]);
        let said = succeed(self.runner, &call).err();
        wait::until_ok(UNDO, || members::require_only_one(self.paths, self.config)).map_err(|why| {
            format!(
                "{}, and {why}; see two-node-ha-runbook(7), \"A node cannot leave or join Kubernetes\"",
                said.unwrap_or_else(|| format!("`{call}` has ended"))
            )
        })
    }

    fn order_k8sd(&self, request: &str, json: &str, within: Duration) -> Result<bool, String> {
        let socket = self
            .paths
            .state_directory(self.config, Database::K8sd)
            .join("control.socket");
        let response = http::ask(&socket, request, json, within)?;
        let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
        match (response.status, body["error"].as_str()) {
            (200, _) => Ok(true),
            (404, _) => Ok(false),
            (_, Some(why)) => Err(why.into()),
            (status, None) => Err(format!("k8sd has answered with status {status}")),
        }
    }

    pub(super) fn revoke_token(&self, token: &str) -> Result<(), String> {
        if self.config.k8s.distribution.is_microk8s() {
            return microk8s::revoke(self.paths, self.config, token);
        }
        let request = format!("DELETE /core/1.0/tokens/{}", self.names()?.1.to_lowercase());
        self.order_k8sd(&request, "", UNDO).map(drop)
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
        if self.config.k8s.distribution.is_microk8s() {
            return microk8s::invitation(
                self.runner,
                self.paths,
                self.config,
                self.nodes()?.0.address,
            );
        }
        // k8sd would return an earlier token, which may be about to expire.
        self.revoke_token("")?;
        let call = snap::command(self.config, SNAP).args([
            "get-join-token",
            &peer.name,
            "--expires-in=30m",
        ]);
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
        let has_joined = || members::own_address(self.paths, self.config) == Some(node.address);
        if has_joined() {
            return self.run("sync", &[]);
        }
        if self.config.k8s.distribution.is_microk8s() {
            microk8s::join(self.runner, self.paths, self.config, token, node.address)?;
            return self.run("sync", &[]);
        }
        if let Err(why) = self.join_by_k8sd(token, options) {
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
        if !has_joined() {
            return Err("k8sd has ended the join, and is no member; see `journalctl -b -u 'snap.*.k8sd.service'`".into());
        }
        // The snap syncs neither the certificates nor the arguments that it has written.
        self.run("sync", &[])
    }

    /// The request of `k8s join-cluster`. That command takes the token only as an argument, which every user can read.
    fn join_by_k8sd(&self, token: &str, options: &str) -> Result<(), String> {
        let node = self.nodes()?.0;
        wait::until_ok(UNDO, || self.order_k8sd("GET /core/1.0/ready", "", UNDO))?;
        let request = serde_json::json!({
            "name": node.name,
            "address": SocketAddr::new(node.address, K8SD_PORT),
            "token": token,
            "config": options,
            "timeout": SNAP.as_secs() * 1_000_000_000,
        });
        self.order_k8sd(
            "POST /1.0/k8sd/cluster/join",
            &request.to_string(),
            2 * SNAP,
        )?
        .then_some(())
        .ok_or_else(|| {
            "this k8sd does not know the request for a join: use `k8s join-cluster`".into()
        })
    }
}

#[cfg(test)]
mod tests;
