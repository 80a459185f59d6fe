//! A step that an admission webhook keeps waiting goes on in a thread of its own, beside later steps and turns. Each
//! names the version or the uid that was read, or is undone by a kubelet that runs, so it may arrive at any time.

use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

use two_node_ha_kube::Api;
use two_node_ha_planner::workloads::WorkloadStep;

/// How long a step holds up the next one.
const PATIENCE: Duration = Duration::from_secs(1);
const AT_ONCE: usize = 32;

#[derive(Default)]
pub(super) struct SlowSteps {
    under_way: Vec<(WorkloadStep, Receiver<Result<(), String>>)>,
    /// It stays while its step is tried again.
    failure: Option<String>,
}

impl SlowSteps {
    /// Takes a step, unless it is under way, or too many are.
    pub fn take(
        &mut self,
        api: &dyn Api,
        step: &WorkloadStep,
        send: impl FnOnce(&dyn Api) -> Result<(), String> + Send + 'static,
    ) -> Result<(), String> {
        if self.under_way.len() >= AT_ONCE || self.under_way.iter().any(|(other, _)| other == step)
        {
            return Ok(());
        }
        let Some(api) = api.for_thread() else {
            return send(api);
        };
        let (sender, result) = channel();
        crate::thread::spawn("request", move || _ = sender.send(send(&*api)))?;
        result.recv_timeout(PATIENCE).unwrap_or_else(|_| {
            self.under_way.push((step.clone(), result));
            Ok(())
        })
    }

    /// Forgets the steps that have ended, and fails if one has failed. Call it before reading what they have changed.
    pub fn collect(&mut self) -> Result<(), String> {
        if self.is_idle() {
            self.failure = None;
        }
        self.under_way
            .retain(|(_, result)| match result.try_recv() {
                Ok(Err(why)) => {
                    self.failure = Some(why);
                    false
                }
                other => other == Err(TryRecvError::Empty),
            });
        self.failure.clone().map_or(Ok(()), Err)
    }

    pub fn is_idle(&self) -> bool {
        self.under_way.is_empty()
    }
}
