//! What an administrator types to make two nodes of MicroK8s a cluster.

use crate::both;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use anyhow::{Context as _, Result};
use std::time::Duration;

/// A join, with the start of a real API server.
const JOIN: Duration = Duration::from_secs(420);

/// A revision from before the set-up, with the databases as they were then.
pub const OLD_REVISION: &str = "x0";

/// Joins the second node to the first, and leaves the services stopped.
pub fn form(lab: &Lab) -> Result<()> {
    let [one, two] = NODES;
    both(|node| lab.run(node, &["lab-cluster", "wait", "--timeout", "400s"], JOIN))?;
    lab.sh(two, &join_command(lab, one)?, JOIN)?;
    both(|node| {
        lab.run(
            node,
            &["lab-cluster", "wait", "--timeout", "400s", "--members", "2"],
            JOIN,
        )
    })?;
    // The spare first, so that the voter has nobody to hand over to. kubelite would take 30 s.
    let stop = format!(
        "systemctl stop --no-block snap.microk8s.daemon-kubelite
        systemctl kill --signal=KILL snap.microk8s.daemon-kubelite || true
        snap stop microk8s
        cp -a /var/snap/microk8s/x1 /var/snap/microk8s/{OLD_REVISION}"
    );
    [two, one]
        .into_iter()
        .try_for_each(|node| lab.sh(node, &stop, JOIN).map(drop))
}

/// The line that `microk8s add-node` prints on this node.
pub fn join_command(lab: &Lab, on: Node) -> Result<String> {
    let said = lab.run(on, &["/snap/bin/microk8s", "add-node"], JOIN)?;
    let line = said.lines().find(|line| line.starts_with("microk8s join "));
    Ok(format!(
        "/snap/bin/{}",
        line.with_context(|| format!("add-node said {said}"))?
    ))
}
