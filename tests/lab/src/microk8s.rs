//! What an administrator types to make two nodes of MicroK8s a cluster.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::snap::Snapd;
use crate::{both, snapd};
use anyhow::{Context as _, Result};
use std::time::Duration;

/// A join, with the start of a real API server.
const JOIN: Duration = Duration::from_secs(420);

/// A revision from before the set-up, with the databases as they were then.
pub const fn old_revision(lab: &Lab) -> &'static str {
    match lab.snap().snapd {
        Snapd::StandIn => "x0",
        Snapd::Real => "x1",
    }
}

/// A stop would take 30 s.
const KILL_KUBELITE: &str = "systemctl stop --no-block snap.microk8s.daemon-kubelite
    systemctl kill --signal=KILL snap.microk8s.daemon-kubelite || true";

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
    // The spare first, so that the voter has nobody to hand over to.
    for node in [two, one] {
        lab.sh(
            node,
            &format!("{KILL_KUBELITE}\nsnap stop --disable microk8s"),
            JOIN,
        )?;
    }
    let keep_old = match lab.snap().snapd {
        Snapd::StandIn => format!(
            "cp -a /var/snap/microk8s/x1 /var/snap/microk8s/{}",
            old_revision(lab)
        ),
        Snapd::Real => format!("{}\n{KILL_KUBELITE}", snapd::TRY),
    };
    let enable = "cd /etc/systemd/system; systemctl --no-reload enable snap.microk8s.*.service";
    both(|node| lab.sh(node, &format!("{keep_old}\n{enable}"), JOIN)).map(drop)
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
