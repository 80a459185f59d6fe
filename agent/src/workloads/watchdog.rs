//! Reads what shows whether a fencing by the peer's watchdog proves anything.

use two_node_ha_command::Runner;
use two_node_ha_host::systemctl;
use two_node_ha_pacemaker::query::DEADLINE;
use two_node_ha_pacemaker::{Cib, PeerMembership};
use two_node_ha_planner::workloads::Presence;

/// systemd's identifier of the last start of Pacemaker.
pub(super) fn pacemaker_run(runner: &dyn Runner) -> Result<String, String> {
    let run = systemctl::read_run(runner, "pacemaker.service", DEADLINE)?;
    run.ok_or_else(|| "Pacemaker has not been started".into())
}

pub(super) fn presence(cib: &Cib, peer: &str) -> Presence {
    match cib.peer_state(peer) {
        PeerMembership::Online => Presence::Member,
        PeerMembership::CleanOffline if !cib.is_fenced(peer) => Presence::Left,
        PeerMembership::CleanOffline
        | PeerMembership::UncleanOffline
        | PeerMembership::Pending
        | PeerMembership::Unknown => Presence::Other,
    }
}
