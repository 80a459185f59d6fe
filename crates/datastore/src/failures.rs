//! Why the datastore's service has ended, from systemd's journal. Only the datastore itself knows all that it cannot load.

use std::time::Duration;

use serde_json::Value;
use two_node_ha_command::{Call, Runner};
use two_node_ha_planner::condition::Kind;
use two_node_ha_planner::printable::printable;

/// Files of the datastore are damaged or missing. DRBD has given the other node the same ones.
pub const DAMAGED: Kind = Kind::blocked("datastore-damaged", "A database is damaged");
/// The datastore has been started in vain, for another reason or an unknown one.
pub const DOWN: Kind = Kind::blocked("datastore-down", "The datastore does not start");
/// The datastore answers reads, and no write.
pub const NO_WRITES: Kind = Kind::blocked("datastore-no-writes", "The datastore takes no writes");

pub const RESTORE: &str =
    "`two-node-ha restore FILE`, with the newest backup; it keeps the files that are there now";

/// systemd's "Failed with result".
const FAILED: &str = "MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c";
const READING: Duration = Duration::from_secs(30);
/// What etcd says of a log, a database or a snapshot that it cannot use.
const OF_DAMAGE: [&str; 12] = [
    "crc mismatch",
    "wal: ",
    "snap: ",
    "proto: ",
    "unexpected EOF",
    "invalid database",
    "checksum error",
    "Page expected to be",
    "freepages",
    "fatal error: fault",
    "cannot use none as id",
    "is out of range",
];

/// The failures of a unit in this boot. Times are those of the monotonic clock.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Failures {
    pub times: Vec<Duration>,
    /// The last one's cause.
    pub cause: String,
}

impl Failures {
    /// Reads those after `since`. A journal that cannot be read has none.
    pub fn read(runner: &dyn Runner, unit: &str, since: Duration) -> Self {
        let failed = read_journal(
            runner,
            &["--lines=100", "_PID=1", FAILED, &format!("UNIT={unit}")],
            since,
        );
        let Some((_, by_systemd)) = failed.first() else {
            return Self::default();
        };
        // A crash prints the stack of every thread.
        let said = read_journal(
            runner,
            &["--lines=2000", &format!("_SYSTEMD_UNIT={unit}")],
            since,
        );
        Self {
            cause: find_cause(said.iter().map(|(_, line)| line.as_str()))
                .unwrap_or_else(|| printable(by_systemd).into_owned()),
            times: failed.iter().map(|(at, _)| *at).collect(),
        }
    }

    /// Whether etcd has complained of its files.
    pub fn is_damage(&self) -> bool {
        !self.is_lack_of_room() && OF_DAMAGE.iter().any(|words| self.cause.contains(words))
    }

    pub fn is_lack_of_room(&self) -> bool {
        self.cause.contains("no space left")
    }
}

/// The times and the messages, the newest first.
fn read_journal(
    runner: &dyn Runner,
    selection: &[&str],
    since: Duration,
) -> Vec<(Duration, String)> {
    let mut call = Call::new("journalctl", READING).args(selection).args([
        "--boot",
        "--reverse",
        "--all",
        "--output=json",
        "--output-fields=MESSAGE",
    ]);
    call.output_limit = 16 << 20;
    let output = runner
        .run(&call)
        .map(|output| output.stdout)
        .unwrap_or_default();
    let records = output.split(|&byte| byte == b'\n').filter_map(|line| {
        let record: Value = serde_json::from_slice(line).ok()?;
        let at = Duration::from_micros(record["__MONOTONIC_TIMESTAMP"].as_str()?.parse().ok()?);
        Some((at, record["MESSAGE"].as_str()?.to_owned()))
    });
    records.filter(|(at, _)| *at >= since).collect()
}

/// The last fatal message among lines of which the newest is the first.
pub(crate) fn find_cause<'a>(lines: impl Iterator<Item = &'a str>) -> Option<String> {
    let mut fatal = lines.filter_map(read_fatal);
    let last = fatal.next()?;
    // etcd logs a panic with its details, and Go repeats it without them.
    let detailed = fatal.next().filter(|before| {
        last.strip_prefix("panic: ")
            .is_some_and(|short| before.starts_with(short))
    });
    Some(
        printable(&detailed.unwrap_or(last))
            .chars()
            .take(400)
            .collect(),
    )
}

fn read_fatal(line: &str) -> Option<String> {
    if line.starts_with("panic: ") || line.starts_with("fatal error: ") {
        return Some(line.to_owned());
    }
    let Ok(record) = serde_json::from_str::<Value>(line) else {
        return line
            .split_once("level=fatal ")
            .map(|(_, rest)| rest.to_owned());
    };
    let parts = ["msg", "path", "error"]
        .into_iter()
        .filter_map(|name| record[name].as_str());
    // etcd's heading for any error of its start.
    let parts: Vec<_> = parts.filter(|part| *part != "discovery failed").collect();
    let is_fatal = matches!(record["level"].as_str(), Some("fatal" | "panic"));
    (is_fatal || record["msg"] == "failed to verify flags").then(|| parts.join(": "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_words_name_the_file_and_only_some_mean_damage() {
        let cases = [
            (
                r#"{"level":"fatal","msg":"discovery failed","error":"walpb: crc mismatch: in file '0-0.wal'"}"#,
                "walpb: crc mismatch: in file '0-0.wal'",
                true,
            ),
            (
                "{\"level\":\"panic\",\"msg\":\"failed to open database\",\"path\":\"snap/db\",\"error\":\"invalid database\"}\n\
                 panic: failed to open database\ngoroutine 1",
                "failed to open database: snap/db: invalid database",
                true,
            ),
            (
                "panic: earlier\nfatal error: fault",
                "fatal error: fault",
                true,
            ),
            (
                r#"{"level":"fatal","error":"0.wal: no space left on device"}"#,
                "0.wal: no space left on device",
                false,
            ),
            (
                r#"{"level":"fatal","error":"address\nin use"}"#,
                "address\\nin use",
                false,
            ),
            ("time=1 level=fatal msg=failed", "msg=failed", false),
        ];
        for (said, cause, is_damage) in cases {
            let found = Failures {
                cause: find_cause(said.lines().rev()).unwrap(),
                times: Vec::new(),
            };
            assert_eq!(
                (found.cause.as_str(), found.is_damage()),
                (cause, is_damage)
            );
        }
        assert_eq!(
            find_cause([r#"{"level":"warn","msg":"crc mismatch"}"#].into_iter()),
            None
        );
    }
}
