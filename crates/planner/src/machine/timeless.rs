//! Normalises the machine's timers and counters, so that the two-node model checker can merge equivalent states.

use std::time::Duration;

use super::reads::Counting;
use super::{Machine, Moment, SHORTEST_RETRY};

/// The fixed time of the exploration.
pub const NOW: Moment = Duration::from_secs(1_000_000);

/// The fixed time to which every pending retry is normalised, whatever its real delay.
pub const RETRY: Moment = Duration::from_secs(1_000_001);

impl Machine {
    /// Rebases all timers from `now` to [`NOW`] and resets the sequence numbers, so that machines that differ only in
    /// these compare equal and are explored once. Returns whether the promotion sequence number had advanced, which
    /// makes earlier queries stale.
    pub fn timeless(&mut self, now: Moment, silent_timeout: Duration) -> bool {
        self.retry_at = self.retry_at.map(|_| RETRY);
        self.retry_delay = SHORTEST_RETRY;
        let silent = &mut self.knowledge.silent_since;
        *silent = silent.map(|since| match now.saturating_sub(since) >= silent_timeout {
            true => NOW.saturating_sub(silent_timeout),
            false => NOW,
        });
        for request in &mut self.demotions {
            request.expires_at = NOW + super::MAX_LOSS_AGE;
            request.due_at = if request.due_at > now { RETRY } else { NOW };
        }
        self.waiting_since = self.waiting_since.map(|_| NOW);
        self.reads.round = 0;
        // `Spare` differs from `None` only in checking the watches, which has no effect while they are alive.
        if self.reads.counting == Counting::Spare {
            self.reads.counting = Counting::None;
        }
        // These fields are only reported, and decide nothing.
        self.fenced = None;
        self.logged_fencing = None;
        std::mem::take(&mut self.knowledge.round) > 0
    }

    /// Whether the machine measures its peer's silence, and the time-out is not over yet.
    pub fn counts_silence(&self) -> bool {
        self.knowledge.silent_since == Some(NOW)
    }
}
