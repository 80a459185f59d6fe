//! A spare with a witness goes back to 0.3.0, and no program of today's version runs meanwhile.

use crate::application::api::until;
use crate::client::Lab;
use crate::scenario::upgraded::carry;
use crate::scenario::{SETTLE, copies_are_trusted};
use crate::{agent, up};
use anyhow::Result;

const RELIES_ON_PEER: &str = "test -e /run/two-node-ha/peer-doubts";

/// Replaces the spare's files as an older `make install` does. The voter still relies on today's rules, so the older handler
/// has to refuse a takeover. Once the older agent has reached the voter, neither holds any more.
pub fn run(lab: &Lab, package: &[u8]) -> Result<()> {
    let voter = copies_are_trusted(lab)?;
    let spare = voter.peer();
    let wait =
        |what: &str, node, script: &str| until(what, || lab.sh(node, script, SETTLE)).map(drop);
    let status = "two-node-ha status | grep 'can take over'";
    wait("the spare's copies to be confirmed", voter, status)?;
    wait("the voter to rely on the spare", voter, RELIES_ON_PEER)?;
    carry(lab, spare, package, "/run/older.deb")?;
    let replace = "systemctl stop two-node-ha-k8s
        dpkg-deb --fsys-tarfile /run/older.deb | tar --extract --keep-directory-symlink --directory=/
        rm /run/older.deb; systemctl daemon-reload; date +%s";
    let since = lab.sh(spare, replace, SETTLE)?;
    lab.sh(voter, RELIES_ON_PEER, SETTLE)?;
    lab.cut(voter)?;
    let refusal = format!(
        "journalctl -qb --since @{} TWO_NODE_HA_DECISION=stale | grep 'has not confirmed'",
        since.trim()
    );
    wait("the older fence-peer to refuse", spare, &refusal)?;
    let start = "drbdadm role r0 | grep ^Secondary; systemctl start two-node-ha-k8s";
    lab.sh(spare, start, SETTLE)?;
    up::boot(lab, &[voter])?;
    agent::voter(lab, SETTLE)?;
    let confirmed = "test -z \"$(find /run/two-node-ha -path '*/unconfirmed/*')\"";
    wait("the older agent to remove the marks", spare, confirmed)?;
    let forgotten =
        format!("! {RELIES_ON_PEER} && ! test -e /var/lib/two-node-ha/peer-returns-votes");
    wait(
        "the other node to know of the older version",
        voter,
        &forgotten,
    )
}
