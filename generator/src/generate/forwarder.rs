//! The drop-in that tells the forwarder where the datastore listens.

use two_node_ha_config::Config;
use two_node_ha_node::FORWARDER_UNIT;

use super::Origin;
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, Unit, argument};

pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    let Some(words) = two_node_ha_node::forwarder_arguments(config) else {
        return Ok(());
    };
    let words: Result<Vec<_>, _> = words
        .iter()
        .map(|word| argument("the datastore's address", word))
        .collect();
    let mut unit = Unit::new(origin.source, "Where the datastore listens.");
    unit.section("Service");
    unit.set("ExecStart", "");
    unit.set(
        "ExecStart",
        &format!(":/usr/bin/two-node-ha forwarder {}", words?.join(" ")),
    );
    if config.k8s.distribution.datastore.socket.is_some() {
        unit.comment(
            "Only root may connect to that socket. In return, the forwarder needs no network.",
        );
        unit.set("CapabilityBoundingSet", "CAP_DAC_OVERRIDE");
        unit.set("AmbientCapabilities", "CAP_DAC_OVERRIDE");
        unit.set("RestrictAddressFamilies", "");
        unit.set("RestrictAddressFamilies", "AF_UNIX");
    }
    tree.file(format!("{FORWARDER_UNIT}.d/{DROP_IN}"), unit.finish());
    Ok(())
}
