//! A service of the snap on a node, as a logged-in user sees it.

use super::COMMAND;
use crate::client::Lab;
use crate::cluster::Node;
use anyhow::{Context, Result, ensure};

pub const AGENT: &str = "two-node-ha-k8s.service";

/// The unit's main PID. Fails when the unit does not run.
pub fn pid(lab: &Lab, node: Node, unit: &str) -> Result<String> {
    let said = lab.run(node, &["systemctl", "show", "-P", "MainPID", unit], COMMAND)?;
    let pid = said.trim().to_owned();
    ensure!(
        pid != "0" && !pid.is_empty(),
        "{unit} does not run on {node}"
    );
    Ok(pid)
}

/// Sends the unit's main process a signal, such as TERM, with `kill`, bypassing systemd.
pub fn signal(lab: &Lab, node: Node, unit: &str, name: &str) -> Result<()> {
    let pid = pid(lab, node, unit)?;
    lab.run(node, &["kill", "-s", name, &pid], COMMAND)
        .map(drop)
}

/// Addresses of the voters, by the raft log in a directory on the node.
pub fn voters(lab: &Lab, node: Node, dir: &str) -> Result<Vec<String>> {
    let said = lab.run(
        node,
        &["two-node-ha", "raft", "inspect", "--json", dir],
        COMMAND,
    )?;
    let report: serde_json::Value = serde_json::from_str(&said)?;
    let members = report["configuration"]
        .as_array()
        .with_context(|| format!("no configuration in {said}"))?;
    Ok(members
        .iter()
        .filter(|member| member["role"] == "voter")
        .filter_map(|member| member["address"].as_str().map(str::to_owned))
        .collect())
}

/// The processes of both databases on the node, one a line.
pub fn running_databases(lab: &Lab, node: Node) -> Result<String> {
    lab.sh(
        node,
        &format!("pgrep -ax '{}|k8sd' || true", lab.datastore().name()),
        COMMAND,
    )
}
