//! Waiting for a state.

use std::cell::RefCell;
use std::thread;
use std::time::{Duration, Instant};

use two_node_ha_command::Interrupt;

thread_local! {
    static INTERRUPT: RefCell<Interrupt> = RefCell::default();
}

/// Does the work. Once the flag is raised, each wait in it ends as if its time were over.
pub fn unless<T>(interrupt: &Interrupt, work: impl FnOnce() -> T) -> T {
    let before = INTERRUPT.replace(interrupt.clone());
    let done = work();
    INTERRUPT.set(before);
    done
}

/// Whether the flag of [`unless`] is raised.
pub fn is_interrupted() -> bool {
    INTERRUPT.with_borrow(Interrupt::is_set)
}

/// The deadline that is `within` from now. `None` means no limit: the duration overflows the clock.
pub fn deadline(within: Duration) -> Option<Instant> {
    Instant::now().checked_add(within)
}

/// How much time is left.
pub fn left(deadline: Option<Instant>) -> Duration {
    let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
    deadline.map_or(Duration::MAX, left)
}

/// Calls `look` at this interval until it returns a value. `None`: there was none in time. `look` is called at least
/// once.
pub fn until<T, E>(
    deadline: Option<Instant>,
    every: Duration,
    look: impl FnMut() -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
    until_woken(deadline, |left| thread::sleep(every.min(left)), look)
}

/// Tries each second until it succeeds, and otherwise returns the last error.
pub fn until_ok<T>(
    within: Duration,
    mut attempt: impl FnMut() -> Result<T, String>,
) -> Result<T, String> {
    let mut last = String::new();
    let look = || Ok::<_, String>(attempt().map_err(|why| last = why).ok());
    until(deadline(within), Duration::from_secs(1), look)?.ok_or(last)
}

/// Like [`until`], but calls `pause` with the remaining time between two polls.
pub fn until_woken<T, E>(
    deadline: Option<Instant>,
    mut pause: impl FnMut(Duration),
    mut look: impl FnMut() -> Result<Option<T>, E>,
) -> Result<Option<T>, E> {
    loop {
        let found = look()?;
        let left = left(deadline);
        if found.is_some() || left.is_zero() || is_interrupted() {
            return Ok(found);
        }
        pause(left);
    }
}

/// The limit for work that takes as long as its disk is large, such as a resync.
#[derive(Debug, Default)]
pub struct Stall(Option<(Option<f32>, Instant)>);

impl Stall {
    /// Fails once DRBD's percentage has stayed the same for too long. It has none while the peer makes its protected copy.
    pub fn check(&mut self, done: Option<f32>, now: Instant) -> Result<(), String> {
        self.0.take_if(|(last, _)| *last != done);
        let hours = if done.is_some() { 1 } else { 24 };
        if (now - self.0.get_or_insert((done, now)).1).as_secs() < hours * 3600 {
            return Ok(());
        }
        Err(format!(
            "DRBD has made no progress for {hours} h, and is not waited for any longer: see `drbdadm status` on both nodes"
        ))
    }
}

/// Tells a state that lasts from one that passes, so that a command prints only the former.
#[derive(Debug, Default)]
pub struct Lasting {
    text: String,
    /// `None` once the text has been printed.
    since: Option<Instant>,
}

impl Lasting {
    /// Longer than any step of a move that succeeds.
    const LONG: Duration = Duration::from_secs(20);

    /// Whether to print the text now. That is true once for each text: when it has lasted, or at once if it is urgent.
    pub fn is_due(&mut self, text: &str, is_urgent: bool, now: Instant) -> bool {
        if self.text != text {
            (self.text, self.since) = (text.to_owned(), Some(now));
        }
        self.since
            .take_if(|since| is_urgent || now - *since >= Self::LONG)
            .is_some()
    }

    pub fn last(&self) -> &str {
        &self.text
    }
}

/// The text that a polling loop printed last, kept to avoid repeating it.
#[derive(Debug, Default)]
pub struct Printed(String);

impl Printed {
    /// Stores the text, and returns whether it differs from the previous one.
    pub fn is_new(&mut self, text: &str) -> bool {
        let new = self.0 != text;
        if new {
            text.clone_into(&mut self.0);
        }
        new
    }

    pub fn last(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_printed_once_and_only_if_it_lasts_or_is_urgent() {
        let (mut lasting, began) = (Lasting::default(), Instant::now());
        let mut is_due =
            |text, is_urgent, longs| lasting.is_due(text, is_urgent, began + Lasting::LONG * longs);
        let printed = [
            is_due("one", false, 0),
            is_due("two", false, 1),
            is_due("two", false, 2),
            is_due("two", true, 3),
            is_due("three", true, 3),
        ];
        assert_eq!(printed, [false, false, true, false, true]);
    }

    #[test]
    fn a_wait_returns_at_once_on_success_and_otherwise_at_its_deadline() {
        let now = deadline(Duration::ZERO);
        let found = until(now, Duration::MAX, || Ok::<_, ()>(Some(1)));
        assert_eq!(found, Ok(Some(1)));
        let mut looks = 0;
        let soon = deadline(Duration::from_millis(5));
        let missing = until(soon, Duration::from_millis(1), || {
            looks += 1;
            Ok::<_, ()>(None::<()>)
        });
        assert_eq!(missing, Ok(None));
        assert!(looks > 1, "{looks}");
        assert_eq!(
            until(None, Duration::ZERO, || Err::<Option<()>, _>(7)),
            Err(7)
        );
    }

    #[test]
    fn a_time_that_no_clock_can_count_is_no_limit() {
        let forever = deadline(Duration::from_secs(u64::MAX));
        assert_eq!((forever, left(forever)), (None, Duration::MAX));
    }

    #[test]
    fn only_a_change_is_printed() {
        let mut printed = Printed::default();
        let new = ["a", "a", "b", "a"].map(|text| printed.is_new(text));
        assert_eq!(new, [true, false, true, true]);
    }

    #[test]
    fn only_an_hour_without_progress_ends_a_long_wait() {
        let (mut stall, began) = (Stall::default(), Instant::now());
        let goes_on =
            [(1.0, 0), (1.0, 59), (2.0, 100), (2.0, 159), (2.0, 160)].map(|(progress, minutes)| {
                stall
                    .check(Some(progress), began + Duration::from_secs(60 * minutes))
                    .is_ok()
            });
        assert_eq!(goes_on, [true, true, true, true, false]);
        let before_it_begins = [3, 26, 27].map(|hours| {
            stall
                .check(None, began + Duration::from_secs(3600 * hours))
                .is_ok()
        });
        assert_eq!(before_it_begins, [true, true, false]);
    }
}
