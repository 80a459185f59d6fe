//! Several steps are under way at once, each in a thread of its own. One that an admission webhook keeps waiting goes on
//! beside later steps and turns. Each names the version or the uid that was read, or is undone by a kubelet that runs, so
//! it may arrive at any time.

use std::collections::HashMap;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};

use two_node_ha_kube::{Api, ApiError};
use two_node_ha_planner::workloads::WorkloadStep;

/// After so long a step is slow, and holds up no other.
const PATIENCE: Duration = Duration::from_secs(1);
/// How many steps may be under way, without and with the slow ones.
const AT_ONCE: usize = 8;
const MOST: usize = 32;

type Ended = (WorkloadStep, Result<(), ApiError>);

pub(super) struct SlowSteps {
    /// Each with the moment from which it is slow.
    under_way: HashMap<WorkloadStep, Instant>,
    channel: (Sender<Ended>, Receiver<Ended>),
    /// The steps that have had their effect in this turn.
    pub done: Vec<WorkloadStep>,
    failure: Option<String>,
    /// It stays while its step is tried again.
    slow_failure: Option<String>,
}

impl SlowSteps {
    pub fn new() -> Self {
        Self {
            under_way: HashMap::new(),
            channel: channel(),
            done: Vec::new(),
            failure: None,
            slow_failure: None,
        }
    }

    /// Begins a step, unless it is under way, or too many are.
    pub fn start(
        &mut self,
        api: &dyn Api,
        step: WorkloadStep,
        send: impl FnOnce(&dyn Api, &WorkloadStep) -> Result<(), ApiError> + Send + 'static,
    ) {
        if self.under_way.len() >= MOST || self.under_way.contains_key(&step) {
            return;
        }
        let Some(api) = api.for_thread() else {
            let result = send(api, &step);
            return self.note_end((step, result));
        };
        let (sender, own) = (self.channel.0.clone(), step.clone());
        let request = move || {
            let result = send(&*api, &own);
            let _ = sender.send((own, result));
        };
        match crate::thread::spawn("request", request) {
            Ok(()) => _ = self.under_way.insert(step, Instant::now() + PATIENCE),
            Err(why) => self.failure = Some(why),
        }
    }

    fn note_end(&mut self, (step, result): Ended) {
        let slow_from = self.under_way.remove(&step);
        match result {
            Ok(()) => self.done.push(step),
            Err(error) if error.is_outdated() => tracing::debug!(%error, "the object has changed"),
            Err(error) if slow_from.is_some_and(|at| at <= Instant::now()) => {
                self.slow_failure = Some(error.into());
            }
            Err(error) => _ = self.failure.get_or_insert(error.into()),
        }
    }

    /// Waits until at most `limit` such steps are under way, not counting the slow ones.
    fn wait_for_fewer(&mut self, limit: usize, counts: impl Fn(&WorkloadStep) -> bool) {
        loop {
            while let Ok(ended) = self.channel.1.try_recv() {
                self.note_end(ended);
            }
            let (now, all) = (Instant::now(), self.under_way.iter());
            let young = all.filter(|(step, at)| **at > now && counts(step));
            let Some(soonest) = young.clone().map(|(_, at)| *at).min() else {
                return;
            };
            if young.count() <= limit {
                return;
            } else if let Ok(ended) = self.channel.1.recv_timeout(soonest - now) {
                self.note_end(ended);
            }
        }
    }

    pub fn wait_for_room(&mut self) {
        self.wait_for_fewer(AT_ONCE - 1, |_| true);
    }

    pub fn wait_for(&mut self, counts: impl Fn(&WorkloadStep) -> bool) {
        self.wait_for_fewer(0, counts);
    }

    /// Notes that the steps so far have waited for the datastore, and so are not slow.
    pub fn renew_patience(&mut self) {
        let all = self.under_way.values_mut();
        all.for_each(|at| *at = Instant::now() + PATIENCE);
    }

    /// Waits for all steps but the slow ones, and fails if one of them has failed.
    pub fn finish(&mut self) -> Result<(), String> {
        self.wait_for(|_| true);
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Begins a turn, and fails if a slow step has failed. Call it before reading what the steps have changed.
    pub fn collect(&mut self) -> Result<(), String> {
        if self.is_idle() {
            self.slow_failure = None;
        }
        self.wait_for(|_| false);
        self.done.clear();
        self.slow_failure.clone().map_or(Ok(()), Err)
    }

    pub fn is_idle(&self) -> bool {
        self.under_way.is_empty()
    }
}
