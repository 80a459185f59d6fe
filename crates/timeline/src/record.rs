//! A record of systemd's journal, from the output of `journalctl -o json`.

use serde_json::Value;

use crate::senders::is_sender;

/// The fields to request with `--output-fields=`. journalctl always adds the timestamps, the boot id and the cursor.
pub const FIELDS: &str = "MESSAGE,SYSLOG_IDENTIFIER,_HOSTNAME,_TRANSPORT,_SYSTEMD_UNIT,_SOURCE_REALTIME_TIMESTAMP,TWO_NODE_HA_STEP,TWO_NODE_HA_EPOCH,TWO_NODE_HA_FROM";

/// A record of systemd's journal.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Record {
    /// Seconds since 1970, by the clock of the node.
    pub at: f64,
    /// The node.
    pub node: String,
    /// The sender: `kernel`, `corosync`, …
    pub by: String,
    /// The message.
    pub message: String,
    /// The agent's step that the record is about, as in `Rejoin(3)`; empty if it is about none.
    pub step: String,
    /// The new epoch, if this record announces one.
    pub epoch: Option<u64>,
    /// The previous owner of the databases.
    pub from: String,
    /// Whether journald's trusted fields confirm the sender named in `by`. Any user can forge the other fields.
    pub genuine: bool,
    /// The node's boot id.
    pub boot: String,
    /// Seconds since boot, by the monotonic clock.
    pub uptime: f64,
    /// Its place in the journal, which no clock changes.
    pub cursor: String,
}

impl Record {
    /// Reads a line of `journalctl -o json`; `None` for a record without a time.
    #[must_use]
    pub fn read(line: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(line).ok()?;
        let field = |name: &str| value.get(name).map(words).unwrap_or_default();
        // Prefer the time at which the record was sent to the time at which journald wrote it.
        let time = Some(field("_SOURCE_REALTIME_TIMESTAMP")).filter(|time| !time.is_empty());
        let written = || field("__REALTIME_TIMESTAMP");
        let micros: f64 = time.unwrap_or_else(written).parse().ok()?;
        let by = field("SYSLOG_IDENTIFIER");
        // journald takes the monotonic timestamp when it writes the record. Subtract its delay to get the time of
        // sending.
        let late = written().parse().map_or(0.0, |at: f64| at - micros);
        let uptime = field("__MONOTONIC_TIMESTAMP").parse().ok();
        Some(Self {
            at: micros / 1e6,
            node: field("_HOSTNAME"),
            genuine: is_sender(&by, &field("_TRANSPORT"), &field("_SYSTEMD_UNIT")),
            boot: uptime.map_or(String::new(), |_: f64| field("_BOOT_ID")),
            uptime: uptime.map_or(0.0, |uptime| (uptime - late) / 1e6),
            by,
            cursor: field("__CURSOR"),
            message: field("MESSAGE"),
            step: field("TWO_NODE_HA_STEP"),
            epoch: field("TWO_NODE_HA_EPOCH").parse().ok(),
            from: field("TWO_NODE_HA_FROM"),
        })
    }
}

/// The text of a field. A value with control characters or invalid UTF-8 is an array of bytes (systemd's "Journal
/// Export Formats"). A field that was sent twice is an array of its values, of which the last one counts. Control
/// characters are escaped, since neither a terminal nor an SVG may have them.
fn words(value: &Value) -> String {
    let text = raw(value);
    if !text.contains(char::is_control) {
        return text;
    }
    let plain = |c: char| match c.is_control() {
        true => c.escape_default().collect::<String>(),
        false => c.to_string(),
    };
    text.chars().map(plain).collect()
}

fn raw(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(parts) => {
            let bytes: Option<Vec<u8>> = parts
                .iter()
                .map(|part| part.as_u64().and_then(|byte| u8::try_from(byte).ok()))
                .collect();
            match bytes {
                Some(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
                None => parts.last().map(raw).unwrap_or_default(),
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_the_journal_becomes_a_record() {
        let line = r#"{"__REALTIME_TIMESTAMP":"2500000","_SOURCE_REALTIME_TIMESTAMP":"1500000","_HOSTNAME":"hatwo",
            "SYSLOG_IDENTIFIER":"two-node-ha","MESSAGE":"epoch 2 begins","TWO_NODE_HA_EPOCH":"2"}"#;
        let record = Record::read(line).unwrap();
        assert!((record.at - 1.5).abs() < 1e-9);
        assert_eq!(
            (record.node.as_str(), record.by.as_str(), record.epoch),
            ("hatwo", "two-node-ha", Some(2))
        );
        assert!(record.step.is_empty());
    }

    #[test]
    fn a_message_that_is_an_array_of_bytes_or_of_values_is_read_too() {
        for (message, want) in [
            ("[104,105]", "hi"),
            ("[104,27,91,50,74,10]", "h\\u{1b}[2J\\n"),
            (r#"["one","two"]"#, "two"),
            ("null", ""),
        ] {
            let line = format!(r#"{{"__REALTIME_TIMESTAMP":"1","MESSAGE":{message}}}"#);
            assert_eq!(Record::read(&line).unwrap().message, want);
        }
    }

    #[test]
    fn a_sender_cannot_pose_as_another_by_its_name() {
        let genuine = |by: &str, set_by_journald: &str| {
            let line = format!(
                r#"{{"__REALTIME_TIMESTAMP":"1","SYSLOG_IDENTIFIER":"{by}","TWO_NODE_HA_STEP":"BeginEpoch",{set_by_journald}}}"#
            );
            Record::read(&line).unwrap().genuine
        };
        assert!(genuine(
            "two-node-ha",
            r#""_SYSTEMD_UNIT":"two-node-ha-k8s.service""#
        ));
        assert!(genuine("kernel", r#""_TRANSPORT":"kernel""#));
        assert!(genuine("systemd", r#""_SYSTEMD_UNIT":"init.scope""#));
        for by in ["two-node-ha", "kernel", "systemd", "corosync"] {
            for sender in [
                r#""_SYSTEMD_UNIT":"user@1000.service""#,
                r#""_SYSTEMD_UNIT":"cri-containerd-1.scope","_TRANSPORT":"journal""#,
                r#""_TRANSPORT":"syslog""#,
                r#""SYSTEMD_UNIT":"corosync.service","TRANSPORT":"kernel""#,
            ] {
                assert!(!genuine(by, sender), "{by} {sender}");
            }
        }
    }

    #[test]
    fn a_line_that_is_no_record_is_passed_over() {
        for line in [
            "",
            "-- No entries --",
            "{}",
            r#"{"__REALTIME_TIMESTAMP":"x"}"#,
        ] {
            assert_eq!(Record::read(line), None, "{line}");
        }
    }
}
