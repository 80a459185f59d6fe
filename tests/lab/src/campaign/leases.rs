//! A second stream of writes: clients that take a few keys from each other, as controllers do with their leases. Each
//! change names the revision that it has read, and is refused where another one was faster; at times a key is
//! deleted.

use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::demo::http;
use crate::demo::writer::Ack;
use crate::net;
use crate::wait::{self, Seen};
use anyhow::{Context, Result, bail};
use fastrand::Rng;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

/// The number of competing clients. Each node serves at least one.
const CLIENTS: usize = 3;

/// The number of contested keys.
const KEYS: usize = 2;

/// The API server itself gives up after 2.5 s.
const LIMIT: Duration = Duration::from_secs(4);

/// The pause after each attempt keeps the changes few compared with the stream of writes.
const PACE: Duration = Duration::from_millis(400);

/// One change in so many deletes the key.
const DELETED: u32 = 8;

/// A change that was acknowledged.
#[derive(Debug, Clone)]
pub struct Change {
    /// The key, its new value, and the change's revision.
    pub ack: Ack,
    /// The revision that the change expected; 0 for none.
    pub after: u64,
}

/// The clients, which run until they are stopped.
pub struct Leases {
    stop: std::sync::Arc<AtomicBool>,
    clients: Vec<JoinHandle<Vec<Change>>>,
}

impl Leases {
    /// Starts the clients. `prefix` keeps the keys of several rounds apart, and `slower` stretches the pauses.
    #[must_use]
    pub fn start(supervisor: u32, prefix: &str, slower: u32) -> Self {
        let stop = std::sync::Arc::new(AtomicBool::new(false));
        let clients = (0..CLIENTS)
            .map(|client| {
                let (stop, prefix) = (std::sync::Arc::clone(&stop), prefix.to_owned());
                std::thread::spawn(move || {
                    let mut changes = Vec::new();
                    if net::enter(supervisor).is_ok() {
                        while !stop.load(Ordering::SeqCst) {
                            changes.extend(change(&prefix, client).ok());
                            std::thread::sleep(PACE * slower);
                        }
                    }
                    changes
                })
            })
            .collect();
        Self { stop, clients }
    }

    /// Stops the clients and returns the acknowledged changes.
    #[must_use]
    pub fn stop(self) -> Vec<Change> {
        self.stop.store(true, Ordering::SeqCst);
        let changes = self.clients.into_iter().map(JoinHandle::join);
        changes.flat_map(Result::unwrap_or_default).collect()
    }
}

/// One client's attempt to take a key from its holder.
fn change(prefix: &str, client: usize) -> Result<Change> {
    let mut dice = Rng::new();
    let node = NODES[dice.usize(..NODES.len())];
    let key = format!("{prefix}-lease-{}", dice.usize(..KEYS));
    let (after, held) = newest(node, &key)?;
    // Each value differs from the one before: kube-apiserver acknowledges the same one without writing it.
    let value = match dice.u32(..DELETED) {
        0 if !held.is_empty() => String::new(),
        _ => format!("client {client}, after {after}"),
    };
    let sent = SystemTime::now();
    let path = format!("/kv/{key}?after={after}");
    let revision = http::request(node, "PUT", &path, &value, LIMIT)?;
    Ok(Change {
        after,
        ack: Ack {
            key,
            value,
            revision: revision.trim().parse().context("no revision")?,
            sent,
            acked: SystemTime::now(),
            by: node,
        },
    })
}

/// A key's newest revision and value.
fn newest(node: Node, key: &str) -> Result<(u64, String)> {
    let said = http::request(node, "GET", &format!("/kv/{key}?revision"), "", LIMIT)?;
    let (revision, value) = said.split_once('\t').context("no revision")?;
    Ok((
        revision.parse().context("an odd revision")?,
        value.to_owned(),
    ))
}

/// Changes that did not follow the latest earlier change. Two voters with diverged logs cause this, and two clients
/// then both believe that they hold the lease.
#[must_use]
pub fn parted(changes: &[Change]) -> Vec<String> {
    let mut sorted: Vec<&Change> = changes.iter().collect();
    sorted.sort_by_key(|change| (&change.ack.key, change.ack.revision));
    let pairs = sorted.windows(2).map(|pair| (pair[0], pair[1]));
    pairs
        .filter(|(one, next)| one.ack.key == next.ack.key && next.after < one.ack.revision)
        .map(|(one, next)| {
            format!(
                "{} was changed by {} after revision {}, when {} had already given it {}",
                next.ack.key, next.ack.by, next.after, one.ack.by, one.ack.revision
            )
        })
        .collect()
}

/// Keys whose last acknowledged change a node lacks. A later change may have succeeded without an acknowledgement.
pub fn missing(lab: &Lab, node: Node, changes: &[Change]) -> Result<Vec<String>> {
    let supervisor = lab.status()?.supervisor;
    let mut lost = Vec::new();
    let mut last: Vec<&Ack> = Vec::new();
    for ack in changes.iter().map(|change| &change.ack) {
        match last.iter_mut().find(|other| other.key == ack.key) {
            Some(other) if other.revision < ack.revision => *other = ack,
            Some(_) => {}
            None => last.push(ack),
        }
    }
    for ack in last {
        let read = || {
            net::enter(supervisor)?;
            wait::quietly(
                &format!("{node} to read a lease"),
                Duration::from_secs(60),
                || {
                    Ok(match newest(node, &ack.key) {
                        Ok(found) => Seen::Ready(found),
                        Err(error) => Seen::NotYet(format!("{error:#}")),
                    })
                },
            )
        };
        let read = std::thread::scope(|scope| scope.spawn(read).join());
        let (revision, value) = read.unwrap_or_else(|_| bail!("the reader panicked"))?;
        if is_lost(ack, revision, &value) {
            lost.push(ack.key.clone());
        }
    }
    Ok(lost)
}

fn is_lost(last: &Ack, revision: u64, value: &str) -> bool {
    revision < last.revision || (revision == last.revision && value != last.value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(key: &str, after: u64, revision: u64) -> Change {
        Change {
            after,
            ack: Ack {
                key: key.to_owned(),
                value: "x".to_owned(),
                revision,
                sent: SystemTime::UNIX_EPOCH,
                acked: SystemTime::UNIX_EPOCH,
                by: Node::One,
            },
        }
    }

    #[test]
    fn each_change_follows_the_last_one_or_one_that_nobody_has_heard_of() {
        let changes = [
            change("a", 9, 12),
            change("a", 0, 3),
            change("b", 0, 4),
            change("a", 3, 7),
            change("b", 4, 5),
        ];
        assert!(parted(&changes).is_empty());
    }

    #[test]
    fn two_voters_give_one_lease_to_two_clients() {
        let changes = [change("a", 0, 3), change("a", 3, 7), change("a", 3, 8)];
        assert_eq!(parted(&changes).len(), 1);
    }

    #[test]
    fn the_last_change_is_there_or_a_later_one() {
        let last = change("a", 0, 7).ack;
        assert!(!is_lost(&last, 7, "x"));
        assert!(!is_lost(&last, 8, "y"));
        assert!(is_lost(&last, 7, "y"));
        assert!(is_lost(&last, 6, "x"));
    }
}
