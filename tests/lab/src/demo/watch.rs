//! A client that watches keys through one node, as a controller does: it keeps its watch for as long as that
//! lasts, and then goes on after the last revision that it has seen.

use crate::cluster::Node;
use crate::demo::http;
use crate::net;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

/// The server sends a line each second.
const SILENCE: Duration = Duration::from_secs(8);

/// Watches until it is dropped.
pub struct Watch(Arc<Mutex<Vec<u64>>>);

impl Watch {
    pub fn start(supervisor: u32, node: Node, prefix: String, after: u64) -> Self {
        let seen = Arc::default();
        let shared = Arc::downgrade(&seen);
        std::thread::spawn(move || {
            net::enter(supervisor).map(|()| follow(node, &prefix, after, &shared))
        });
        Self(seen)
    }

    /// What is wrong with the events so far, given the revisions of the acknowledged changes.
    pub fn flaw(&self, acknowledged: &[u64]) -> Option<String> {
        flaw(
            &self.0.lock().unwrap_or_else(PoisonError::into_inner),
            acknowledged,
        )
    }
}

fn follow(node: Node, prefix: &str, mut after: u64, seen: &Weak<Mutex<Vec<u64>>>) {
    while seen.strong_count() > 0 {
        for line in http::lines(node, &format!("/watch/{prefix}?after={after}"), SILENCE)
            .into_iter()
            .flatten()
        {
            let Some(seen) = seen.upgrade() else {
                return;
            };
            if let Ok(revision) = line.parse() {
                after = revision;
                seen.lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .push(revision);
            }
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn flaw(seen: &[u64], acknowledged: &[u64]) -> Option<String> {
    if let Some(pair) = seen.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Some(format!("revision {} came after {}", pair[1], pair[0]));
    }
    let missed: Vec<_> = acknowledged
        .iter()
        .filter(|one| seen.binary_search(one).is_err())
        .collect();
    let first = missed.iter().min()?;
    Some(format!(
        "{} of {} events did not come, {first} the first; the last was {:?}",
        missed.len(),
        acknowledged.len(),
        seen.last()
    ))
}

#[cfg(test)]
mod tests {
    use super::flaw;

    #[test]
    fn a_gap_a_silence_and_a_repetition_are_flaws_and_an_unacknowledged_change_is_none() {
        assert_eq!(flaw(&[3, 4, 7, 9], &[7, 3, 9]), None);
        for seen in [&[3, 9][..], &[3, 7], &[3, 7, 7, 9], &[]] {
            assert!(flaw(seen, &[3, 7, 9]).is_some(), "{seen:?}");
        }
    }
}
