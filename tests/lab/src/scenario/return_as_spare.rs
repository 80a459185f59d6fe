//! A dead node comes back.

use super::{COMMAND, SETTLE, ports, zones};
use crate::agent;
use crate::client::Lab;
use crate::cluster::Node;
use crate::drbd;
use crate::up;
use anyhow::{Result, ensure};

/// The former voter, which is off, comes back as the spare, resynchronised, and the voter stays where it is. `before` is
/// the epoch in which it died.
pub fn after_takeover(lab: &Lab, former: Node, before: u64) -> Result<()> {
    let voter = former.peer();
    let survivor = agent::wait_for(lab, voter, "the voter", SETTLE, agent::Status::is_voter)?;
    ensure!(
        survivor.epoch > before,
        "the survivor stayed in epoch {before}"
    );
    ports::refused(lab, voter)?;
    zones::kept(lab, voter)?;
    switch_on(lab, former)?;
    let returned = agent::spare(lab, former, SETTLE)?;
    ensure!(
        returned.epoch == survivor.epoch,
        "{former} is the spare of epoch {}, not {}",
        returned.epoch,
        survivor.epoch
    );
    ensure!(
        agent::voter(lab, COMMAND)? == voter,
        "the voter moved when its peer came back"
    );
    in_sync(lab, voter)?;
    ports::open(lab, voter)?;
    ports::open(lab, former)?;
    // No write has waited for the copy.
    lab.sh(
        former,
        "journalctl -qb TWO_NODE_HA_DECISION=postponed | grep .",
        COMMAND,
    )?;
    // The overwritten data is kept, up to the configured number of copies. (Data discarded after a split brain stays
    // until an administrator drops it, and this lab may have had one.)
    let copies = lab.run(
        former,
        &["two-node-ha", "copies", "list", "--json"],
        COMMAND,
    )?;
    let copies: serde_json::Value = serde_json::from_str(&copies)?;
    let all = copies["copies"].as_array().into_iter().flatten();
    let count = all.filter(|copy| copy["why"] == "before-resync").count();
    ensure!(
        count == 1,
        "{former} was overwritten, and has {count} copies of before: {copies}"
    );
    Ok(())
}

/// Switches a node on that was fenced or cut, and waits for its start.
pub fn switch_on(lab: &Lab, node: Node) -> Result<()> {
    if !lab.status()?.node(node).on {
        up::boot(lab, &[node])?;
    }
    Ok(())
}

/// Waits until both copies are equal, and no constraint of a handler is left behind.
pub fn in_sync(lab: &Lab, voter: Node) -> Result<()> {
    crate::wait::until("both copies of the volume to be equal", SETTLE, || {
        let seen = drbd::seen(lab, voter)?;
        Ok(if seen.is_equal() {
            crate::wait::Seen::Ready(())
        } else {
            crate::wait::Seen::NotYet(seen.to_string())
        })
    })?;
    crate::witness::wait_for_confirmation(lab, voter.peer())
}
