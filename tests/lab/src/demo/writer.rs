//! A stream of writes against both nodes, with a record of every one that was acknowledged.

use super::http;
use crate::cluster::{NODES, Node};
use crate::net;
use crate::progress;
use crate::wait::{self, Seen};
use anyhow::{Context, Result};
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

/// Writes under way at a time: two against each node.
const STREAMS: usize = 4;

/// Writes under way in a flood. etcd syncs those that wait together.
const FLOOD: usize = 96;
const FLOOD_PACE: Duration = Duration::from_millis(1);

/// The API server itself gives up after 2.5 s.
const WRITE_LIMIT: Duration = Duration::from_secs(4);

/// After an acknowledged write. As fast as they can, the streams would take both nodes' processors from
/// the failover that they are there to watch, and from the lab in the next lane.
const PACE: Duration = Duration::from_millis(40);

/// The pause once [`EAGER`] more writes than anybody waited for are acknowledged. A scenario that waits for minutes would
/// otherwise spend half of a processor on them.
const SLOW_PACE: Duration = Duration::from_millis(400);
const EAGER: usize = 150;

/// The pause of a patient writer, and how long it waits for an answer: as long as the real API server does.
const PATIENT_PACE: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(60);
/// After a refused write: the node is not serving, and asking it in a tight loop would only take
/// time from its recovery.
const PAUSE: Duration = Duration::from_millis(100);

/// A real API server takes up to 100 s to start in a node.
const API_SERVER_START: Duration = Duration::from_secs(180);

/// One acknowledged write.
#[derive(Debug, Clone)]
pub struct Ack {
    /// Its key.
    pub key: String,
    /// Its value.
    pub value: String,
    /// The number that the datastore gave it: one log gives each number once.
    pub revision: u64,
    /// When it was sent.
    pub sent: SystemTime,
    /// When the acknowledgement was here.
    pub acked: SystemTime,
    /// Which node acknowledged it.
    pub by: Node,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    next: AtomicU64,
    in_flight: AtomicUsize,
    /// The highest count of writes that somebody has waited for.
    awaited: AtomicUsize,
    acks: Mutex<Vec<Ack>>,
    last_refusal: Mutex<String>,
    refused: AtomicUsize,
    is_patient: bool,
}

impl Shared {
    fn acks(&self) -> MutexGuard<'_, Vec<Ack>> {
        self.acks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes until stopped.
pub struct Writer {
    prefix: String,
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Writer {
    /// Starts to write. `prefix` keeps the keys of several writers apart.
    #[must_use]
    pub fn start(supervisor: u32, prefix: &str) -> Self {
        Self::paced(supervisor, prefix, PACE)
    }

    /// As [`Writer::start`], with so long a pause after each write.
    #[must_use]
    pub fn paced(supervisor: u32, prefix: &str, pace: Duration) -> Self {
        let turns = (0..STREAMS).map(|stream| NODES[stream % NODES.len()]);
        let turns = turns.map(|first| [first, first.peer()]).collect();
        Self::taking_turns(supervisor, prefix, pace, turns)
    }

    /// Writes to this node alone, whatever it answers. The others wait for a dead node for seconds, and may
    /// miss by as much when the first write is accepted again.
    #[must_use]
    pub fn faithful(supervisor: u32, prefix: &str, node: Node) -> Self {
        Self::taking_turns(supervisor, prefix, PACE, vec![[node; 2]])
    }

    /// Writes to this node at a steady pace, and waits for each answer as kubectl does.
    #[must_use]
    pub fn patient(supervisor: u32, prefix: &str, node: Node) -> Self {
        let shared = Shared {
            is_patient: true,
            ..Shared::default()
        };
        Self::spawn(supervisor, prefix, PATIENT_PACE, vec![[node; 2]], shared)
    }

    /// Writes to this node as fast as it takes them, over connections that stay open.
    #[must_use]
    pub fn flood(supervisor: u32, prefix: &str, node: Node) -> Self {
        Self::taking_turns(supervisor, prefix, FLOOD_PACE, vec![[node; 2]; FLOOD])
    }

    /// One stream for each two nodes: from one to the other, and back, where a write is refused.
    fn taking_turns(supervisor: u32, prefix: &str, pace: Duration, turns: Vec<[Node; 2]>) -> Self {
        Self::spawn(supervisor, prefix, pace, turns, Shared::default())
    }

    fn spawn(
        supervisor: u32,
        prefix: &str,
        pace: Duration,
        turns: Vec<[Node; 2]>,
        shared: Shared,
    ) -> Self {
        let shared = Arc::new(shared);
        let threads = turns
            .into_iter()
            .map(|nodes| {
                let (shared, prefix) = (Arc::clone(&shared), prefix.to_owned());
                std::thread::spawn(move || {
                    if let Err(error) = net::enter(supervisor) {
                        *shared
                            .last_refusal
                            .lock()
                            .unwrap_or_else(PoisonError::into_inner) = format!("{error:#}");
                        return;
                    }
                    write(&shared, &prefix, nodes, pace);
                })
            })
            .collect();
        Self {
            prefix: prefix.to_owned(),
            shared,
            threads,
        }
    }

    /// How many writes were acknowledged so far.
    #[must_use]
    pub fn count(&self) -> usize {
        self.shared.acks().len()
    }

    /// The longest time between two of them.
    #[must_use]
    pub fn find_longest_gap(&self) -> Duration {
        outage(&self.shared.acks())
    }

    /// How many are under way right now.
    #[must_use]
    pub fn in_flight(&self) -> usize {
        self.shared.in_flight.load(Ordering::SeqCst)
    }

    /// The first write that was sent after `when` and acknowledged.
    #[must_use]
    pub fn first_after(&self, when: SystemTime) -> Option<Ack> {
        self.shared
            .acks()
            .iter()
            .filter(|ack| ack.sent > when)
            .min_by_key(|ack| ack.acked)
            .cloned()
    }

    /// Waits for that many acknowledged writes.
    ///
    /// # Errors
    /// When they do not come in time; says what the last refusal was.
    pub fn wait_count(&self, count: usize, limit: Duration) -> Result<()> {
        self.shared.awaited.fetch_max(count, Ordering::SeqCst);
        wait::until(&format!("{count} acknowledged writes"), limit, || {
            let now = self.count();
            Ok(if now >= count {
                Seen::Ready(())
            } else {
                Seen::NotYet(format!("{now}; {}", self.refusal()))
            })
        })
    }

    /// Waits for a write that was sent after `when` and acknowledged.
    ///
    /// # Errors
    /// When none comes in time; says what the last refusal was.
    pub fn wait_after(&self, when: SystemTime, limit: Duration) -> Result<Ack> {
        wait::until("the first accepted write", limit, || {
            Ok(self
                .first_after(when)
                .map_or_else(|| Seen::NotYet(self.refusal()), Seen::Ready))
        })
    }

    /// How many writes have failed so far.
    #[must_use]
    pub fn refused(&self) -> usize {
        self.shared.refused.load(Ordering::SeqCst)
    }

    /// Why the last one has failed.
    #[must_use]
    pub fn refusal(&self) -> String {
        let refusal = self
            .shared
            .last_refusal
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if refusal.is_empty() {
            "no write was refused".to_owned()
        } else {
            format!("the last refusal: {refusal}")
        }
    }

    /// Stops, and returns what was acknowledged; tells how much that is, and for how long nothing was.
    #[must_use]
    pub fn stop(mut self) -> Vec<Ack> {
        self.halt();
        let acks = std::mem::take(&mut *self.shared.acks());
        eprintln!(
            "{}: {} writes were acknowledged, and for {} none",
            self.prefix,
            acks.len(),
            progress::seconds(outage(&acks))
        );
        acks
    }

    fn halt(&mut self) {
        self.shared.stop.store(true, Ordering::SeqCst);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.halt();
    }
}

fn write(shared: &Shared, prefix: &str, mut nodes: [Node; 2], pace: Duration) {
    let mut kept = http::Kept::default();
    while !shared.stop.load(Ordering::SeqCst) {
        let node = nodes[0];
        // A new key each time: whether a failed write happened is unknown, so it is not counted.
        let number = shared.next.fetch_add(1, Ordering::SeqCst);
        let key = format!("{prefix}-{number:06}");
        let value = format!("value {number} of {prefix}");
        let sent = SystemTime::now();
        shared.in_flight.fetch_add(1, Ordering::SeqCst);
        let path = format!("/kv/{key}");
        let answer = match pace == FLOOD_PACE {
            true => kept.put(node, &path, &value, WRITE_LIMIT),
            false if shared.is_patient => {
                http::request(node, "PUT", &format!("{path}?patient"), &value, PATIENCE)
            }
            false => http::request(node, "PUT", &path, &value, WRITE_LIMIT),
        };
        let answer = answer.and_then(|body| body.trim().parse::<u64>().context("no revision"));
        shared.in_flight.fetch_sub(1, Ordering::SeqCst);
        match answer {
            Ok(revision) => {
                shared.acks().push(Ack {
                    key,
                    value,
                    revision,
                    sent,
                    acked: SystemTime::now(),
                    by: node,
                });
                let slows = pace == PACE
                    && shared.acks().len() > shared.awaited.load(Ordering::SeqCst) + EAGER;
                std::thread::sleep(if slows { SLOW_PACE } else { pace });
            }
            Err(error) => {
                *shared
                    .last_refusal
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner) = format!("{error:#}");
                shared.refused.fetch_add(1, Ordering::SeqCst);
                nodes.swap(0, 1);
                std::thread::sleep(PAUSE);
            }
        }
    }
}

/// The longest time between two acknowledgements.
#[must_use]
pub fn outage(acks: &[Ack]) -> Duration {
    longest_gap(acks).map_or(Duration::ZERO, |(from, to)| {
        to.duration_since(from).unwrap_or_default()
    })
}

/// The two acknowledgements with the longest time between them.
#[must_use]
pub fn longest_gap(acks: &[Ack]) -> Option<(SystemTime, SystemTime)> {
    let mut times: Vec<SystemTime> = acks.iter().map(|ack| ack.acked).collect();
    times.sort_unstable();
    let gaps = times.windows(2).map(|pair| (pair[0], pair[1]));
    gaps.max_by_key(|(from, to)| to.duration_since(*from).unwrap_or_default())
}

/// Acknowledged writes that `node` does not have, or has with another value.
///
/// # Errors
/// When the node does not list its keys.
pub fn missing(supervisor: u32, node: Node, acks: &[Ack]) -> Result<Vec<String>> {
    let listing = net::inside(supervisor, || {
        let what = format!("{node} to list all keys");
        wait::quietly(&what, API_SERVER_START, || {
            let listing = http::request(node, "GET", "/kv", "", Duration::from_secs(25));
            Ok(listing.map_or_else(|error| Seen::NotYet(format!("{error:#}")), Seen::Ready))
        })
    })
    .with_context(|| format!("read all keys from {node}"))?;
    let there: HashMap<&str, &str> = listing
        .lines()
        .filter_map(|line| line.split_once('\t'))
        .collect();
    Ok(acks
        .iter()
        .filter(|ack| there.get(ack.key.as_str()) != Some(&ack.value.as_str()))
        .map(|ack| ack.key.clone())
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_the_longest_time_without_an_acknowledgement_in_whatever_order_they_came() {
        let at = |seconds: u64| Ack {
            key: String::new(),
            value: String::new(),
            revision: 0,
            sent: SystemTime::UNIX_EPOCH,
            acked: SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
            by: Node::One,
        };
        assert_eq!(outage(&[]), Duration::ZERO);
        assert_eq!(outage(&[at(1)]), Duration::ZERO);
        let acks = [at(30), at(1), at(2), at(21), at(20)];
        assert_eq!(outage(&acks), Duration::from_secs(18));
    }
}
