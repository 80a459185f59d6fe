//! The addresses that follow the voter.

use std::time::Duration;

use two_node_ha_config::{Config, FloatingAddress};

use super::{
    Constraint, MONITOR, Operation, PROMOTED, Resource, drbd_failure_timeout, failure_limits,
    monitor, operation, pair,
};

const START_OR_STOP: Duration = Duration::from_secs(60);
const MONITOR_INTERVAL: Duration = Duration::from_secs(20);

/// No failure of an address moves the voter or fences its node.
pub(super) fn resource(c: &Config, address: &FloatingAddress) -> Resource {
    let mut params = vec![
        pair("ip", address.ip.to_string()),
        pair("cidr_netmask", address.prefix.to_string()),
    ];
    params.extend(address.nic.as_ref().map(|nic| pair("nic", nic)));
    if address.ip.is_ipv6() {
        // Otherwise the node's own connections, such as those to its peer, would come from the newest address.
        params.push(pair("preferred_lft", "0"));
    }
    // Like DRBD, an address has no other node to go to, so it is tried again as soon.
    let mut meta = failure_limits(c, drbd_failure_timeout(c));
    meta.push(pair("critical", "false"));
    Resource {
        id: address.resource(),
        class: "ocf",
        provider: Some("heartbeat"),
        agent: "IPaddr2".to_owned(),
        params,
        operations: vec![
            operation("start", START_OR_STOP),
            Operation {
                on_fail: Some("block"),
                ..operation("stop", START_OR_STOP)
            },
            monitor(MONITOR_INTERVAL, MONITOR, None),
        ],
        meta,
    }
}

/// There is no order beside this: pods that run on the survivor are reachable before the datastore is back.
pub(super) fn with_voter(c: &Config, address: &FloatingAddress) -> Constraint {
    Constraint::Colocation {
        id: format!("{}_with_voter", address.resource()),
        what: address.resource(),
        what_role: None,
        with: c.pacemaker.drbd_clone.clone(),
        role: Some(PROMOTED),
    }
}
