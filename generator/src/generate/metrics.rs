//! The unit that writes this node's metrics into the file that the node exporter reads.

use two_node_ha_config::Config;

use super::{Origin, environment};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, Unit, argument};

const TIMER: &str = "two-node-ha-metrics.timer";
const SERVICE: &str = "two-node-ha-metrics.service";

/// The metrics timer, if `metrics.textfile` is set. The agent's unit pulls it in. It keeps running when the agent
/// stops, so that the metrics can report the agent as down.
pub fn timer(config: &Config) -> Option<&'static str> {
    config.metrics.textfile.as_ref().map(|_| TIMER)
}

/// Writes the drop-in that names the file. Fails if a path or a node name cannot be written into a unit file.
pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    let Some(file) = &config.metrics.textfile else {
        return Ok(());
    };
    let file = argument("metrics.textfile", &file.to_string_lossy())?;
    let mut service = Unit::new(origin.source, "The file for the metrics.");
    service.section("Service");
    service.set("ExecStart", "");
    service.set(
        "ExecStart",
        &format!(":/usr/bin/two-node-ha metrics --output {file}"),
    );
    environment(&mut service, origin)?;
    tree.file(format!("{SERVICE}.d/{DROP_IN}"), service.finish());
    Ok(())
}
