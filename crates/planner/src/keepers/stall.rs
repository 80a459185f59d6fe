//! When a backing device that hangs, or is very slow, counts as failed. Every write waits for both nodes' disks.
//!
//! DRBD's own `disk-timeout` would also drop the only current copy, and does not notice a disk that is merely slow.

use std::fmt;
use std::time::Duration;

use super::{Next, take};

/// The pause between two samples. Spans are counted in samples, so a machine that was paused has not waited.
pub const INTERVAL: Duration = Duration::from_secs(5);
/// So many intervals are judged.
const JUDGED: usize = 6;
/// After so many intervals a primary resets its node. DRBD drops a peer whose disk has not answered for 42 s, so a
/// peer that is still connected by then has a disk that works.
pub const ABANDONED: usize = 10;
/// A slow disk takes at least this long for a request, on average.
const SLOW: Duration = Duration::from_secs(1);
/// A disk that completes so many requests in a second is only overloaded: their time is spent in its queue.
const BUSY: u64 = 10;

/// The kernel's counters of a block device. The arrays have the reads, and then the writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sample {
    pub completed: [u64; 2],
    pub in_flight: [u64; 2],
    /// Whether DRBD waits for the disk. The kernel does not count a flush as in flight.
    pub is_awaited: bool,
    /// The sum of the times of all completed requests.
    pub milliseconds: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stall {
    Hangs,
    Slow,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = INTERVAL.as_secs() * JUDGED as u64;
        match self {
            Self::Hangs => write!(
                f,
                "hangs, and has left a request unanswered for over {seconds} s"
            ),
            Self::Slow => write!(
                f,
                "has taken over {} s for each request, for {seconds} s",
                SLOW.as_secs()
            ),
        }
    }
}

/// The last `intervals` of the samples, if there are so many.
fn last(samples: &[Sample], intervals: usize) -> Option<&[Sample]> {
    samples.get(samples.len().checked_sub(intervals + 1)?..)
}

impl Sample {
    fn is_busy(&self) -> bool {
        self.is_awaited || self.in_flight != [0, 0]
    }

    /// The requests that were completed since an earlier sample.
    fn count_since(&self, earlier: &Self) -> u64 {
        let count = |one: &Self| one.completed[0].saturating_add(one.completed[1]);
        count(self).saturating_sub(count(earlier))
    }

    /// Whether those were few, and slow.
    fn was_slow_since(&self, earlier: &Self) -> bool {
        let took = Duration::from_millis(self.milliseconds.saturating_sub(earlier.milliseconds));
        let count = self.count_since(earlier);
        (1..BUSY * INTERVAL.as_secs()).contains(&count)
            && took.as_millis() >= SLOW.as_millis() * u128::from(count)
    }

    fn has_waited_since(&self, earlier: &Self) -> bool {
        self.count_since(earlier) == 0 && self.is_busy() && earlier.is_busy()
    }
}

/// Reads may go on while writes hang, and the other way round.
fn hangs(samples: &[Sample]) -> bool {
    let is_stuck = |way: usize| {
        let same = |pair: &[Sample]| pair[0].completed[way] == pair[1].completed[way];
        samples.iter().all(|one| one.in_flight[way] > 0) && samples.windows(2).all(same)
    };
    is_stuck(0)
        || is_stuck(1)
        || samples
            .windows(2)
            .all(|pair| pair[1].has_waited_since(&pair[0]))
}

/// Judges the samples, of which the newest is the last. A single long wait that has ended is no stall.
#[must_use]
pub fn judge(samples: &[Sample]) -> Option<Stall> {
    let span = last(samples, JUDGED)?;
    if hangs(span) {
        return Some(Stall::Hangs);
    }
    let count = |is: fn(&Sample, &Sample) -> bool| {
        span.windows(2)
            .filter(|pair| is(&pair[1], &pair[0]))
            .count()
    };
    let (slow, waiting) = (
        count(Sample::was_slow_since),
        count(Sample::has_waited_since),
    );
    (slow >= 2 && slow + waiting >= JUDGED - 1).then_some(Stall::Slow)
}

#[derive(Debug, Clone, Default)]
pub struct View {
    pub samples: Vec<Sample>,
    /// DRBD is asked only about a disk that stalls.
    pub drbd: Option<Drbd>,
}

#[derive(Debug, Clone, Copy)]
pub struct Drbd {
    /// Whether it has the disk, and is connected to a peer whose copy is UpToDate.
    pub can_do_without: bool,
    pub is_primary: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// DRBD asks the peer first, so two slow disks are not both dropped.
    Detach,
    /// A detach by force does not free a primary: DRBD 8.4 keeps waiting for the writes of its own metadata.
    Reset,
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::Detach => "detach the disk, and go on with the peer's copy",
            Self::Reset => "reset this node, so that the peer takes over with its copy",
        }
        .into()
    }

    fn uses_drbd(&self) -> bool {
        *self == Self::Detach
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let wait = |why: &str| Next::Wait(why.into(), INTERVAL);
    let Some(stall) = judge(&view.samples) else {
        return wait("the disk answers");
    };
    let is_abandoned = last(&view.samples, ABANDONED).is_some_and(hangs);
    match (stall, view.drbd.filter(|drbd| drbd.can_do_without)) {
        (Stall::Slow, Some(_)) => take(Step::Detach, &format!("it {stall}")),
        (Stall::Hangs, Some(drbd)) if drbd.is_primary && is_abandoned => {
            take(Step::Reset, &format!("it {stall}"))
        }
        // The primary drops the connection to a secondary that hangs.
        _ => Next::Blocked(format!("the disk {stall}"), INTERVAL),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A disk that is never idle, and completes so many writes in each interval, each in so many milliseconds.
    fn disk(intervals: usize, writes: u64, each: u64) -> Vec<Sample> {
        let sample = |number| Sample {
            completed: [7, number * writes],
            in_flight: [0, 2],
            is_awaited: false,
            milliseconds: number * writes * each,
        };
        (0..=intervals as u64).map(sample).collect()
    }

    #[test]
    fn a_disk_stalls_only_if_it_keeps_its_requests_waiting_all_the_time() {
        assert_eq!(judge(&disk(JUDGED, 0, 0)), Some(Stall::Hangs));
        assert_eq!(judge(&disk(JUDGED, 3, 2_000)), Some(Stall::Slow));
        assert_eq!(judge(&disk(JUDGED - 1, 0, 0)), None);
        assert_eq!(judge(&disk(JUDGED, 20, 200)), None);
        assert_eq!(judge(&disk(JUDGED, 500, 8_000)), None, "a long queue");
        let mut rested = disk(JUDGED, 0, 0);
        rested[3].in_flight = [0, 0];
        assert_eq!(judge(&rested), None);
        rested[3].is_awaited = true;
        assert_eq!(judge(&rested), Some(Stall::Hangs), "a flush");
        let mut once = disk(JUDGED, 0, 0);
        (once[JUDGED].completed[1], once[JUDGED].milliseconds) = (1, 28_000);
        assert_eq!(judge(&once), None);
        once[3..].iter_mut().for_each(|one| {
            (one.completed[1], one.milliseconds) = (one.completed[1] + 1, one.milliseconds + 14_000)
        });
        assert_eq!(judge(&once), Some(Stall::Slow));
        let mut reads_go_on = disk(JUDGED, 0, 0);
        reads_go_on[JUDGED].completed[0] += 900;
        assert_eq!(judge(&reads_go_on), Some(Stall::Hangs));
    }

    #[test]
    fn a_disk_is_dropped_only_beside_a_current_copy_and_only_a_primary_that_has_waited_is_reset() {
        for (samples, can_do_without, is_primary, step) in [
            (disk(JUDGED, 3, 2_000), true, false, Some(Step::Detach)),
            (disk(JUDGED, 3, 2_000), false, true, None),
            (disk(ABANDONED, 0, 0), true, true, Some(Step::Reset)),
            (disk(ABANDONED - 1, 0, 0), true, true, None),
            (disk(ABANDONED, 0, 0), true, false, None),
            (disk(ABANDONED, 0, 0), false, true, None),
        ] {
            let drbd = Some(Drbd {
                can_do_without,
                is_primary,
            });
            let taken = match decide(&View { samples, drbd }) {
                Next::Take(step, _) => Some(step),
                _ => None,
            };
            assert_eq!(taken, step, "{drbd:?}");
        }
    }
}
