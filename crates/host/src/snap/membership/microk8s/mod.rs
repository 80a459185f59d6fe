//! How a node of MicroK8s leaves and joins the cluster.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;

use two_node_ha_command::succeed;
use two_node_ha_config::{Config, Node};

use super::{Here, JoinSettings, Membership, SNAP};
use crate::snap::arguments::Arguments;
use crate::snap::installed::minor;
use crate::snap::{self, members};

const CLUSTER_AGENT_PORT: u16 = 25000;

/// Whether a state directory is that of a MicroK8s which has joined nobody, and which nobody has joined. A new
/// installation begins as a cluster of its own on 127.0.0.1.
pub fn is_alone(state: &Path) -> bool {
    let info = two_node_ha_dqlite::read_info(state).ok().flatten();
    let host = info.and_then(|info| info.host_port()?.0.parse::<IpAddr>().ok());
    host.is_some_and(|host| host.is_loopback())
}

/// Membership by MicroK8s' cluster agent. A token is the argument of `microk8s join`.
pub(super) struct ClusterAgent;

impl Membership for ClusterAgent {
    /// By its address, MicroK8s finds dqlite's member even if the Node is gone.
    fn name_for_removal(&self, node: &Node) -> String {
        node.address.to_string()
    }

    fn invite(&self, here: Here<'_>) -> Result<String, String> {
        let Here {
            config,
            paths,
            runner,
            ..
        } = here;
        let arguments = Arguments::read(&paths.at(&config.k8s.arguments_file("cluster-agent")))?;
        let port = arguments
            .get("bind")
            .and_then(|bind| bind.rsplit(':').next()?.parse().ok());
        let call = snap::command(config, SNAP).args(["add-node", "--format", "token-check"]);
        let token = succeed(runner, &call)?.stdout;
        let agent = SocketAddr::new(here.node.address, port.unwrap_or(CLUSTER_AGENT_PORT));
        Ok(format!(
            "{agent}/{}",
            String::from_utf8_lossy(&token).trim()
        ))
    }

    /// A join takes the token out of MicroK8s' list too, unless it has a time limit.
    fn revoke(&self, here: Here<'_>, invitation: &str) -> Result<(), String> {
        let Here { config, paths, .. } = here;
        let file = format!(
            "/var/snap/{}/current/credentials/cluster-tokens.txt",
            config.k8s.snap
        );
        let failed = |error| format!("changing {file}: {error}");
        let path = paths.at(Path::new(&file));
        let all = std::fs::read_to_string(&path).map_err(failed)?;
        let is_other = |line: &&str| Some(line.trim()) != invitation.split('/').nth(1);
        let others: String = all.split_inclusive('\n').filter(is_other).collect();
        if others == all {
            return Ok(());
        }
        // In place, so that MicroK8s' group keeps the file.
        std::fs::write(&path, others).map_err(failed)
    }

    /// MicroK8s gives the node the address from which its request came, and takes the token only as an argument.
    fn join(
        &self,
        here: Here<'_>,
        invitation: &str,
        _settings: &JoinSettings,
    ) -> Result<(), String> {
        let Here {
            config,
            paths,
            runner,
            ..
        } = here;
        let address = here.node.address;
        let call = snap::command(config, SNAP).args(["join", invitation]);
        succeed(runner, &call).map_err(|why| why.replace(invitation, "ADDRESS:PORT/TOKEN"))?;
        match members::own_address(paths, config) {
            Some(joined) if joined == address => Ok(()),
            Some(joined) => Err(format!(
                "MicroK8s has joined it as {joined}, and the configuration says {address}. Correct its routes; then, on the \
             voter: microk8s remove-node {joined} --force"
            )),
            None => Err(
                "`microk8s join` has ended, and k8s-dqlite has not joined; see `journalctl -b -u \
             snap.microk8s.daemon-k8s-dqlite`"
                    .into(),
            ),
        }
    }

    fn takes_options(&self) -> bool {
        false
    }

    fn accepts_versions(&self, one: &str, other: &str) -> bool {
        minor(one) == minor(other)
    }

    fn caveat(&self, _config: &Config) -> Option<&'static str> {
        Some("what its own MicroK8s holds is moved to backend.backup")
    }
}
