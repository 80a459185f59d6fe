//! When this node has stopped being well, and what systemd's journal says of the datastore since. The journal is read only
//! for a status, and only if something may be wrong.

use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use nix::time::ClockId;
use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_datastore::failures::Failures;
use two_node_ha_planner::State;
use two_node_ha_planner::observation::Observation;

use crate::thread::locked;

/// So many failures are a condition.
const OFTEN: usize = 3;
const HOUR: Duration = Duration::from_secs(3600);
/// The agent learns of a failure within this time.
const NEAR: Duration = Duration::from_secs(10);
/// How long a status waits for the journal. A later answer serves the next status.
const PATIENCE: Duration = Duration::from_millis(700);

/// Times are those of the monotonic clock.
#[derive(Debug, Clone, Default)]
pub(super) struct Past {
    /// The state of a working voter or spare.
    well: Option<State>,
    unwell_since: Duration,
    /// When a working voter has stopped here, within the last hour.
    stops: Vec<Duration>,
    /// When the datastore that was started here has to have answered.
    answer_due: Option<Duration>,
    /// Whether one has not.
    pub was_silent: bool,
    pub failures: Failures,
    is_reading: bool,
}

impl Past {
    pub fn note(&mut self, o: &Observation, state: State, config: &Config, now: Duration) {
        let well = Some(state)
            .filter(|state| matches!(state, State::PrimaryRunning | State::SecondaryRunning));
        let before = std::mem::replace(&mut self.well, well);
        if before.is_some() && well.is_none() {
            self.unwell_since = now;
            self.stops
                .extend((before == Some(State::PrimaryRunning)).then_some(now));
        }
        let is_silent = self.answer_due.is_some_and(|due| now >= due);
        let is_starting = well.is_none()
            && o.is_started_on_volume()
            && !o.confirmed
            && o.drbd.suspended.is_none();
        self.answer_due =
            is_starting.then(|| self.answer_due.unwrap_or(now + config.k8s.ready_timeout));
        self.was_silent = well.is_none() && (self.was_silent || is_silent);
        self.forget_old(now);
    }

    fn forget_old(&mut self, now: Duration) {
        self.stops.retain(|at| now < *at + HOUR);
    }

    pub fn ends_at_each_start(&self) -> bool {
        self.failures
            .times
            .iter()
            .filter(|at| **at >= self.unwell_since)
            .count()
            >= OFTEN
    }

    /// How often a failure has stopped a working voter, if that is often.
    pub fn restarts(&self) -> Option<usize> {
        let is_failure = |stop: &&Duration| {
            self.failures
                .times
                .iter()
                .any(|at| at.abs_diff(**stop) < NEAR)
        };
        Some(self.stops.iter().filter(is_failure).count()).filter(|count| *count >= OFTEN)
    }

    /// From when on the journal is of interest.
    fn wanted_since(&self) -> Option<Duration> {
        match self.well {
            None => Some(self.unwell_since),
            Some(_) => self
                .stops
                .first()
                .filter(|_| self.stops.len() >= OFTEN)
                .map(|first| first.saturating_sub(NEAR)),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct History(Arc<Mutex<Past>>);

impl History {
    fn lock(&self) -> MutexGuard<'_, Past> {
        locked(&self.0)
    }

    pub fn note(&self, o: &Observation, state: State, config: &Config) {
        self.lock().note(o, state, config, now());
    }

    pub fn forget_older(&self, age: Duration) {
        let (mut past, since) = (self.lock(), now().saturating_sub(age));
        // The two clocks drift, so the same moment comes out a little later next time.
        if since > past.unwell_since + Duration::from_secs(1) {
            (past.unwell_since, past.was_silent) = (since, false);
        }
    }

    pub fn read(&self, config: &Config) -> Past {
        let mut past = self.lock();
        past.forget_old(now());
        let Some(since) = past.wanted_since().filter(|_| !past.is_reading) else {
            return past.clone();
        };
        let (history, unit, (reading, done)) =
            (self.clone(), config.k8s.datastore_unit(), channel::<()>());
        let read = move || {
            let failures = Failures::read(&System::new(), &unit, since);
            let mut past = history.lock();
            (past.failures, past.is_reading) = (failures, false);
            drop(reading);
        };
        past.is_reading = crate::thread::spawn("journal", read).is_ok();
        drop(past);
        let _ = done.recv_timeout(PATIENCE);
        self.lock().clone()
    }
}

fn now() -> Duration {
    ClockId::CLOCK_MONOTONIC
        .now()
        .map(Duration::from)
        .unwrap_or_default()
}
