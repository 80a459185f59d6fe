//! What the counters of the kernel and of DRBD prove about a disk.
//!
//! A counter that stands still proves nothing. The kernel's are off for some devices, and a number of requests in flight
//! can stay above zero on an idle disk. So a disk hangs only if the kernel and DRBD both say that it does.

use std::time::Duration;

use super::Stall;

/// The pause between two samples. Spans are counted in samples, so a machine that was paused has not waited.
pub const INTERVAL: Duration = Duration::from_secs(2);
/// A disk is called slow after so many intervals, at the earliest.
pub(super) const SLUGGISH: usize = 6;
/// A disk is said to hang after so many intervals.
pub(super) const HANGING: usize = 15;
/// After so many intervals a primary resets its node. DRBD drops a peer whose disk has not answered for 42 s, so a
/// peer that is still connected by then has a disk that works.
pub const ABANDONED: usize = 25;
/// A slow disk takes at least this long for a request, on average.
pub(super) const SLOW: Duration = Duration::from_secs(1);
/// A disk that completes so many requests in a second is only overloaded: their time is spent in its queue.
const BUSY_REQUESTS: u64 = 10;
/// So is one that moves so many sectors in a second, which are 4 MiB.
const BUSY_SECTORS: u64 = 8192;

/// The kernel's counters of a block device. The arrays have the reads, and then all other requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    pub completed: [u64; 2],
    /// A flush is not among them.
    pub in_flight: [u64; 2],
    /// Read and written, of 512 bytes each.
    pub sectors: u64,
    /// The sum of the times of all completed reads and writes.
    pub milliseconds: u64,
    /// Whether the counters are switched on, and have counted a request that was no read.
    pub is_counting: bool,
}

/// DRBD's own account of its requests to the disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Requests {
    pub is_waiting: bool,
    /// Read and written.
    pub completed_kib: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sample {
    pub counters: Counters,
    /// `None` if it is not known.
    pub drbd: Option<Requests>,
}

impl Sample {
    fn is_busy(&self) -> bool {
        let has_requests = self.counters.in_flight != [0, 0];
        match self.drbd {
            Some(drbd) => drbd.is_waiting && (has_requests || self.counters.is_counting),
            None => has_requests,
        }
    }

    /// The requests that were completed since an earlier sample.
    fn count_since(&self, earlier: &Self) -> u64 {
        let count = |[reads, others]: [u64; 2]| reads.saturating_add(others);
        count(self.counters.completed).saturating_sub(count(earlier.counters.completed))
    }

    /// Whether those were few, small, and slow.
    fn was_slow_since(&self, earlier: &Self) -> bool {
        let (now, before, count) = (self.counters, earlier.counters, self.count_since(earlier));
        let took = Duration::from_millis(now.milliseconds.saturating_sub(before.milliseconds));
        (1..BUSY_REQUESTS * INTERVAL.as_secs()).contains(&count)
            && now.sectors.saturating_sub(before.sectors) < BUSY_SECTORS * INTERVAL.as_secs()
            && took.as_millis() >= SLOW.as_millis() * u128::from(count)
    }

    fn has_waited_since(&self, earlier: &Self) -> bool {
        self.count_since(earlier) == 0 && self.is_busy() && earlier.is_busy()
    }
}

/// The last `intervals` of the samples, if there are so many.
fn last(samples: &[Sample], intervals: usize) -> Option<&[Sample]> {
    samples.get(samples.len().checked_sub(intervals + 1)?..)
}

pub(super) fn has_hung_for(samples: &[Sample], intervals: usize) -> bool {
    let Some(span @ [first, ..]) = last(samples, intervals) else {
        return false;
    };
    let has_drbd_waited = first.drbd.is_some_and(|drbd| drbd.is_waiting)
        && span.iter().all(|one| one.drbd == first.drbd);
    // Other programs' reads may go on while writes hang.
    let is_stuck = |way: usize| {
        span.iter().all(|Sample { counters, .. }| {
            counters.in_flight[way] > 0 && counters.completed[way] == first.counters.completed[way]
        })
    };
    let has_waited = |pair: &[Sample]| pair[1].has_waited_since(&pair[0]);
    has_drbd_waited && (is_stuck(0) || is_stuck(1) || span.windows(2).all(has_waited))
}

/// One long wait is not enough, and it may end across the border of two intervals.
fn is_slow(span: &[Sample]) -> bool {
    let was_slow = |pair: &[Sample]| pair[1].was_slow_since(&pair[0]);
    let was_well = |pair: &&[Sample]| !was_slow(pair) && !pair[1].has_waited_since(&pair[0]);
    let pairs = || span.windows(2);
    let slow_ends = pairs().position(was_slow).zip(pairs().rposition(was_slow));
    slow_ends.is_some_and(|(first, last)| last > first + 1)
        && pairs().filter(was_well).count() <= 1
        && !pairs().next_back().is_some_and(|pair| was_well(&pair))
}

/// Judges the samples, of which the newest is the last.
#[must_use]
pub fn judge(samples: &[Sample]) -> Option<Stall> {
    if has_hung_for(samples, HANGING) {
        return Some(Stall::Hangs);
    }
    (SLUGGISH..=HANGING)
        .any(|intervals| last(samples, intervals).is_some_and(is_slow))
        .then_some(Stall::Slow)
}
