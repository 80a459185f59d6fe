//! Periodic health checks of the datastore. On a working voter, a key is read at an interval. On both nodes, a less
//! frequent check verifies that k8s-dqlite's watches (etcd's Watch API) still deliver events.
//!
//! The checks run on their own thread. The planner's machine interprets the results, and selects which ones it wants
//! ([`ReportedAnswers`]). The rest are dropped, so a healthy datastore never wakes the main loop. The thread sleeps
//! while no datastore runs here.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use two_node_ha_datastore::{Datastore, PATIENCE};
use two_node_ha_planner::Database;
use two_node_ha_planner::machine::{Input, ReadPolicy as Mode, ReportedAnswers};

use super::thrashing::Thrashing;
use crate::thread::locked;

#[derive(Debug)]
struct State {
    mode: Mode,
    /// When the next read is due.
    due: Instant,
    /// Incremented each time this node becomes a working voter.
    voter: u64,
}

#[derive(Debug)]
struct Inner {
    state: Mutex<State>,
    changed: Condvar,
}

/// The loop's handle of the monitor.
#[derive(Debug)]
pub struct DatastoreMonitor {
    inner: Arc<Inner>,
    interval: Duration,
    /// Interval between two checks of the watches of k8s-dqlite.
    watches: Duration,
}

/// A read that is due.
struct Due {
    round: u64,
    /// The value of `State::voter` at this read; `None` on a spare.
    voter: Option<u64>,
}

impl DatastoreMonitor {
    /// Creates a monitor that reads nothing yet.
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            inner: Arc::new(Inner {
                state: Mutex::new(State {
                    mode: Mode::None,
                    due: Instant::now(),
                    voter: 0,
                }),
                changed: Condvar::new(),
            }),
            interval,
            watches: WATCHES,
        }
    }

    /// Starts the thread. Results that the machine wants go to `send_input`. Any other successful read on the voter
    /// calls `on_success`, with a count of how often this node has become the voter. A zero interval disables the
    /// reads.
    pub(super) fn start(
        &self,
        datastore: Box<dyn Datastore + Send>,
        send_input: impl Fn(Input) + Send + 'static,
        mut on_success: impl FnMut(u64) + Send + 'static,
    ) -> Result<(), String> {
        if self.interval.is_zero() {
            return Ok(());
        }
        let inner = Arc::clone(&self.inner);
        let (interval, watches_interval) = (self.interval, self.watches);
        crate::thread::spawn("datastore", move || {
            let mut side_services = SideServices::default();
            let mut watches = WatchChecks::new(watches_interval);
            let mut thrashing = Thrashing::default();
            let sample = || (Instant::now(), datastore.count_major_faults());
            loop {
                let Due { round, voter } = inner.wait_until_due(interval, watches_interval);
                let before = sample();
                let answer = datastore.read(PATIENCE);
                if answer.is_ok() {
                    thrashing.note_answer();
                } else if datastore.is_defragmenting() || thrashing.excuses_miss(before, sample()) {
                    continue;
                }
                if let Some(voter) = voter {
                    // A datastore whose role was handed over still answers, from the other node's disk.
                    let elsewhere = answer.is_ok()
                        && Database::DQLITE
                            .into_iter()
                            .any(|database| datastore.sole_voter(database) == Ok(false));
                    if elsewhere || inner.wants_answer(round, &answer) {
                        send_input(Input::DatastoreAnswered {
                            round,
                            answer,
                            elsewhere,
                        });
                        continue;
                    }
                    if answer.is_ok() {
                        on_success(voter);
                        side_services.check(&*datastore, voter);
                    }
                }
                // Check the watches only if the read succeeded: they cannot work without the datastore.
                let alive = answer.ok().and_then(|()| watches.check(&*datastore));
                if let Some(answer) = alive.filter(|a| a.is_err() || inner.wants_alive(round)) {
                    send_input(Input::WatchesAnswered { round, answer });
                }
            }
        })
    }

    /// Sets what is read from now on.
    pub(super) fn set(&self, mode: Mode) {
        let mut state = self.inner.lock();
        match (state.mode, mode) {
            (Mode::None | Mode::Spare { .. }, Mode::Running { .. } | Mode::Excused) => {
                // The datastore has just passed its start-up check, so the first read can wait.
                state.due = Instant::now() + self.interval;
                state.voter += 1;
            }
            (Mode::None | Mode::Running { .. } | Mode::Excused, Mode::Spare { .. }) => {
                state.due = Instant::now() + self.watches;
            }
            (_, Mode::None)
            | (Mode::Running { .. } | Mode::Excused, Mode::Running { .. } | Mode::Excused)
            | (Mode::Spare { .. }, Mode::Spare { .. }) => {}
        }
        state.mode = mode;
        self.inner.changed.notify_all();
    }

    /// The sequence number that a read starting now would carry; `None` while the voter's reads are off.
    #[cfg(feature = "testing")]
    pub fn round(&self) -> Option<u64> {
        match self.inner.lock().mode {
            Mode::None | Mode::Excused | Mode::Spare { .. } => None,
            Mode::Running { round, .. } => Some(round),
        }
    }
}

impl Inner {
    /// Locks the state. A poisoned lock is safe to use, because the state holds only plain values.
    fn lock(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    /// Sleeps until a read is due, without a timeout while the checks are off.
    fn wait_until_due(&self, interval: Duration, watches_interval: Duration) -> Due {
        let mut state = self.lock();
        loop {
            let (round, voter, interval) = match state.mode {
                Mode::None | Mode::Excused => {
                    state = self
                        .changed
                        .wait(state)
                        .unwrap_or_else(PoisonError::into_inner);
                    continue;
                }
                Mode::Running { round, .. } => (round, Some(state.voter), interval),
                Mode::Spare { round, .. } => (round, None, watches_interval),
            };
            let left = state.due.saturating_duration_since(Instant::now());
            if left.is_zero() {
                state.due = Instant::now() + interval;
                return Due { round, voter };
            }
            let woken = self.changed.wait_timeout(state, left);
            state = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Whether to report a successful watch check to the loop: only if the loop suspects that the watches are dead, and
    /// the check's sequence number, `read_round`, is still current.
    fn wants_alive(&self, read_round: u64) -> bool {
        match self.lock().mode {
            Mode::None | Mode::Excused => false,
            Mode::Running { round, doubted, .. } | Mode::Spare { round, doubted } => {
                round == read_round && doubted
            }
        }
    }

    /// Whether to report this result to the loop. It is stale unless its sequence number, `read_round`, is current.
    fn wants_answer(&self, read_round: u64, answer: &Result<(), String>) -> bool {
        match self.lock().mode {
            // The mode changed during the read, so the result is stale.
            Mode::None | Mode::Excused | Mode::Spare { .. } => false,
            Mode::Running {
                round, reported, ..
            } => {
                round == read_round
                    && match reported {
                        ReportedAnswers::Misses => answer.is_err(),
                        ReportedAnswers::Any => true,
                    }
            }
        }
    }
}

/// Interval between two checks of the watches of k8s-dqlite.
const WATCHES: Duration = Duration::from_secs(60);
/// The longer interval used after [`UNREPORTED`] inconclusive checks in a row, which suggest that this version of
/// k8s-dqlite does not support the check.
const WATCHES_UNREPORTED: Duration = Duration::from_secs(3600);
const UNREPORTED: u32 = 3;
/// Timeout of a watch check. It exceeds the 20 s that k8s-dqlite allows the query that feeds its watches.
const QUERY: Duration = Duration::from_secs(25);
/// Time for three runs of the watch query at its normal speed.
const TURNS: Duration = Duration::from_secs(3);

/// Checks the watches of k8s-dqlite.
#[derive(Debug)]
struct WatchChecks {
    interval: Duration,
    due: Instant,
    unreported: u32,
}

impl WatchChecks {
    fn new(interval: Duration) -> Self {
        Self {
            interval,
            due: Instant::now(),
            unreported: 0,
        }
    }

    /// Whether the watches are alive; `None` if no check is due or the result is unknown.
    fn check(&mut self, datastore: &dyn Datastore) -> Option<Result<(), String>> {
        let now = Instant::now();
        if now < self.due {
            return None;
        }
        // Slightly less than the interval: a spare is read at the same interval, and a read may be a moment early.
        self.due = now + self.interval * 9 / 10;
        match are_alive(datastore) {
            Ok(alive) => {
                self.unreported = 0;
                let why = format!("they received nothing for {} s", QUERY.as_secs());
                Some(alive.then_some(()).ok_or(why))
            }
            Err(why) => {
                self.unreported = self.unreported.saturating_add(1);
                if self.unreported >= UNREPORTED {
                    self.due = Instant::now() + WATCHES_UNREPORTED;
                }
                if self.unreported == UNREPORTED {
                    tracing::info!(
                        "cannot determine whether the watches of k8s-dqlite are alive ({why}): this node relies on \
                         reads only"
                    );
                }
                None
            }
        }
    }
}

/// Whether the watches deliver events. Tries without waiting first, which usually succeeds.
fn are_alive(datastore: &dyn Datastore) -> Result<bool, String> {
    if datastore.watches(Duration::ZERO)? || datastore.watches(QUERY)? {
        return Ok(true);
    }
    // Watches receive nothing while there is no leader. Confirm by a read that there is a leader now, then check the
    // watches again.
    datastore.read(PATIENCE)?;
    datastore.watches(TURNS)
}

/// Probes k8sd and the API server on a new voter, only to log one warning if they are slow to come up. The probes back
/// off exponentially (after datastore read 1, 2, 4, …) and stop once both have answered.
#[derive(Debug, Default)]
struct SideServices {
    voter: u64,
    /// Reads since the voter was confirmed; `None` once both have answered.
    reads: Option<u32>,
    k8sd: bool,
    logged: bool,
}

/// Timeout for k8sd, which answers from memory.
const K8SD: Duration = Duration::from_secs(2);
/// Timeout for the API server.
const API: Duration = Duration::from_secs(10);
/// After this many datastore reads on a new voter, a k8sd that does not answer causes a warning.
const LATE: u32 = 8;
/// The API server is first probed after this many datastore reads. It takes a minute or more to start.
const API_LATE: u32 = 16;

impl SideServices {
    fn check(&mut self, datastore: &dyn Datastore, voter: u64) {
        if self.voter != voter {
            *self = Self {
                voter,
                reads: Some(0),
                ..Self::default()
            };
        }
        let Some(reads) = &mut self.reads else {
            return;
        };
        *reads = reads.saturating_add(1);
        let reads = *reads;
        if !reads.is_power_of_two() {
            return;
        }
        match self.have_answered(datastore, reads) {
            Ok(false) => {}
            Ok(true) => {
                self.reads = None;
                if self.logged {
                    tracing::info!("the snap's other services on this node answer now");
                }
            }
            Err(why) if reads >= LATE && !self.logged => {
                self.logged = true;
                tracing::warn!(
                    "the datastore works, but {why}; see two-node-ha-runbook(7), \
                     \"A service of the snap does not run\""
                );
            }
            Err(why) => tracing::debug!(why, "the datastore works"),
        }
    }

    /// Whether both have answered. An error says which one does not, and what to type.
    fn have_answered(&mut self, datastore: &dyn Datastore, reads: u32) -> Result<bool, String> {
        if !self.k8sd {
            datastore.k8sd(K8SD).map_err(|why| {
                format!(
                    "k8sd does not answer on its control socket: {why} (`journalctl -b -u \
                     'snap.*.k8sd.service'`)"
                )
            })?;
            self.k8sd = true;
        }
        if reads < API_LATE {
            return Ok(false);
        }
        datastore.api(API).map_err(|why| {
            format!(
                "the API server on this node is not ready: {why} (`journalctl -b -u \
                 'snap.*.kube-apiserver.service' -u 'snap.*.daemon-kubelite.service'`)"
            )
        })?;
        Ok(true)
    }
}

#[cfg(test)]
mod tests;
