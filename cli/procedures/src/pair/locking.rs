//! The lock that keeps two commands from changing the pair at once. A command for both nodes holds it on both.

use std::time::Duration;

use two_node_ha_disk::private_directory;
use two_node_ha_host::lock::{self, Lock};
use two_node_ha_host::wait;
use two_node_ha_node::Paths;
use two_node_ha_site::Site;

/// In the environment of a command that a worker runs: the worker's PID.
pub(super) const HOLDER: &str = "TWO_NODE_HA_LOCK_HOLDER";
/// How long the worker of an interrupted command may take to end.
const ENDING: Duration = Duration::from_secs(5);

/// Locks this node. `None` in a part of the command that has the lock.
pub fn lock(paths: &Paths) -> Result<Option<Lock>, String> {
    let file = paths.pair_lock();
    let failed = |error| format!("locking {}, as only root may: {error}", file.display());
    private_directory(&paths.run()).map_err(failed)?;
    let parent = std::env::var(HOLDER).ok().and_then(|pid| pid.parse().ok());
    let mut holder = String::new();
    let taken = wait::until(wait::deadline(ENDING), Duration::from_millis(100), || {
        Ok::<_, String>(match lock::take(paths, &file).map_err(failed)? {
            Ok(lock) => Some(Some(lock)),
            Err(other) if parent.is_some() && other.pid == parent => Some(None),
            Err(other) => {
                holder = other.to_string();
                None
            }
        })
    })?;
    taken.ok_or_else(|| {
        format!(
            "nothing was done: another command is changing the pair, by {holder}. `pgrep -a two-node-ha` on both nodes \
             shows it. If its node is off, the lock ends within two minutes"
        )
    })
}

/// For a command without a login that takes a node out of service. It locks first and asks then, so of two that begin at
/// once on the two nodes, at least one sees the other. A silent peer is for the command's own guards.
pub fn lock_and_ask_peer(site: &Site) -> Result<Option<Lock>, String> {
    let lock = lock(&site.paths)?;
    let within = site.config.peer.connect_timeout.saturating_mul(2);
    let is_free = || {
        Ok::<_, String>(
            (!site
                .peer_agent()
                .status(within)
                .is_ok_and(|status| status.locked))
            .then_some(()),
        )
    };
    if lock.is_some()
        && wait::until(wait::deadline(ENDING), Duration::from_secs(1), is_free)?.is_none()
    {
        return Err(format!(
            "nothing was done: another command is changing the pair. `pgrep -a two-node-ha` on {} shows it",
            site.peer.name
        ));
    }
    Ok(lock)
}
