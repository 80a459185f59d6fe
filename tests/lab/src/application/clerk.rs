//! A client outside the cluster that inserts rows on whichever node takes them, and logs each one that is committed. Rows
//! that a second server took would be missing in the end.

use super::Store;
use super::api::until;
use crate::client::Lab;
use crate::cluster::{NODES, Node};
use crate::scenario::SETTLE;
use crate::{agent, net};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const PAUSE: Duration = Duration::from_millis(100);

/// A server that is starting forks for each attempt.
const RECONNECT: Duration = Duration::from_millis(400);

#[derive(Clone)]
struct Row {
    id: String,
    by: Node,
    sent: SystemTime,
    committed: SystemTime,
}

/// Inserts until it is dropped.
pub struct Clerk(Arc<Mutex<Vec<Row>>>, Store);

impl Clerk {
    /// Returns after the first row.
    pub fn start(lab: &Lab) -> Result<Self> {
        Self::start_in(lab, Store::SHOP, agent::voter(lab, SETTLE)?, 1)
    }

    /// The same for a server that is on this node, with so many times the pause.
    pub fn start_in(lab: &Lab, store: Store, first: Node, slowness: u32) -> Result<Self> {
        let (clerk, supervisor) = (Self(Arc::default(), store), lab.status()?.supervisor);
        for node in NODES {
            let log = Arc::downgrade(&clerk.0);
            std::thread::spawn(move || {
                net::enter(supervisor)?;
                while log.strong_count() > 0 && insert(store, node, slowness * PAUSE, &log).is_err()
                {
                    std::thread::sleep(RECONNECT);
                }
                anyhow::Ok(())
            });
        }
        clerk.wait_for_row(first, UNIX_EPOCH)?;
        Ok(clerk)
    }

    /// Inserts no more rows, and keeps the log.
    pub fn pause(self) -> Self {
        Self(Arc::new(self.rows().into()), self.1)
    }

    fn rows(&self) -> Vec<Row> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns when that node committed the first row that was sent after that moment.
    pub fn wait_for_row(&self, by: Node, after: SystemTime) -> Result<SystemTime> {
        until(&format!("{:?} on {by}", self.1), || {
            let first = self
                .rows()
                .into_iter()
                .find(|row| row.by == by && row.sent > after);
            Ok(first.context("it has taken no row")?.committed)
        })
    }

    /// The longest time between two committed rows.
    pub fn find_longest_gap(&self) -> Duration {
        let rows = self.rows();
        let gaps = rows
            .windows(2)
            .filter_map(|two| two[1].committed.duration_since(two[0].committed).ok());
        gaps.max().unwrap_or_default()
    }

    /// Returns the number of committed rows, and those that the voter's server lacks.
    pub fn count(self, lab: &Lab) -> Result<(usize, Vec<String>)> {
        self.count_on(lab, agent::voter(lab, SETTLE)?)
    }

    fn count_on(self, lab: &Lab, node: Node) -> Result<(usize, Vec<String>)> {
        let (rows, store) = (self.rows(), self.1);
        drop(self);
        let there = until("all rows", || store.query(lab, node, store.spell_list()))?;
        let there: BTreeSet<_> = there.into_iter().collect();
        Ok((
            rows.len(),
            rows.into_iter()
                .map(|row| row.id)
                .filter(|id| !there.contains(id))
                .collect(),
        ))
    }

    /// Fails if a row is lost, or if two servers have run. Returns the number of rows.
    pub fn finish(self, lab: &Lab) -> Result<usize> {
        self.finish_on(lab, agent::voter(lab, SETTLE)?)
    }

    /// The same for a server that is on this node.
    pub fn finish_on(self, lab: &Lab, node: Node) -> Result<usize> {
        let (rows, lost) = self.count_on(lab, node)?;
        ensure!(lost.is_empty(), "committed rows are lost: {lost:?}");
        super::ran_once(lab)?;
        eprintln!("none of {rows} committed rows is lost");
        Ok(rows)
    }
}

fn insert(store: Store, by: Node, pause: Duration, log: &Weak<Mutex<Vec<Row>>>) -> Result<()> {
    let mut session = store.open(by)?;
    loop {
        let sent = SystemTime::now();
        let id = format!("{by}-{}", sent.duration_since(UNIX_EPOCH)?.as_micros());
        session(&store.spell_insert(&id))?;
        let row = Row {
            id,
            by,
            sent,
            committed: SystemTime::now(),
        };
        match log.upgrade() {
            Some(log) => log.lock().unwrap_or_else(PoisonError::into_inner).push(row),
            None => return Ok(()),
        }
        std::thread::sleep(pause);
    }
}
