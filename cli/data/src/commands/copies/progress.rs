//! The progress of work that takes more than a second, on a terminal.

use std::io::{IsTerminal as _, Write as _, stderr};
use std::time::{Duration, Instant};

use two_node_ha_copies::Progress;
use two_node_ha_site::waiting::{Waiting, waiting_for};

const FIRST: Duration = Duration::from_secs(1);
const EACH: Duration = Duration::from_millis(200);

/// A progress line that is redrawn in place, and erased at the end.
pub struct Bar {
    doing: &'static str,
    next: Instant,
    terminal: bool,
    /// Until the line is shown, which may be never.
    waiting: Option<Waiting>,
}

impl Bar {
    pub fn new(doing: &'static str) -> Self {
        Self {
            doing,
            next: Instant::now() + FIRST,
            terminal: stderr().is_terminal(),
            waiting: Some(waiting_for(format!("the end of {doing}"))),
        }
    }
}

impl Progress for Bar {
    fn step(&mut self, done: u64, total: u64) {
        let now = Instant::now();
        if !self.terminal || now < self.next {
            return;
        }
        self.next = now + EACH;
        self.waiting = None;
        let percent = done.saturating_mul(100).checked_div(total).unwrap_or(100);
        let (done, total) = (done >> 20, total >> 20);
        let _ = write!(
            stderr(),
            "\r\x1b[K{}: {done} of {total} MiB, {percent} %",
            self.doing
        );
        let _ = stderr().flush();
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        if self.waiting.is_none() {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}
