//! Runs `systemctl`. The agent's machine, which needs systemd's signals and jobs, has [`crate::systemd`] instead.

mod bus;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};

pub use bus::show_over_bus;

/// The command line, and why it has failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

impl From<Error> for String {
    fn from(error: Error) -> Self {
        error.0
    }
}

/// The call, for a caller that adds to it or judges its exit code itself.
pub fn prepare(words: impl IntoIterator<Item = impl Into<OsString>>, within: Duration) -> Call {
    Call::new("systemctl", within).args(words)
}

/// Returns the output, and fails unless the exit code is 0.
pub fn run(
    runner: &dyn Runner,
    words: impl IntoIterator<Item = impl Into<OsString>>,
    within: Duration,
) -> Result<String, Error> {
    let output = succeed(runner, &prepare(words, within)).map_err(Error)?;
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

/// The properties of one unit.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Unit(BTreeMap<String, String>);

impl Unit {
    /// The value of a property, if systemd has printed it.
    pub fn get(&self, property: &str) -> Option<&str> {
        self.0.get(property).map(String::as_str)
    }

    /// Whether the property has this value.
    pub fn has(&self, property: &str, value: &str) -> bool {
        self.get(property) == Some(value)
    }
}

/// As `systemctl show` prints them.
impl fmt::Display for Unit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all = self.0.iter();
        all.try_for_each(|(name, value)| writeln!(f, "{name}={value}"))
    }
}

/// Reads properties, whose names are separated by commas. The result has the order of the units. After [`show_over_bus`],
/// this starts no program.
pub fn show<'a>(
    runner: &dyn Runner,
    properties: &str,
    units: impl IntoIterator<Item = &'a str>,
    within: Duration,
) -> Result<Vec<Unit>, Error> {
    if let Some(bus) = bus::find_connection() {
        let read = |unit| {
            let properties = bus::read_properties(bus, unit, properties).map(Unit);
            properties.map_err(|error| Error(format!("asking systemd about {unit}: {error}")))
        };
        return units.into_iter().map(read).collect();
    }
    let words = ["show".into(), format!("--property={properties}")].into_iter();
    let said = run(
        runner,
        words.chain(units.into_iter().map(String::from)),
        within,
    )?;
    let read = |block: &str| {
        let pairs = block.lines().filter_map(|line| line.split_once('='));
        Unit(
            pairs
                .map(|(name, value)| (name.into(), value.into()))
                .collect(),
        )
    };
    Ok(said.split("\n\n").map(read).collect())
}

/// systemd's identifier of the unit's last start. `None` if it has never started.
pub fn read_run(
    runner: &dyn Runner,
    unit: &str,
    within: Duration,
) -> Result<Option<String>, Error> {
    let units = show(runner, "InvocationID", [unit], within)?;
    let run = units.first().and_then(|unit| unit.get("InvocationID"));
    Ok(run.filter(|run| !run.is_empty()).map(Into::into))
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn each_unit_has_its_own_properties_and_an_empty_value_is_not_a_missing_one() {
        let said = "ActiveState=active\nJob=\n\nActiveState=inactive\nJob=7\n";
        let runner =
            Scripted::new().answer("systemctl show --property=ActiveState,Job a b", 0, said);
        let units = show(&runner, "ActiveState,Job", ["a", "b"], Duration::MAX).unwrap();
        assert!(units[0].has("Job", "") && units[1].has("ActiveState", "inactive"));
        assert_eq!(units[0].get("MainPID"), None);
    }
}
