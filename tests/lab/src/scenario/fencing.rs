//! Replaces the lab's fencing during a scenario.

use super::{COMMAND, Stage, hooks, link};
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use anyhow::{Context, Result, ensure};
use std::time::{Duration, SystemTime};
use two_node_ha_drbd::Decision;

/// A `[hooks]` line that makes fence-peer give up soon.
pub const DEADLINE: &str = "fence_peer_deadline = \"20s\"";

pub const BREAK: &str = "mv /usr/sbin/fence_lab /usr/sbin/fence_lab.real
    printf '#!/bin/sh\\necho out of order >&2\\nexit 1\\n' >/usr/sbin/fence_lab
    chmod 755 /usr/sbin/fence_lab";
pub const MEND: &str =
    "! [ -e /usr/sbin/fence_lab.real ] || mv /usr/sbin/fence_lab.real /usr/sbin/fence_lab";

/// Runs the closure while no fence agent works, on a node whose fence-peer soon gives up. The closure must leave both
/// nodes as members: a node that still misses its peer would fence it once the agent works again.
pub fn out_of_order(
    stage: &mut Stage,
    voter: Node,
    run: impl FnOnce(&mut Stage) -> Result<()>,
) -> Result<()> {
    hooks::with(stage, voter, DEADLINE, |stage| {
        let lab = &stage.lab;
        let result = NODES
            .into_iter()
            .try_for_each(|node| lab.sh(node, BREAK, COMMAND).map(drop))
            .and_then(|()| run(stage));
        let mended = mend(&stage.lab, voter);
        // The first error causes the second: a node that is off cannot be repaired.
        result?;
        mended
    })?;
    stage.settle()
}

fn mend(lab: &Lab, voter: Node) -> Result<()> {
    for node in NODES {
        lab.sh(node, MEND, COMMAND)?;
        // Clear the device's failures, so that Pacemaker uses it again.
        let device = format!("fence_{node}");
        lab.sh(
            voter,
            &super::clean_up(&format!("--resource {device}")),
            super::SETTLE,
        )?;
    }
    Ok(())
}

/// Checks that fence-peer has given up since then, and has claimed nothing.
pub fn gave_up(lab: &Lab, node: Node, since: SystemTime) -> Result<()> {
    let said = link::answered(lab, node, "fence-peer to give up", since)?;
    ensure!(
        (&said.decision, said.code.as_str()) == (&Decision::Undecided, "1"),
        "fence-peer on {node} has answered {} ({})",
        said.code,
        said.decision
    );
    Ok(())
}

/// Runs the closure while the configuration has this `[fencing]`, and the cluster's own fencing is off. Always restores
/// the lab's fencing.
pub fn instead(
    stage: &mut Stage,
    fencing: &str,
    run: impl FnOnce(&mut Stage) -> Result<()>,
) -> Result<()> {
    let configuration = last_in_configuration(&stage.lab, Node::One)?;
    let (start, _) = configuration
        .split_once("[fencing]")
        .context("the lab's configuration has no [fencing]")?;
    configure(&stage.lab, &format!("{start}{fencing}"), false)?;
    let result = run(stage);
    let restored = configure(&stage.lab, &configuration, true);
    result?;
    restored?;
    stage.settle()
}

/// A node's configuration, reordered so that it ends with the fence devices. `init` appends a table for etcd.
pub fn last_in_configuration(lab: &Lab, node: Node) -> Result<String> {
    let text = lab
        .read(node, "/etc/two-node-ha.toml")?
        .with_context(|| format!("{node} has no configuration"))?;
    let appended = ["\n[k8s]", "\n[storage]"].map(|table| text.find(table));
    Ok(match appended.into_iter().flatten().min() {
        Some(at) => format!("{}{}", &text[at + 1..], &text[..at]),
        None => text,
    })
}

/// The same configuration on both nodes, for the agents, DRBD and Pacemaker.
fn configure(lab: &Lab, configuration: &str, fencing: bool) -> Result<()> {
    for node in NODES {
        lab.write(node, "/etc/two-node-ha.toml", configuration.as_bytes())?;
        lab.sh(
            node,
            "two-node-ha check && systemctl daemon-reload && \
             two-node-ha render drbd > /etc/drbd.d/r0.res && drbdadm adjust r0 && \
             systemctl restart two-node-ha-k8s",
            Duration::from_secs(180),
        )?;
    }
    let value = format!("--update={fencing}");
    lab.run(
        Node::One,
        &["crm_attribute", "--name=stonith-enabled", &value],
        COMMAND,
    )?;
    Ok(())
}
