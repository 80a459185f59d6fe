//! Timeouts for waiting on units, never shorter than the units' own timeouts.

use std::time::Duration;

use two_node_ha_config::times;

/// The longest wait for a stop, because a unit may allow itself an infinite time.
const LONGEST_STOP: Duration = Duration::from_secs(900);
/// Timeout of `systemctl start` or `stop`. It is practically unlimited, because systemd already enforces the timeouts
/// of the unit and its dependencies.
pub const JOB: Duration = Duration::from_secs(24 * 3600);
/// Margin for systemd's own overhead.
const MARGIN: Duration = Duration::from_secs(10);
/// `TimeoutStartSec` of the agent's unit.
const AGENT_START: Duration = Duration::from_secs(60);
/// Timeout of `systemctl restart two-node-ha-k8s`.
pub const RESTART_OF_THE_AGENT: Duration = times::AGENT_STOP
    .saturating_add(AGENT_START)
    .saturating_add(MARGIN);

/// How long to wait for a stop, at least `within`. The longest of `timeouts` (in microseconds) is doubled, because
/// systemd waits for `TimeoutStopSec=` after SIGTERM and again after SIGKILL (systemd.service(5)).
pub(super) fn stop_limit(within: Duration, timeouts: impl IntoIterator<Item = u64>) -> Duration {
    // The stop is only requested, and not waited for.
    if within.is_zero() {
        return within;
    }
    let longest = timeouts.into_iter().max().unwrap_or(0);
    let longest = Duration::from_micros(longest).saturating_mul(2);
    longest.saturating_add(MARGIN).min(LONGEST_STOP).max(within)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_of_the_agent_is_waited_for_as_long_as_its_unit_may_take() {
        let unit = include_str!("../../../../units/two-node-ha-k8s.service");
        for (key, time) in [
            ("TimeoutStartSec", AGENT_START),
            ("TimeoutStopSec", times::AGENT_STOP),
        ] {
            let line = format!("\n{key}={}s\n", time.as_secs());
            assert!(unit.contains(&line), "{line}");
        }
    }

    #[test]
    fn a_stop_is_not_given_up_before_systemd_has_ended_it_nor_waited_for_without_end() {
        let seconds = Duration::from_secs;
        let limit = |within, timeouts: &[u64]| {
            stop_limit(
                seconds(within),
                timeouts.iter().map(|s| s.saturating_mul(1_000_000)),
            )
        };
        // The timeouts that snapd writes, and systemd's default if it writes none.
        assert_eq!(limit(60, &[5, 30]), seconds(70));
        assert_eq!(limit(60, &[90]), seconds(190));
        assert_eq!(limit(60, &[]), seconds(60));
        assert_eq!(limit(60, &[u64::MAX]), LONGEST_STOP);
        assert_eq!(limit(0, &[90]), Duration::ZERO, "asked for, and left alone");
    }
}
