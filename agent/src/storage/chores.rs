//! Runs `two-node-ha claims chore`, one at a time, beside the thread that serves the claims.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Runner as _, System, describe_error};
use two_node_ha_planner::claims::Chore;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;

use super::snapshots::SNAPSHOT_FAILED;
use crate::thread::spawn;

const TIMEOUT: Duration = Duration::from_secs(6 * 3600);
/// The shortest pause after a failure. A try may freeze pods, so the pause is also a hundred times as long as the try,
/// up to an hour.
const RETRY: Duration = Duration::from_secs(60);
/// The pods have so long to start on a new voter before a snapshot freezes them.
const SETTLING: Duration = Duration::from_secs(120);

/// The reason of a failure, and when the next try is due.
type Failure = (String, Instant);

#[derive(Debug, Default)]
pub struct Chores {
    running: Option<(Chore, Receiver<Option<Failure>>)>,
    failed: BTreeMap<Chore, Failure>,
    served_since: Option<Instant>,
}

impl Chores {
    /// Has to precede the look at the claims, which would otherwise find the finished chore due again.
    pub fn collect(&mut self, is_served: bool, now: Instant) {
        self.served_since = is_served.then(|| self.served_since.unwrap_or(now));
        if let Some((chore, outcome)) = self.running.take() {
            match outcome.try_recv() {
                Err(TryRecvError::Empty) => self.running = Some((chore, outcome)),
                Ok(Some(failure)) => drop(self.failed.insert(chore, failure)),
                Ok(None) | Err(TryRecvError::Disconnected) => drop(self.failed.remove(&chore)),
            }
        }
    }

    /// The first of the `due` chores that need not wait.
    pub(super) fn choose<'a>(&mut self, due: &'a [Chore], now: Instant) -> Option<&'a Chore> {
        if self.running.is_some() {
            return None;
        }
        self.failed.retain(|chore, _| due.contains(chore));
        let is_settled = self
            .served_since
            .is_some_and(|since| now >= since + SETTLING);
        let may_begin = |chore: &&Chore| {
            self.failed
                .get(chore)
                .is_none_or(|(_, again)| now >= *again)
                && (is_settled || **chore != Chore::Snapshot)
        };
        due.iter().find(may_begin)
    }

    pub(super) fn start(
        &mut self,
        chore: &Chore,
        wake: impl FnOnce() + Send + 'static,
        work: fn(&Chore) -> Result<(), String>,
    ) -> Result<(), String> {
        let ((done, outcome), own) = (channel(), chore.clone());
        spawn("claim-chore", move || {
            let (began, failure) = (Instant::now(), work(&own).err());
            let _ = done.send(failure.map(|why| {
                (
                    why,
                    Instant::now() + (100 * began.elapsed()).clamp(RETRY, 60 * RETRY),
                )
            }));
            wake();
        })?;
        self.running = Some((chore.clone(), outcome));
        Ok(())
    }

    pub fn raise(&self) -> impl Iterator<Item = Condition> {
        self.failed
            .iter()
            .take(super::NAMED)
            .map(|(chore, (why, _))| {
                let unprepared =
                    Kind::warning("claim-unprepared", "A snapshot or a clone has failed");
                let (kind, what) = match chore {
                    Chore::Snapshot => (
                        SNAPSHOT_FAILED,
                        "the snapshot of the schedule has failed".into(),
                    ),
                    Chore::Clone(claim) => (unprepared, format!("a clone has failed: {claim}")),
                    Chore::SetGroup(volume, _) => (
                        unprepared,
                        format!("a pod's fsGroup is not applied: {volume}"),
                    ),
                };
                kind.raise(printable(&format!("{what}: {why}")))
                    .with_remedy(
                        "the agent tries again; at once after `systemctl restart two-node-ha-k8s`",
                    )
            })
    }
}

/// Its path holds also after an upgrade has replaced the file.
pub fn run(chore: &Chore) -> Result<(), String> {
    let text = serde_json::to_string(chore).map_err(|why| why.to_string())?;
    let call = Call::new("/proc/self/exe", TIMEOUT).args(["claims", "chore", &text]);
    let output = System::new()
        .run(&call)
        .map_err(|why| describe_error(&why))?;
    if output.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let why = said
        .lines()
        .rev()
        .find_map(|line| line.strip_prefix("error: "));
    let why = why.map_or_else(|| output.failure(&call), Into::into);
    tracing::warn!("{text} has failed: {}", printable(&why));
    Err(why)
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::*;

    #[test]
    fn a_failed_chore_is_a_condition_and_waits_without_holding_up_another() {
        let (mut chores, (wake, woken), now) = (Chores::default(), channel(), Instant::now());
        let due = [Chore::Clone("shop/copy".into()), Chore::Snapshot];
        chores.collect(true, now);
        assert_eq!(chores.choose(&due[1..], now), None);
        for chore in &due {
            assert_eq!(chores.choose(&due, now + SETTLING), Some(chore));
            let wake = wake.clone();
            chores
                .start(
                    chore,
                    move || wake.send(()).unwrap(),
                    |_| Err("no room".into()),
                )
                .unwrap();
            assert_eq!(chores.choose(&due, now + SETTLING), None);
            woken.recv().unwrap();
            chores.collect(true, now);
            chores
                .failed
                .values_mut()
                .for_each(|(_, again)| *again = now + 2 * SETTLING);
        }
        let all = Vec::from_iter(chores.raise());
        assert!(
            expect_raised("claim-unprepared", &all)
                .what
                .ends_with("shop/copy: no room")
        );
        expect_raised("snapshot-failed", &all);
        assert_eq!(chores.choose(&due, now + 2 * SETTLING), Some(&due[0]));
        assert_eq!((chores.choose(&[], now), chores.raise().count()), (None, 0));
    }
}
