//! The drop-in that gives the forwarder the addresses of etcd.

use two_node_ha_config::{Config, Database};
use two_node_ha_node::FORWARDER_UNIT;

use super::Origin;
use crate::tree::Tree;
use crate::unit::{DROP_IN, Unit};

/// The forwarder's unit, if the datastore needs it.
pub fn unit(config: &Config) -> Option<&'static str> {
    (config.k8s.datastore() == Database::Etcd).then_some(FORWARDER_UNIT)
}

pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) {
    let (Some(name), Some(node), Some(peer)) =
        (unit(config), config.this_node(), config.peer_node())
    else {
        return;
    };
    let mut unit = Unit::new(origin.source, "The addresses of etcd on both nodes.");
    unit.section("Service");
    let arguments = format!(
        "--port {} --local {} --peer {}",
        config.k8s.etcd_port, node.address, peer.address
    );
    unit.set("Environment", &format!("\"ADDRESSES={arguments}\""));
    tree.file(format!("{name}.d/{DROP_IN}"), unit.finish());
}
