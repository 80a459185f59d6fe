//! The regular tasks: the comparison of both copies, backups and notifications.

use two_node_ha_config::Config;

use super::{Origin, environment};
use crate::tree::Tree;
use crate::unit::{DROP_IN, InvalidValue, Unit};

/// A packaged timer, with the service of the same name.
struct Task {
    unit: &'static str,
    /// The task in a comment.
    what: &'static str,
    /// `OnCalendar=`, if the configuration sets it.
    calendar: Option<String>,
}

/// The tasks that the configuration wants.
fn tasks(config: &Config) -> impl Iterator<Item = Task> {
    let task = |unit, what, calendar| Task {
        unit,
        what,
        calendar,
    };
    let (verify, backup) = (config.drbd.verify, &config.backup);
    [
        verify
            .calendar()
            .map(|when| task("two-node-ha-verify", "comparison", Some(when.into()))),
        backup
            .spell_calendar()
            .map(|when| task("two-node-ha-backup", "backup", Some(when))),
        Some(task("two-node-ha-notify", "notification", None)),
    ]
    .into_iter()
    .flatten()
}

/// The timers. The agent's unit starts them, so that they run from the first start of the agent on, and not only from
/// the next boot. They keep running when the agent stops.
pub fn wanted(config: &Config) -> impl Iterator<Item = String> {
    tasks(config).map(|task| format!("{}.timer", task.unit))
}

/// Writes the drop-ins of timers and services. Fails if a node name cannot be written into a unit file.
pub fn write(tree: &mut Tree, config: &Config, origin: Origin<'_>) -> Result<(), InvalidValue> {
    for Task {
        unit,
        what,
        calendar,
    } in tasks(config)
    {
        if let Some(when) = calendar {
            let mut timer = Unit::new(origin.source, &format!("The schedule of the {what}."));
            timer.section("Timer");
            timer.comment("The empty value removes the schedule of the packaged unit.");
            timer.set("OnCalendar", "");
            timer.set("OnCalendar", &when);
            tree.file(format!("{unit}.timer.d/{DROP_IN}"), timer.finish());
        }
        let mut service = Unit::new(origin.source, &format!("The {what} itself."));
        service.section("Service");
        environment(&mut service, origin)?;
        tree.file(format!("{unit}.service.d/{DROP_IN}"), service.finish());
    }
    Ok(())
}
