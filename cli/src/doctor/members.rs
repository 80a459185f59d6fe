//! Problems of the nodes, the resources and the last fencings, by the status of Pacemaker.

use two_node_ha_config::Config;
use two_node_ha_pacemaker::{FenceStatus, Status};

use super::Finding;
use crate::health::quorum::started_alone;

const CHECK: &str = "cluster";

/// The remedy for a node on which Pacemaker is not running. It says to wait for the peer, because a voter may still be
/// running here, and a Pacemaker that starts without quorum would stop it.
pub const START: &str = "once the other node is on: systemctl start corosync pacemaker. Alone, Pacemaker would \
                         stop a voter that runs here; `journalctl -u corosync -u pacemaker` says why they ended";

/// All problems, the worst first.
pub fn troubles(config: &Config, status: &Status) -> Vec<Finding> {
    let mut all = Vec::new();
    let online = |name: &str| status.node(name).is_some_and(|node| node.online);
    if started_alone(status) {
        let away = config.nodes.iter().find(|node| !online(&node.name));
        let away = away.map_or("the other node", |node| &node.name);
        all.push(Finding::bad(
            CHECK,
            format!(
                "it waits for both nodes after a start, and has no quorum: until {away} joins, nothing is started, \
                 and nobody is the voter"
            ),
            format!(
                "switch {away} on. If that is not possible: `two-node-ha alone`, here; see two-node-ha-runbook(7), \
                 \"A node has started alone\""
            ),
        ));
    }
    for node in config.nodes.iter().filter(|node| !online(&node.name)) {
        all.push(Finding::bad(
            CHECK,
            format!("{} is not in it", node.name),
            format!(
                "if it is up: systemctl start corosync pacemaker, on {}. Both need the same /etc/corosync/authkey, \
                 and UDP port {} open",
                node.name, config.corosync.port
            ),
        ));
    }
    if status.maintenance_mode {
        all.push(Finding::warning(
            CHECK,
            "it is in maintenance: nothing is started, moved or taken over",
            "two-node-ha maintenance off",
        ));
    }
    for node in status.nodes.iter().filter(|node| node.standby) {
        all.push(Finding::warning(
            CHECK,
            format!(
                "{} is on standby: nothing runs there, and it takes nothing over",
                node.name
            ),
            format!("two-node-ha maintenance off {}", node.name),
        ));
    }
    all.extend(status.failures.iter().map(|failure| {
        let why = match failure.exit_reason.as_str() {
            "" => String::new(),
            reason => format!(": {reason}"),
        };
        Finding::warning(
            CHECK,
            format!("{} failed on {}{why}", failure.operation, failure.node),
            "crm_resource --cleanup, once the cause is gone (`crm_mon -1rf`); see two-node-ha-runbook(7), \
             \"This node could not become the voter\"",
        )
    }));
    all.extend(
        config
            .nodes
            .iter()
            .filter_map(|node| fencing(status, &node.name)),
    );
    all
}

/// The last fencing of a node, if it failed.
fn fencing(status: &Status, node: &str) -> Option<Finding> {
    // The newest event is the first.
    let mut of = status
        .fence_history
        .iter()
        .filter(|event| event.target == node);
    let last = of
        .next()
        .filter(|last| last.status == FenceStatus::Failed)?;
    let why = last.reason.as_ref().map(|why| format!(": {why}"));
    Some(Finding::warning(
        CHECK,
        format!(
            "the last fencing of {node} failed{}",
            why.unwrap_or_default()
        ),
        format!(
            "see whether its fence device answers: two-node-ha doctor. Then stonith_admin --cleanup --history {node}"
        ),
    ))
}
