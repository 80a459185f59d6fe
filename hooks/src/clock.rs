//! The time since a call began.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

pub enum Clock {
    /// The machine's, since this moment.
    Real(Instant),
    /// For tests: time passes only in [`Clock::sleep`], so a busy machine changes no answer.
    Simulated(Mutex<Duration>),
}

impl Clock {
    pub fn elapsed(&self) -> Duration {
        match self {
            Self::Real(started) => started.elapsed(),
            Self::Simulated(elapsed) => *elapsed.lock().unwrap_or_else(PoisonError::into_inner),
        }
    }

    pub fn sleep(&self, pause: Duration) {
        match self {
            Self::Real(_) => std::thread::sleep(pause),
            Self::Simulated(elapsed) => {
                *elapsed.lock().unwrap_or_else(PoisonError::into_inner) += pause;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sleep_passes_on_either_clock() {
        let pause = Duration::from_millis(20);
        let real = Clock::Real(Instant::now());
        real.sleep(pause);
        assert!(real.elapsed() >= pause);
        let simulated = Clock::Simulated(Mutex::default());
        simulated.sleep(pause);
        assert_eq!(simulated.elapsed(), pause);
    }
}
