//! Tracks services other than the datastore that should run but are down, and schedules their restarts.
//!
//! State changes are reported only after a few seconds: a service needs time to start, and a crash-looping service
//! would otherwise flap many times a second. For the same reason, only the timer triggers a retry.

use std::collections::BTreeSet;
use std::time::Duration;

use super::input::Moment;
use crate::observation::MissingServices;

/// The debounce period: how long a change in the set of down services must last before it is reported.
const GRACE: Duration = Duration::from_secs(5);
/// The initial retry delay. The delay doubles with each retry, up to the maximum.
const SHORTEST: Duration = Duration::from_secs(10);
const LONGEST: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct DownServices {
    /// The services that are reported as down.
    reported: BTreeSet<String>,
    /// Since when the observations differ from the report.
    differs_since: Option<Moment>,
    /// When to try next, while services are reported as down.
    due: Moment,
    /// The delay after the next attempt; zero before the first attempt.
    retry_delay: Duration,
}

impl DownServices {
    /// Records which services are down, and returns a report on them. A due restart is reported only once. The next
    /// restart is scheduled regardless of the outcome.
    pub(super) fn update(&mut self, down: BTreeSet<String>, now: Moment) -> MissingServices {
        if down == self.reported {
            self.differs_since = None;
        } else {
            let since = *self.differs_since.get_or_insert(now);
            if now.saturating_sub(since) >= GRACE {
                self.differs_since = None;
                if down.is_empty() {
                    self.retry_delay = Duration::ZERO;
                }
                if self.reported.is_empty() {
                    self.due = now;
                }
                self.reported = down;
            }
        }
        let due = !self.reported.is_empty() && self.due <= now;
        if due {
            self.retry_delay = (self.retry_delay * 2).clamp(SHORTEST, LONGEST);
            self.due = now + self.retry_delay;
        }
        MissingServices {
            down: self.reported.clone(),
            due,
        }
    }

    /// When to observe the services again without an input.
    pub(super) fn wakes_at(&self) -> Option<Moment> {
        let accepts = self.differs_since.map(|since| since + GRACE);
        let tries = (!self.reported.is_empty()).then_some(self.due);
        accepts.into_iter().chain(tries).min()
    }
}
