//! Detects a voter that runs but does not answer.
//!
//! systemd sees a running process and reports the voter as healthy, while its clients wait. Pacemaker cannot notice
//! that by itself, so the agent reports it. Pacemaker then treats the voter like any failed unit: it stops the voter by
//! SIGKILL, and starts it again, here or on the other node.

use two_node_ha_config::Config;

use super::{Decision, suspended_io};
use crate::condition::Kind;
use crate::observation::Observation;

/// The voter has failed after this many reads in a row without an answer. A single miss may come from a short overload,
/// and a false alarm costs a failover.
const MISSES: u32 = 3;

/// Blocks if the voter here does not answer. The caller does not ask this while the volume's I/O is suspended.
pub(super) fn plan(o: &Observation, config: &Config) -> Option<Decision> {
    if !has_failed(o) {
        return None;
    }
    let service = config.k8s.distribution.datastore.service;
    Some(
        Decision::blocked(
            format!(
                "{service} runs, and the last {} reads of it had no answer: {}",
                o.health.misses,
                last_miss(o)
            ),
            format!("Pacemaker is notified, stops the voter here and starts it again, here or on the other node (`crm_mon \
             -1rf`). To see what {service} waits for, run `systemctl status 'snap.*.{service}.service'`, \
             `journalctl -k` and `drbdadm status`; see two-node-ha-runbook(7), \"The datastore does not answer\""),
        )
        .only_here(),
    )
}

/// Warns of missed reads that are too few to count as a failure.
pub(super) fn warn(o: &Observation, decision: &mut Decision) {
    if o.health.misses > 0
        && !has_failed(o)
        && o.is_running_voter()
        && !suspended_io::is_suspended(o)
    {
        let kind = Kind::warning("datastore-slow", "The datastore does not answer");
        decision.warn(kind.raise(format!(
            "the datastore did not answer when it was read ({} of {MISSES} times in a row that make \
             the voter fail): {}",
            o.health.misses,
            last_miss(o)
        )));
    }
}

fn has_failed(o: &Observation) -> bool {
    o.health.misses >= MISSES && o.is_running_voter()
}

fn last_miss(o: &Observation) -> &str {
    o.health.last.as_deref().unwrap_or("no reason is known")
}
