//! How a node of Canonical Kubernetes leaves and joins the cluster.

pub mod join_options;
pub mod kept_files;
pub mod shield;

use std::net::SocketAddr;
use std::time::Duration;

use two_node_ha_command::succeed;
use two_node_ha_config::times::K8SD_AFTER_PODS;
use two_node_ha_config::{Config, Database, Node};

use super::{Here, Membership, SNAP};
use crate::snap::{self, members};
use crate::{http, wait};
use join_options::{JoinOptions, JoinSettings};

/// How long k8sd may take to undo a join, or to start.
const UNDO: Duration = Duration::from_secs(120);
/// How long one question whether it is ready may take.
const ANSWER: Duration = Duration::from_secs(10);

/// Membership by the snap's daemon.
pub(super) struct K8sd;

impl Membership for K8sd {
    /// After a change of the voter, k8sd may be waiting for the pods.
    fn wait_until_ready(&self, here: Here<'_>, at_most: Duration) -> Result<(), String> {
        if snap::revision::restarts_network(here.paths, here.config) {
            wait::until_ok(at_most.min(K8SD_AFTER_PODS + UNDO), || {
                order(here, "GET /core/1.0/ready", "", ANSWER)
            })?;
        }
        Ok(())
    }

    fn name_for_removal(&self, node: &Node) -> String {
        node.name.clone()
    }

    fn invite(&self, here: Here<'_>) -> Result<String, String> {
        self.wait_until_ready(here, Duration::MAX)?;
        // k8sd would return an earlier token, which may be about to expire.
        self.revoke(here, "")?;
        let call = snap::command(here.config, SNAP).args([
            "get-join-token",
            &here.peer.name,
            "--expires-in=30m",
        ]);
        let token = succeed(here.runner, &call)?.stdout;
        Ok(String::from_utf8_lossy(&token).trim().to_owned())
    }

    /// microcluster has this request at one of two paths, by its version. It answers 404 at the other path, and also if
    /// there is no such token. So only its list shows the result.
    fn revoke(&self, here: Here<'_>, _token: &str) -> Result<(), String> {
        let name = here.peer.name.to_lowercase();
        for path in ["/core/1.0/tokens", "/core/control/tokens"] {
            ask(here, &format!("DELETE {path}/{name}"), "", UNDO)?;
        }
        let listed = order(here, "GET /core/control/tokens", "", UNDO)?;
        let mut tokens = listed["metadata"].as_array().into_iter().flatten();
        match tokens.any(|token| token["name"] == name) {
            true => Err(format!(
                "k8sd has not deleted the token with which {name} may join. It is valid until it expires"
            )),
            false => Ok(()),
        }
    }

    /// k8sd undoes a join that has failed only after it has answered, and this waits for that.
    fn join(&self, here: Here<'_>, token: &str, settings: &JoinSettings) -> Result<(), String> {
        let own_address = || members::own_address(here.paths, here.config);
        settings
            .files
            .write_missing(here.paths)
            .map_err(|error| error.to_string())?;
        if let Err(why) = request_join(here, token, &settings.options) {
            let is_undone = || Ok::<_, String>(own_address().is_none().then_some(()));
            wait::until(wait::deadline(UNDO), Duration::from_secs(1), is_undone)?;
            return Err(why.replace(token, "TOKEN"));
        }
        if own_address() != Some(here.node.address) {
            return Err("k8sd has ended the join, and is no member; see `journalctl -b -u 'snap.*.k8sd.service'`".into());
        }
        Ok(())
    }

    fn read_own_settings(&self, here: Here<'_>) -> Result<(JoinSettings, Vec<String>), String> {
        let options = JoinOptions::to_join_again(here.paths, here.config)?;
        Ok((options.settings(), options.uncarried))
    }

    fn takes_options(&self) -> bool {
        true
    }

    fn accepts_versions(&self, one: &str, other: &str) -> bool {
        one == other
    }

    fn caveat(&self, config: &Config) -> Option<&'static str> {
        let has_etcd = config.k8s.datastore() == Database::Etcd;
        has_etcd.then_some("for some seconds, every write needs both nodes")
    }
}

/// The request of `k8s join-cluster`. That command takes the token only as an argument, which every user can read.
fn request_join(here: Here<'_>, token: &str, options: &str) -> Result<(), String> {
    wait::until_ok(UNDO, || order(here, "GET /core/1.0/ready", "", UNDO))?;
    let request = serde_json::json!({
        "name": here.node.name,
        "address": SocketAddr::new(here.node.address, here.config.k8s.k8sd_port),
        "token": token,
        "config": options,
        "timeout": SNAP.as_secs() * 1_000_000_000,
    });
    order(
        here,
        "POST /1.0/k8sd/cluster/join",
        &request.to_string(),
        2 * SNAP,
    )
    .map(drop)
}

/// Has k8sd do something, and returns its answer. `request` is the method and the path.
fn order(
    here: Here<'_>,
    request: &str,
    json: &str,
    within: Duration,
) -> Result<serde_json::Value, String> {
    ask(here, request, json, within)?.ok_or_else(|| {
        format!("this k8sd does not know `{request}`; see two-node-ha-runbook(7), \"A node cannot leave or join Kubernetes\"")
    })
}

/// The same, with `None` if there is no such thing.
fn ask(
    here: Here<'_>,
    request: &str,
    json: &str,
    within: Duration,
) -> Result<Option<serde_json::Value>, String> {
    let socket = here
        .paths
        .state_directory(here.config, Database::K8sd)
        .join("control.socket");
    let response = http::ask(&socket, request, json, within)?;
    let body: serde_json::Value = serde_json::from_slice(&response.body).unwrap_or_default();
    match (response.status, body["error"].as_str()) {
        (200, _) => Ok(Some(body)),
        (404, _) => Ok(None),
        (_, Some(why)) => Err(why.into()),
        (status, None) => Err(format!("k8sd has answered with status {status}")),
    }
}
