//! How a node of MicroK8s leaves and joins the cluster.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_host::snap::{self, members};
use two_node_ha_node::Paths;

const SNAP: Duration = Duration::from_secs(600);
const CLUSTER_AGENT_PORT: u16 = 25000;

/// Whether a state directory is that of a MicroK8s which has joined nobody, and which nobody has joined. A new
/// installation begins as a cluster of its own on 127.0.0.1.
pub fn is_alone(state: &Path) -> bool {
    let info = two_node_ha_dqlite::read_info(state).ok().flatten();
    let host = info.and_then(|info| info.host_port()?.0.parse::<IpAddr>().ok());
    host.is_some_and(|host| host.is_loopback())
}

/// Takes the token of an [`invitation`] out of MicroK8s' list. A join does that too, unless the token has a time limit.
pub fn revoke(paths: &Paths, config: &Config, invitation: &str) -> Result<(), String> {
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

/// The argument of `microk8s join`, with a new token. `address` is this node's.
pub fn invitation(
    runner: &dyn Runner,
    paths: &Paths,
    config: &Config,
    address: IpAddr,
) -> Result<String, String> {
    let arguments = Arguments::read(&paths.at(&config.k8s.arguments_file("cluster-agent")))?;
    let port = arguments
        .get("bind")
        .and_then(|bind| bind.rsplit(':').next()?.parse().ok());
    let call = snap::command(config, SNAP).args(["add-node", "--format", "token-check"]);
    let token = succeed(runner, &call)?.stdout;
    let agent = SocketAddr::new(address, port.unwrap_or(CLUSTER_AGENT_PORT));
    Ok(format!(
        "{agent}/{}",
        String::from_utf8_lossy(&token).trim()
    ))
}

/// Joins this node. MicroK8s gives it the address from which its request came, and takes the token only as an argument.
pub fn join(
    runner: &dyn Runner,
    paths: &Paths,
    config: &Config,
    invitation: &str,
    address: IpAddr,
) -> Result<(), String> {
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
