//! What an administrator does about the encryption of the replication, and the password by which a leak is found.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::scenario::{COMMAND, SETTLE};
use crate::snap::ApiServer;
use crate::{agent, witness};
use anyhow::{Context as _, Result, ensure};

pub const PASSWORD: &str = "planted-4111-1111-1111-1111";
const OFF: &str = "\n[drbd]\nencrypt = false\n";

/// A firewall of the node's first link that lets everything pass but ESP.
pub const BLOCK_ESP: &str = "tc qdisc add dev vec0 clsact
    tc filter add dev vec0 ingress protocol ip u32 match ip protocol 50 0xff action drop";
pub const ADMIT_ESP: &str = "tc qdisc del dev vec0 clsact";

/// Writes the password to each volume, and with the real API server into a Secret. It reaches the voter by its serial line.
pub fn plant_password(lab: &Lab, voter: Node) -> Result<()> {
    let mut script = format!(
        "for volume in $(findmnt --noheadings --list --output=TARGET | grep -x '/mnt/drbd[01]'); do
            echo {PASSWORD} | dd of=$volume/planted conv=fsync status=none
        done
        test -s /mnt/drbd0/planted\n"
    );
    if lab.snap().api_server == ApiServer::Real {
        let snap = lab.datastore().snap();
        script += &format!(
            "/snap/bin/{snap} kubectl create secret generic planted-$(date +%s%N) --from-literal=it={PASSWORD}"
        );
    }
    crate::application::api::until("a write of the password", || lab.sh(voter, &script, SETTLE))
        .map(drop)
}

pub fn is_on(lab: &Lab, node: Node) -> Result<bool> {
    let record = lab.read(node, "/var/lib/two-node-ha/encryption.json")?;
    Ok(record.is_some_and(|text| text.contains("required")))
}

/// Changes `drbd.encrypt` on both nodes, and restarts the agents by `apply`. Returns what the second one has printed.
pub fn apply_key(lab: &Lab, is_wanted: bool) -> Result<String> {
    let toml = lab
        .read(Node::One, witness::TOML)?
        .context("no configuration")?;
    witness::configure(
        lab,
        &(toml.replace(OFF, "") + if is_wanted { "" } else { OFF }),
    )?;
    let apply = |node| lab.sh(node, "two-node-ha apply --yes || test $? -eq 3", SETTLE);
    apply(Node::One)?;
    apply(Node::Two)
}

/// Does the work, and fails if the state of either DRBD connection changes meanwhile.
pub fn without_reconnection<T>(lab: &Lab, work: impl FnOnce() -> Result<T>) -> Result<T> {
    let voter = agent::voter(lab, SETTLE)?;
    let list_changes = || {
        lab.sh(
            voter,
            "journalctl --dmesg --quiet | grep ' conn( '",
            COMMAND,
        )
    };
    let (before, result, after) = (list_changes()?, work()?, list_changes()?);
    ensure!(
        before == after,
        "DRBD has lost its connection:\n{}",
        after.trim_start_matches(&before)
    );
    Ok(result)
}

pub fn switch(lab: &Lab, is_wanted: bool) -> Result<()> {
    let said = without_reconnection(lab, || apply_key(lab, is_wanted))?;
    for node in NODES {
        ensure!(
            is_on(lab, node)? == is_wanted,
            "the encryption has not changed on {node}: {said}"
        );
    }
    Ok(())
}

/// On a pair in clear text: `apply` names the firewall's rule, and the replica stays.
pub fn expect_refusal_behind_firewall(
    lab: &Lab,
    apply: impl FnOnce() -> Result<String>,
) -> Result<()> {
    lab.sh(Node::One, BLOCK_ESP, COMMAND)?;
    let said = without_reconnection(lab, apply)?;
    eprint!("{said}");
    let rule = format!(
        "On {}, with ufw: `ufw allow proto esp from {}`",
        Node::One,
        Node::Two.address()
    );
    ensure!(said.contains(&rule), "apply does not name the rule");
    for node in NODES {
        lab.sh(
            node,
            "! test -e /var/lib/two-node-ha/encryption.json",
            COMMAND,
        )?;
    }
    crate::scenario::in_sync(lab, agent::voter(lab, SETTLE)?)?;
    lab.sh(Node::One, ADMIT_ESP, COMMAND).map(drop)
}
