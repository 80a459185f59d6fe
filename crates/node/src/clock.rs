//! The wall clock, and its times in names and records: UTC, in seconds.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub use two_node_ha_config::format_rfc3339 as text;

/// The current time in seconds since 1970.
#[must_use]
pub fn now() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or(Duration::ZERO)
        .as_secs()
}

/// `20261124T200000Z`, for file names.
#[must_use]
pub fn compact(seconds: u64) -> String {
    text(seconds).replace(['-', ':'], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_those_of_the_calendar() {
        for (seconds, want) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_399, "2000-02-28T23:59:59Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_709_251_199, "2024-02-29T23:59:59Z"),
            (1_709_251_200, "2024-03-01T00:00:00Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
            (1_795_636_861, "2026-11-25T20:01:01Z"),
            (u64::MAX, "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(text(seconds), want);
        }
        assert_eq!(compact(1_709_251_200), "20240301T000000Z");
    }
}
