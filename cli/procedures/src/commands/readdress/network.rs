//! Checks that the nodes have their addresses, and reach each other at every stage, before anything changes.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

use two_node_ha_command::{Runner as _, has_answered};
use two_node_ha_config::Config;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_network::encryption::{Link, Stage, read_stage};
use two_node_ha_site::Site;

use crate::tasks::{Nodes, Task};

/// `stages` are the configurations that are in force one after the other, as read on this node.
pub fn check(site: &Site, nodes: &Nodes<'_>, stages: &[&Config]) -> Result<(), String> {
    let (mut addresses, mut links) = ([BTreeSet::new(), BTreeSet::new()], BTreeSet::new());
    let (is_encrypted, mut encrypted) = (read_stage(&site.paths) != Stage::Clear, BTreeSet::new());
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
        let (own, peer) = (me.drbd_address, peer.drbd_address);
        match is_encrypted {
            true => encrypted.insert((Link { own, peer }, config.drbd.port)),
            false => links.insert((own, SocketAddr::new(peer, config.drbd.port))),
        };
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
    let explain = |from: IpAddr, to: SocketAddr, why: &dyn Display| {
        format!(
            "{to} does not answer {from}: {why}. One node moves before the other, so routes and firewalls have \
             to let old and new addresses reach each other"
        )
    };
    for (from, to) in links {
        // A refusal is an answer: DRBD does not listen while it is connected.
        let tried = site.runner.connect(Some(from), to, PATIENCE);
        if let (false, Err(error)) = (has_answered(&tried), tried) {
            return Err(explain(from, to, &error));
        }
    }
    if !is_encrypted {
        return Ok(());
    }
    stages
        .iter()
        .try_for_each(|config| nodes.probe_links(config))?;
    // The probe of a port would take over the connection that DRBD has there.
    let in_use = site
        .encryption()
        .find_link()
        .map_err(|error| error.to_string())?;
    for (link, port) in encrypted.into_iter().filter(|(link, _)| *link != in_use) {
        if !nodes.with_encryption(|pair| pair.reach_port(link, port))? {
            let to = SocketAddr::new(link.peer, port);
            return Err(explain(
                link.own,
                to,
                &"ESP passes, and the TCP in it does not",
            ));
        }
    }
    Ok(())
}
