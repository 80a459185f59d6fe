//! Estimates whether a copy will be complete in time.
//!
//! The primary's writes wait while a copy is made. So a copy that is projected to miss its deadline is cancelled early.

use std::time::Duration;

/// Share of the allowed time before the first estimate, because the first reads are not representative.
const TOO_EARLY: f64 = 0.1;
/// Until this fraction of the time limit has elapsed, tolerate an estimate of up to twice the limit: data is often
/// followed by zeros, which are copied faster.
const HALF: f64 = 0.5;

/// The measurements so far.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// Time since the copy began.
    pub elapsed: Duration,
    /// Time allowed for the whole copy.
    pub allowed: Duration,
    /// Bytes read so far; those that are not zero were also written.
    pub done: u64,
    /// Bytes that are still to be read.
    pub left: u64,
}

/// Whether the copy continues.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Verdict {
    /// Continue the copy.
    GoOn,
    /// The time limit has been reached.
    TimeUp,
    /// The copy would take too long: estimated total duration, and bytes per second.
    Slow(Duration, u64),
}

impl Pace {
    /// Decides whether the copy continues.
    // A double is exact enough for seconds and bytes of this size.
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_sign_loss,
        clippy::cast_possible_truncation
    )]
    pub fn verdict(self) -> Verdict {
        let (elapsed, allowed) = (self.elapsed.as_secs_f64(), self.allowed.as_secs_f64());
        if elapsed >= allowed {
            return Verdict::TimeUp;
        }
        let part = elapsed / allowed;
        if self.done == 0 || part < TOO_EARLY {
            return Verdict::GoOn;
        }
        let rate = self.done as f64 / elapsed;
        let projected = elapsed + self.left as f64 / rate;
        let patience = if part < HALF { 2.0 } else { 1.0 };
        if projected <= allowed * patience {
            return Verdict::GoOn;
        }
        let projected = Duration::try_from_secs_f64(projected).unwrap_or(Duration::MAX);
        Verdict::Slow(projected, rate as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: f64, done: u64, left: u64) -> Verdict {
        Pace {
            elapsed: Duration::from_secs_f64(seconds),
            allowed: Duration::from_secs(20),
            done,
            left,
        }
        .verdict()
    }

    #[test]
    fn a_copy_that_cannot_be_done_is_given_up_long_before_its_deadline() {
        // 2 GB at 10 MB/s take 200 s.
        assert!(
            matches!(at(2.5, 25_000_000, 2_000_000_000), Verdict::Slow(time, 10_000_000) if time > Duration::from_secs(200))
        );
    }

    #[test]
    fn a_copy_that_may_still_finish_continues_only_to_the_halfway_point() {
        assert_eq!(at(5.0, 400, 2000), Verdict::GoOn, "30 s by now");
        assert!(
            matches!(at(10.0, 800, 1600), Verdict::Slow(..)),
            "still 30 s"
        );
        assert_eq!(at(10.0, 800, 700), Verdict::GoOn);
    }

    #[test]
    fn nothing_is_concluded_at_once_and_nothing_goes_on_beyond_the_deadline() {
        assert_eq!(at(1.0, 1, u64::MAX), Verdict::GoOn);
        assert_eq!(at(20.0, u64::MAX, 0), Verdict::TimeUp);
        assert_eq!(at(19.0, 0, 5), Verdict::GoOn);
    }
}
