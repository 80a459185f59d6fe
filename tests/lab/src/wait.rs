//! Waiting for a state, never for a time: every wait has a limit and says at the end what it waited
//! for and what it saw instead.

use crate::progress;
use anyhow::{Result, bail};
use std::time::{Duration, Instant};

/// The result of one check.
pub enum Seen<T> {
    /// The awaited value.
    Ready(T),
    /// A description of the state found instead.
    NotYet(String),
}

/// Polls until the state is reached, the limit passes or a check fails. For waits of under a second.
pub fn quietly<T>(
    what: &str,
    limit: Duration,
    mut look: impl FnMut() -> Result<Seen<T>>,
) -> Result<T> {
    let start = Instant::now();
    // The pause grows, because each check slows the nodes down.
    let mut pause = Duration::from_millis(50);
    loop {
        let asked = Instant::now();
        let seen = match look()? {
            Seen::Ready(value) => return Ok(value),
            Seen::NotYet(seen) => seen,
        };
        if start.elapsed() > limit {
            bail!(
                "waited {} for {what}; last seen: {}",
                progress::seconds(limit),
                seen.trim()
            );
        }
        std::thread::sleep(pause.max(rest(asked.elapsed(), start.elapsed())));
        pause = (pause * 5 / 4).min(Duration::from_millis(500));
    }
}

/// The pause after a check that `took` so long. A node has one processor, which a slow check would otherwise take from
/// what is waited for. A short wait stays short.
fn rest(took: Duration, waited: Duration) -> Duration {
    (took * 3).min(waited / 8).min(Duration::from_secs(3))
}

/// As [`quietly`], and prints on standard error what is waited for.
pub fn until<T>(what: &str, limit: Duration, look: impl FnMut() -> Result<Seen<T>>) -> Result<T> {
    progress::step(&format!("waiting for {what}"), || {
        quietly(what, limit, look)
    })
}
