//! A machine without clocks and counters, for the exploration of two nodes.

use std::time::Duration;

use super::reads::Counting;
use super::{Machine, Moment, SHORTEST_RETRY};

/// The fixed time of the exploration.
pub const NOW: Moment = Duration::from_secs(1_000_000);

/// The time of a machine's next retry, however long the machine waits for it.
pub const RETRY: Moment = Duration::from_secs(1_000_001);

impl Machine {
    /// Moves the machine from `now` to [`NOW`]. Machines that differ only in the time they have waited and in the
    /// number of rounds behave the same from here on, and are explored once. Returns whether the round was incremented:
    /// a question from before then belongs to an older round.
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
        // A spare differs only in that its watches are checked, which decides nothing as long as they are alive.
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
