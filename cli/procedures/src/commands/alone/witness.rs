//! The quorum of a node that has started alone, in a pair with a witness.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_host::wait;
use two_node_ha_pacemaker::consent;
use two_node_ha_pacemaker::lock::Lock;
use two_node_ha_quorum as quorum;
use two_node_ha_quorum::COMMAND;
use two_node_ha_site::Site;
use two_node_ha_site::waiting::waiting_for;

/// Fails if the witness votes for the peer. A node that `waits` for its peer has not asked it yet. The agent leaves the
/// quorum device running for as long as the result lives.
pub fn ask(site: &Site, waits: bool) -> Result<Option<Lock>, String> {
    let Some(witness) = site.config.witness.as_ref().filter(|_| waits) else {
        return Ok(None);
    };
    let consent = consent::give(&site.paths.run(), quorum::CONSENT)?;
    quorum::start_device(&site.runner)?;
    let _waiting = waiting_for("the witness's vote");
    let read = || quorum::read_votes(&site.runner, COMMAND);
    wait::until(
        wait::deadline(witness.timeout),
        Duration::from_millis(500),
        || read().map(|votes| votes.quorate.then_some(())),
    )?;
    if read()?.is_outvoted {
        let peer = &site.peer.name;
        return Err(format!(
            "{peer} is alive: the witness votes for it. Nothing was done: two nodes that write independently lose the \
             writes of one of them. Repair the link between the nodes, or power {peer} off first"
        ));
    }
    Ok(Some(consent))
}

/// Gives this node a quorum of its own. The caller must have made sure that the peer is down, or both nodes could write.
pub fn do_without(runner: &dyn Runner) -> Result<(), String> {
    quorum::take_second_vote(runner)?;
    wait::until_ok(COMMAND, || {
        match quorum::read_votes(runner, COMMAND)?.quorate {
            true => Ok(()),
            false => Err("Corosync still has no quorum: see `corosync-quorumtool`".to_owned()),
        }
    })
}
