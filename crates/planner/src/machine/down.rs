//! Services beside the datastore that may run and are down: since when, and when to start them again.
//!
//! A service is reported as down, and as up again, only after some seconds. A starting service needs them, and one that
//! ends right after each start would otherwise change many times a second. For the same reason only the time causes
//! another try, never a change.

use std::collections::BTreeSet;
use std::time::Duration;

use super::input::Moment;
use crate::observation::MissingServices;

/// How long the services must differ from the last report before it changes.
const GRACE: Duration = Duration::from_secs(5);
/// The second try comes after this time, and each later one after twice the time before, up to the longest.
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
    /// How long until the try after that; zero before the first.
    retry_delay: Duration,
}

impl DownServices {
    /// Takes in which services are down, and returns the report about them. A due try is due in this report only. The
    /// next one follows after its time, whatever becomes of this one.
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
