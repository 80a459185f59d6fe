//! Shares the result of long work among callers that ask at the same time.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::thread::locked;

/// Runs an expensive computation for one caller at a time. Callers that were already waiting when a run began share its
/// result.
pub struct SharedWork<K, T> {
    last: Mutex<Option<Done<K, T>>>,
    waiting: AtomicUsize,
}

struct Done<K, T> {
    of: K,
    began: Instant,
    result: T,
}

impl<K: PartialEq, T: Clone> SharedWork<K, T> {
    pub const fn new() -> Self {
        Self {
            last: Mutex::new(None),
            waiting: AtomicUsize::new(0),
        }
    }

    /// Returns the result for `of`, which is no older than this call.
    pub fn get(&self, of: K, work: impl FnOnce() -> T) -> T {
        let asked = Instant::now();
        self.waiting.fetch_add(1, Ordering::SeqCst);
        let mut last = locked(&self.last);
        self.waiting.fetch_sub(1, Ordering::SeqCst);
        let fresh = last
            .take()
            .filter(|done| done.of == of && done.began >= asked);
        let done = fresh.unwrap_or_else(|| Done {
            of,
            began: Instant::now(),
            result: work(),
        });
        let result = done.result.clone();
        // The result may be large, so it is kept only while callers wait for it.
        if self.waiting.load(Ordering::SeqCst) > 0 {
            *last = Some(done);
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn sixteen_concurrent_callers_share_two_runs_at_most_and_later_ones_rerun() {
        let (shared, done) = (SharedWork::new(), AtomicUsize::new(0));
        let ask = |of: u32| {
            shared.get(of, || {
                let nth = done.fetch_add(1, Ordering::SeqCst);
                // The first work lasts until all have asked.
                while nth == 0 && shared.waiting.load(Ordering::SeqCst) < 15 {
                    std::thread::sleep(Duration::from_millis(1));
                }
                nth
            })
        };
        std::thread::scope(|scope| {
            for _ in 0..16 {
                scope.spawn(|| ask(7));
            }
        });
        assert_eq!(done.load(Ordering::SeqCst), 2);
        assert_eq!(ask(7), 2);
        assert_eq!(ask(8), 3);
        assert!(shared.last.lock().unwrap().is_none(), "nobody waits for it");
    }
}
