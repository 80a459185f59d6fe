//! The units for DRBD's periodic online verification.

use two_node_ha_config::{Config, Schedule};

use super::{Origin, environment};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, Unit};

const TIMER: &str = "two-node-ha-verify.timer";
const SERVICE: &str = "two-node-ha-verify.service";

/// The timer, if the configuration wants one. The agent's unit starts it, so that it runs from the first start of the
/// agent on, and not only from the next boot.
pub fn timer(config: &Config) -> Option<&'static str> {
    when(config.drbd.verify).map(|_| TIMER)
}

fn when(schedule: Schedule) -> Option<&'static str> {
    match schedule {
        Schedule::Off => None,
        Schedule::Weekly => Some("weekly"),
        Schedule::Monthly => Some("monthly"),
    }
}

/// Writes the drop-ins of timer and service. Fails if a node name cannot be written into a unit file.
pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    let Some(when) = when(config.drbd.verify) else {
        return Ok(());
    };
    let mut timer = Unit::new(origin.source, "The schedule of the comparison.");
    timer.section("Timer");
    timer.comment("The empty value removes the schedule of the packaged unit.");
    timer.set("OnCalendar", "");
    timer.set("OnCalendar", when);
    tree.file(format!("{TIMER}.d/{DROP_IN}"), timer.finish());
    let mut service = Unit::new(origin.source, "The comparison itself.");
    service.section("Service");
    environment(&mut service, origin)?;
    tree.file(format!("{SERVICE}.d/{DROP_IN}"), service.finish());
    Ok(())
}
