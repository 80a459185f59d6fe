//! Finds in this node's systemd journal when both copies of the volume were last in sync.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use two_node_ha_command::{Call, Runner, succeed};

/// Timeout for searching the journal, which may be large. On a timeout the operator only gets less information.
const COMMAND: Duration = Duration::from_secs(20);

/// Matches the kernel messages of DRBD 8.4 and 9 about changes of the connection state.
const CHANGES: &str = r"drbd.* conn\( \S+ -> (Connected|Timeout|BrokenPipe|NetworkFailure|ProtocolError|TearDown|Disconnecting) \)";

/// Returns when DRBD stopped replicating, because the link failed or this node lost power. The result may be slightly
/// too early: journald loses its unflushed entries in a power cut.
pub fn last(runner: &dyn Runner) -> Option<SystemTime> {
    let newest = entry(
        runner,
        &[
            "--grep",
            CHANGES,
            "--case-sensitive=yes",
            "_TRANSPORT=kernel",
        ],
    )?;
    if !newest.message.contains("-> Connected") {
        return Some(newest.time);
    }
    // The link was up until the power failed, so use the time of the last entry of that boot.
    let boot = format!("--boot={}", newest.boot);
    entry(runner, &[&boot]).map(|last| last.time)
}

struct Entry {
    time: SystemTime,
    boot: String,
    message: String,
}

/// The newest matching entry.
fn entry(runner: &dyn Runner, which: &[&str]) -> Option<Entry> {
    let call = Call::new("journalctl", COMMAND)
        .args([
            "--quiet",
            "--no-pager",
            "--reverse",
            "--lines=1",
            "--output=json",
        ])
        .args(which.iter().copied());
    let output = succeed(runner, &call).ok()?;
    let entry: serde_json::Value = serde_json::from_slice(&output.stdout).ok()?;
    let field = |name: &str| entry.get(name)?.as_str().map(str::to_owned);
    let since: u64 = field("__REALTIME_TIMESTAMP")?.parse().ok()?;
    Some(Entry {
        time: UNIX_EPOCH.checked_add(Duration::from_micros(since))?,
        boot: field("_BOOT_ID")?,
        message: field("MESSAGE").unwrap_or_default(),
    })
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    fn line(seconds: u64, message: &str) -> String {
        format!(
            "{{\"__REALTIME_TIMESTAMP\":\"{seconds}000000\",\"_BOOT_ID\":\"b1\",\"MESSAGE\":\"{message}\"}}\n"
        )
    }

    #[test]
    fn the_copies_were_one_until_the_link_was_lost_or_the_power() {
        let at = |seconds| Some(UNIX_EPOCH + Duration::from_secs(seconds));
        let asked = |newest: &str, last: &str| {
            let first = "journalctl --quiet --no-pager --reverse --lines=1 --output=json --grep";
            let runner = Scripted::new()
                .answer(first, 0, newest)
                .answer("journalctl", 0, last);
            super::last(&runner)
        };
        let up = "block drbd0: peer( Unknown -> Secondary ) conn( WFReportParams -> Connected ) disk( x )";
        let lost =
            "drbd r0: peer( Secondary -> Unknown ) conn( Connected -> NetworkFailure ) pdsk( x )";
        assert_eq!(asked(&line(100, up), &line(900, "the last line")), at(900));
        assert_eq!(
            asked(&line(100, lost), &line(900, "the last line")),
            at(100)
        );
        assert_eq!(asked("", ""), None);
    }
}
