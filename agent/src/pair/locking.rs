//! The lock that keeps two commands from changing the pair at once. A command for both nodes holds it on both, so one that
//! works through Pacemaker needs only that of its own node.

use std::time::Duration;

use two_node_ha_disk::private_directory;
use two_node_ha_node::Paths;

use crate::lock::{self, Lock};
use crate::wait;

/// In the environment of a command that a worker runs: the worker's PID.
pub(super) const HOLDER: &str = "TWO_NODE_HA_LOCK_HOLDER";
/// How long the worker of an interrupted command may take to end.
const ENDING: Duration = Duration::from_secs(5);

/// Locks this node. `None` in a part of the command that has the lock.
pub fn lock(paths: &Paths) -> Result<Option<Lock>, String> {
    let file = paths.run().join("pair.lock");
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
