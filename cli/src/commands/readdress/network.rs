//! Checks that the nodes have their addresses, and reach each other at every stage, before anything changes.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use two_node_ha_config::Config;

use crate::site::Site;
use crate::tasks::{Nodes, Task};

/// `stages` are the configurations that are in force one after the other, as read on this node.
pub fn check(site: &Site, nodes: &Nodes<'_>, stages: &[&Config]) -> Result<(), String> {
    let (mut addresses, mut links) = ([BTreeSet::new(), BTreeSet::new()], BTreeSet::new());
    for config in stages.iter().flat_map(|config| config.per_volume()) {
        let Some((me, peer)) = config.this_node().zip(config.peer_node()) else {
            continue;
        };
        addresses[0].extend(me.addresses());
        addresses[1].extend(peer.addresses());
        links.insert((
            me.address,
            SocketAddr::new(peer.address, config.peer.ssh_port),
        ));
        links.insert((
            me.drbd_address,
            SocketAddr::new(peer.drbd_address, config.drbd.port),
        ));
    }
    let mut lacking = Vec::new();
    for (which, all) in addresses.into_iter().enumerate() {
        let name = nodes.names[which];
        let found = nodes.lacking(which, &Task::LackingAddresses(all.into_iter().collect()))?;
        lacking.extend(found.iter().map(|address| {
            format!(
                "{name} has not got {address}. There: ip address add {address}/PREFIX dev INTERFACE"
            )
        }));
    }
    if !lacking.is_empty() {
        return Err(format!(
            "both nodes need their old and their new addresses meanwhile:\n{}",
            lacking.join("\n")
        ));
    }
    links.into_iter().try_for_each(|(from, to)| {
        // A refusal is an answer: DRBD does not listen while it is connected.
        let reached = match site.runner.connect(Some(from), to) {
            Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => Ok(()),
            connected => connected,
        };
        reached.map_err(|error| {
            format!(
                "{to} does not answer {from}: {error}. One node moves before the other, so routes and firewalls have \
                 to let old and new addresses reach each other"
            )
        })
    })
}
