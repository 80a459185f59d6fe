//! Log entries that were written to a disk that is not the volume, and that the volume has adopted since.

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use two_node_ha_config::{format_duration, format_time};

/// A range of a database's log that was written off the volume, and that an epoch has adopted.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct StrayEntries {
    /// The node on whose own disk the entries were written.
    pub node: String,
    /// The index of the first entry.
    pub first: u64,
    /// The index of the last entry.
    pub last: u64,
    /// When the volume's log had last been written to, in seconds since 1970. None of the entries is older.
    pub since: u64,
    /// When the volume adopted the entries, in seconds since 1970.
    pub until: u64,
}

impl StrayEntries {
    /// The entries `first` to `last` of `node`'s log. The volume's log was last written to at `since`, and adopted them
    /// at `until`.
    #[must_use]
    pub fn new(
        node: &str,
        (first, last): (u64, u64),
        (since, until): (SystemTime, SystemTime),
    ) -> Self {
        let seconds = |time: SystemTime| {
            let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
            since.as_secs()
        };
        Self {
            node: node.to_owned(),
            first,
            last,
            since: seconds(since),
            until: seconds(until),
        }
    }
}

impl fmt::Display for StrayEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = |seconds| format_time(super::time(seconds));
        write!(
            f,
            "the entries {} to {} lay on {}'s disk alone for at most {}, from {} to {}",
            self.first,
            self.last,
            self.node,
            // The clocks of the two nodes may differ.
            format_duration(std::time::Duration::from_secs(
                self.until.saturating_sub(self.since)
            )),
            time(self.since),
            time(self.until)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_that_are_no_times_are_reported_all_the_same() {
        let stray = StrayEntries {
            node: "hatwo".into(),
            first: u64::MAX,
            last: 0,
            since: 0,
            until: u64::MAX,
        };
        assert!(
            stray.to_string().ends_with("to 1970-01-01 00:00:00 UTC"),
            "{stray}"
        );
    }

    #[test]
    fn the_message_says_which_entries_lay_where_and_for_how_long() {
        let stray = StrayEntries {
            node: "hatwo".into(),
            first: 52,
            last: 90,
            since: 1_795_552_215,
            until: 1_795_552_270,
        };
        assert_eq!(
            stray.to_string(),
            "the entries 52 to 90 lay on hatwo's disk alone for at most 55s, from 2026-11-24 20:30:15 \
             UTC to 2026-11-24 20:31:10 UTC"
        );
    }
}
