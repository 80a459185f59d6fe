//! Detects services that are in a restart loop.
//!
//! Such a service looks running or starting in every observation. systemd marks it as failed only after five starts in
//! ten seconds, a rate that is never reached if the service fails slowly or the node is busy. Only the restart count
//! reveals the loop.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Two restarts within this time count as a restart loop.
const WITHIN: Duration = Duration::from_secs(120);

/// The restarts of each unit.
#[derive(Debug, Default)]
pub struct Restarts(HashMap<String, Counted>);

#[derive(Debug)]
struct Counted {
    /// systemd's restart count since the last explicit start.
    count: u32,
    /// When the last two restarts happened.
    last: [Option<Instant>; 2],
}

impl Restarts {
    /// Records a unit's `NRestarts`, which systemd sends with every change of the unit.
    pub fn record(&mut self, unit: &str, count: u32, now: Instant) {
        let Some(counted) = self.0.get_mut(unit) else {
            // The times of the earlier restarts are not known.
            let last = [None; 2];
            self.0.insert(unit.to_owned(), Counted { count, last });
            return;
        };
        if count > counted.count {
            counted.last = [counted.last[1], Some(now)];
        }
        counted.count = count;
    }

    /// The units that do not stay up.
    pub fn unsteady(&self, now: Instant) -> Vec<String> {
        let often = |counted: &Counted| {
            counted.last[0].is_some_and(|first| now.saturating_duration_since(first) < WITHIN)
        };
        let all = self.0.iter().filter(|(_, counted)| often(counted));
        all.map(|(unit, _)| unit.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn a_service_that_fails_half_a_minute_after_each_start_is_unsteady_until_it_stays_up() {
        let (mut restarts, start) = (Restarts::default(), Instant::now());
        let unsteady = |restarts: &Restarts, at: u32| restarts.unsteady(start + at * SECOND);
        restarts.record("k8sd", 0, start);
        restarts.record("k8sd", 1, start + 30 * SECOND);
        // Each change repeats the count.
        restarts.record("k8sd", 1, start + 31 * SECOND);
        assert!(
            unsteady(&restarts, 31).is_empty(),
            "once may be an accident"
        );
        restarts.record("k8sd", 2, start + 60 * SECOND);
        assert_eq!(unsteady(&restarts, 60), ["k8sd"]);
        // An administrator starts it anew, which resets the count, and it fails once more.
        restarts.record("k8sd", 0, start + 70 * SECOND);
        restarts.record("k8sd", 1, start + 100 * SECOND);
        assert_eq!(unsteady(&restarts, 179), ["k8sd"]);
        assert!(unsteady(&restarts, 180).is_empty());
    }

    #[test]
    fn restarts_of_before_the_agents_own_start_do_not_count() {
        let (mut restarts, now) = (Restarts::default(), Instant::now());
        restarts.record("k8sd", 7, now);
        restarts.record("k8sd", 8, now);
        assert!(restarts.unsteady(now).is_empty());
    }
}
