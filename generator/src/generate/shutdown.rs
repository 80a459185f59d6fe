//! The order in which a node's units stop at a shutdown, which is the reverse of what is written here.

use two_node_ha_config::{Config, times};
use two_node_ha_node::{DRAIN_UNIT, HALT_UNIT};

use super::{Origin, environment};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, Unit, span};

/// The gates have checked the names of the services.
pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    let k8s = &config.k8s;
    let services: Vec<_> = k8s
        .services
        .iter()
        .map(|service| k8s.unit(service))
        .collect();
    let mut drain = Unit::new(origin.source, "The pods end while Kubernetes still works.");
    drain.set("After", &services.join(" "));
    drain.section("Service");
    let claims = config.storage.as_ref().map(|storage| storage.stop_timeout);
    drain.set(
        "TimeoutStopSec",
        &span(times::SHUTDOWN_DRAIN + claims.unwrap_or_default()),
    );
    environment(&mut drain, origin)?;
    tree.file(format!("{DRAIN_UNIT}.d/{DROP_IN}"), drain.finish());

    let mut halt = Unit::new(
        origin.source,
        "The peer is told once nothing here starts a container or holds a lease.",
    );
    halt.set("Before", &k8s.list_pod_units().join(" "));
    halt.section("Service");
    environment(&mut halt, origin)?;
    tree.file(format!("{HALT_UNIT}.d/{DROP_IN}"), halt.finish());

    let mut container = Unit::new(
        origin.source,
        "systemd stops no container of Kubernetes before the pods have had their grace.",
    );
    container.set("Before", DRAIN_UNIT);
    tree.file(
        format!("cri-containerd-.scope.d/{DROP_IN}"),
        container.finish(),
    );
    Ok(())
}
