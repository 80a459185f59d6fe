//! Says what a command waits for, once it has printed nothing for a while.

use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::{Duration, Instant};

const SILENCE: Duration = Duration::from_secs(10);
const AGAIN: Duration = Duration::from_secs(60);

/// The wait lasts until this is dropped.
#[must_use]
pub struct Waiting(#[expect(dead_code, reason = "its end is the message")] Sender<()>);

pub fn waiting_for(what: impl ToString) -> Waiting {
    let (what, began, (waiting, ended)) = (what.to_string(), Instant::now(), channel());
    let say = move || {
        let mut pause = SILENCE;
        while ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            pause = SILENCE.saturating_sub(crate::output::measure_silence());
            if pause.is_zero() {
                errln!(
                    "waiting for {what} ({} s so far)",
                    began.elapsed().as_secs()
                );
                pause = AGAIN;
            }
        }
    };
    // The exploration runs millions of calls, and prints nothing. Without a thread, the wait is only silent.
    let _ = crate::output::is_enabled().then(|| std::thread::Builder::new().spawn(say));
    Waiting(waiting)
}
