//! Reads a unit's properties over D-Bus, for a program that runs long enough to keep a connection.

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;
use std::time::Duration;

use zbus::blocking::{Connection, connection};
use zbus::zvariant::{OwnedObjectPath, Value};

const SYSTEMD: Option<&str> = Some("org.freedesktop.systemd1");
/// systemd answers nobody during a reload.
const ANSWER: Duration = Duration::from_secs(25);

static CONNECTION: OnceLock<Connection> = OnceLock::new();

/// From now on, [`show`](super::show) asks over one connection of this process.
pub fn show_over_bus() -> zbus::Result<()> {
    let connection = connection::Builder::system()?.method_timeout(ANSWER);
    let _ = CONNECTION.set(connection.build()?);
    Ok(())
}

pub(super) fn find_connection() -> Option<&'static Connection> {
    CONNECTION.get()
}

/// All of them are of one moment.
pub(super) fn read_properties(
    bus: &Connection,
    unit: &str,
    names: &str,
) -> zbus::Result<BTreeMap<String, String>> {
    let manager = Some("org.freedesktop.systemd1.Manager");
    let loaded = bus.call_method(
        SYSTEMD,
        "/org/freedesktop/systemd1",
        manager,
        "LoadUnit",
        &unit,
    )?;
    let path: OwnedObjectPath = loaded.body().deserialize()?;
    let properties = Some("org.freedesktop.DBus.Properties");
    let body = bus
        .call_method(SYSTEMD, &path, properties, "GetAll", &"")?
        .body();
    let all: HashMap<&str, Value<'_>> = body.deserialize()?;
    let read = |name: &str| Some((name.to_owned(), format_value(all.get(name)?)));
    Ok(names.split(',').filter_map(read).collect())
}

/// As `systemctl show` prints the kinds of value that are asked for.
fn format_value(value: &Value<'_>) -> String {
    match value {
        Value::Str(text) => text.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        // InvocationID.
        Value::Array(bytes) => {
            let bytes = bytes.iter().filter_map(|byte| u8::try_from(byte).ok());
            bytes.map(|byte| format!("{byte:02x}")).collect()
        }
        // Job.
        Value::Structure(job) => match job.fields() {
            [Value::U32(id @ 1..), ..] => id.to_string(),
            _ => String::new(),
        },
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use zbus::zvariant::ObjectPath;

    use super::*;

    #[test]
    fn values_read_as_systemctl_prints_them() {
        let job = |id: u32| Value::from((id, ObjectPath::try_from("/").unwrap()));
        for (value, text) in [
            (Value::from("active"), "active"),
            (Value::from(0_u32), "0"),
            (Value::from(-900_i32), "-900"),
            (Value::from(1_u64 << 40), "1099511627776"),
            (Value::from(vec![0x0a_u8, 0xff]), "0aff"),
            (Value::from(Vec::<u8>::new()), ""),
            (job(0), ""),
            (job(7), "7"),
        ] {
            assert_eq!(format_value(&value), text);
        }
    }
}
