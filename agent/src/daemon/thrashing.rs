//! Excuses a datastore that does not answer while the machine is out of memory.
//!
//! Before the kernel kills a process, it may read the programs' own pages from the disk again and again for a minute. That
//! ends by itself, and a datastore that is started anew would only answer later still.

use std::time::{Duration, Instant};

/// From so many major page faults a second on, the machine thrashes. A spinning disk still serves about twice as many.
const FAULTS_PER_SECOND: f64 = 50.0;
/// A datastore that is silent for longer has failed, whatever the cause.
const LONGEST_SILENCE: Duration = Duration::from_secs(120);

/// The machine's count of major page faults at one moment. `None` if the kernel has not said.
pub(super) type Sample = (Instant, Option<u64>);

#[derive(Debug, Default)]
pub(super) struct Thrashing {
    silent_since: Option<Instant>,
}

impl Thrashing {
    pub(super) fn note_answer(&mut self) {
        self.silent_since = None;
    }

    /// Whether a read that has had no answer between these samples is not to count.
    pub(super) fn excuses_miss(&mut self, (began, before): Sample, (ended, after): Sample) -> bool {
        let silence = ended - *self.silent_since.get_or_insert(began);
        let faults = after
            .zip(before)
            .map_or(0, |(after, before)| after.saturating_sub(before));
        // A read that is refused at once says nothing about memory.
        let seconds = (ended - began).as_secs_f64().max(1.0);
        silence < LONGEST_SILENCE && faults as f64 >= FAULTS_PER_SECOND * seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_miss_is_excused_only_during_thrashing_and_for_two_minutes() {
        let (start, mut thrashing) = (Instant::now(), Thrashing::default());
        let excuses = |thrashing: &mut Thrashing, second: u64, faults: Option<u64>| {
            let at = |second| start + Duration::from_secs(second);
            thrashing.excuses_miss((at(second), Some(0)), (at(second + 5), faults))
        };
        assert!(excuses(&mut thrashing, 0, Some(250)));
        assert!(!excuses(&mut thrashing, 10, Some(249)));
        assert!(!excuses(&mut thrashing, 20, None));
        assert!(excuses(&mut thrashing, 110, Some(9000)));
        assert!(!excuses(&mut thrashing, 120, Some(9000)));
        thrashing.note_answer();
        assert!(excuses(&mut thrashing, 130, Some(9000)));
    }
}
