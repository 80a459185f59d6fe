//! When the voter looks at the claims and their pods.

use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use two_node_ha_command::System;
use two_node_ha_host::wait::Printed;
use two_node_ha_host::{holder, lock, mounts};
use two_node_ha_kube::{Api, KubeClient};
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::condition::Kind;
use two_node_ha_planner::observation::Mount;

use super::chores::{self, Chores};
use super::placement::{Presence, place};
use super::provisioner::Provisioner;
use super::quota::Xfs;
use super::{NAMED, Reply, Report, StorageState, locked, raise_for};

/// The pause between two turns that wait for something. It grows with the time since the last event.
const SHORTEST: Duration = Duration::from_millis(500);
const LONGEST: Duration = Duration::from_secs(45);

/// How long Pacemaker's stop waits for an API that fails, and a failure lasts before it is a condition.
const FAILING: Duration = Duration::from_secs(5);

pub enum ClaimsMessage {
    /// Something has been mounted or unmounted.
    Mounts,
    /// A claim, a volume, a node or a pod with a claim has changed.
    Watched,
    /// The voter has changed, or an order was carried out.
    Changed,
    EndPods(Reply),
}

impl StorageState {
    pub(super) fn presence(&self) -> Presence {
        if !mounts::of(&self.paths, &self.config.volume)
            .is_ok_and(|mount| mount == Mount::ReadWrite)
        {
            Presence::Absent
        } else if lock::is_held(&self.paths.storage_leaving()).unwrap_or(false) {
            Presence::Leaving
        } else {
            Presence::Served
        }
    }

    /// Pacemaker's stop may come before the loop has published that the voter has failed.
    pub(super) fn has_api(&self) -> bool {
        *locked(&self.is_voter) && holder::is_held(&self.paths).unwrap_or(false)
    }

    pub(super) fn api(&self) -> Result<KubeClient, String> {
        (self.keepers.view.kubernetes).get_client(&self.config, &self.paths)
    }

    pub(super) fn serve_claims(&self, messages: &Receiver<ClaimsMessage>, peer: &dyn Peer) {
        let (mut last_event, mut failing, mut logged) = (Instant::now(), None, Printed::default());
        let (mut stop, mut has_arrived): (Option<Reply>, _) = (None, false);
        let mut chores = Chores::default();
        loop {
            let (seen, has_api, began) = (self.presence(), self.has_api(), Instant::now());
            chores.collect(seen.is_served(), began);
            has_arrived |= seen != Presence::Served;
            let presence = if has_arrived && seen == Presence::Served {
                Presence::Arrived
            } else {
                seen
            };
            let turn = has_api.then(|| {
                if presence == Presence::Leaving && self.keepers.health().lacks_kubelet {
                    self.end_own_pods()
                } else if matches!(presence, Presence::Arrived | Presence::Leaving) {
                    // These end pods for their state, or let Pacemaker unmount.
                    self.take_turn(&self.api()?, peer, presence)
                } else {
                    let api = self
                        .keepers
                        .view
                        .kubernetes
                        .watch(&self.config, &self.paths)?;
                    self.take_turn(&api, peer, presence)
                }
            });
            // The next turn starts the watches.
            let is_served_anew = presence == Presence::Arrived && matches!(turn, Some(Ok(_)));
            has_arrived &= !is_served_anew;
            let turn = turn.map(|turn| {
                let mut report = turn?;
                if let Some(chore) = chores.choose(&report.chores, Instant::now()) {
                    let own = self.claims.clone();
                    chores.start(
                        chore,
                        move || drop(own.send(ClaimsMessage::Changed)),
                        chores::run,
                    )?;
                }
                report.conditions.extend(chores.raise());
                Ok(report)
            });
            let mut report = turn.transpose().map_or_else(
                |why| Report {
                    failure: Some(why),
                    // An unfinished import or restore has not ended with the API.
                    conditions: Vec::from_iter(
                        locked(&self.report)
                            .conditions
                            .iter()
                            .filter(|_| has_api)
                            .cloned(),
                    ),
                    ..Report::default()
                },
                Option::unwrap_or_default,
            );

            failing = report.failure.as_ref().and(failing.or(Some(began)));
            report
                .failure
                .take_if(|_| failing.is_some_and(|since| since.elapsed() < FAILING));
            if let Some(why) = report.failure.as_ref().filter(|why| logged.is_new(why)) {
                tracing::warn!("serving the claims: {why}");
            }
            let is_waiting = report.is_waiting || failing.is_some();
            if let Some(reply) = stop
                .take_if(|_| !is_waiting || report.failure.is_some() || seen != Presence::Leaving)
            {
                let _ = reply.send(report.failure.clone().map_or(Ok(()), Err));
            }
            let pause = if report.is_busy || stop.is_some() || is_served_anew {
                SHORTEST
            } else if report.has_asked_peer {
                // Each question is a login.
                (last_event.elapsed() / 4).clamp(4 * SHORTEST, LONGEST)
            } else if is_waiting || !report.unscheduled.is_empty() {
                last_event.elapsed().clamp(SHORTEST, LONGEST)
            } else {
                LONGEST
            };
            let shortest = match report.has_asked_peer || failing.is_some() {
                true => 4 * SHORTEST,
                false => (began.elapsed() * 4).clamp(SHORTEST / 5, 4 * SHORTEST),
            };
            *locked(&self.report) = report;
            if self.sleep(messages, (shortest, pause), seen, &mut stop) {
                last_event = Instant::now();
            }
        }
    }

    /// Returns whether something has happened. Most mounts are the kubelet's, and are no event. A watch ends only the
    /// `shortest` pause, since pods may change all the time.
    fn sleep(
        &self,
        messages: &Receiver<ClaimsMessage>,
        (shortest, mut pause): (Duration, Duration),
        seen: Presence,
        stop: &mut Option<Reply>,
    ) -> bool {
        let (began, mut has_happened) = (Instant::now(), false);
        while let Ok(message) = messages.recv_timeout(pause.saturating_sub(began.elapsed())) {
            pause = pause.min(match message {
                ClaimsMessage::Mounts if self.presence() == seen => continue,
                ClaimsMessage::Watched => shortest,
                ClaimsMessage::Mounts | ClaimsMessage::Changed => Duration::ZERO,
                ClaimsMessage::EndPods(reply) => {
                    *stop = Some(reply);
                    Duration::ZERO
                }
            });
            has_happened = true;
        }
        has_happened
    }

    pub(super) fn provision<T>(
        &self,
        api: &dyn Api,
        work: impl FnOnce(&Provisioner<'_>) -> T,
    ) -> T {
        let runner = &System::new();
        work(&Provisioner {
            api,
            storage: &self.storage,
            runner,
            quota: &Xfs(runner),
            is_served: &|| self.presence().is_served(),
            snapshots: &self.snapshots,
            is_cloning: &|| lock::is_held(&self.paths.snapshot_lock()).unwrap_or(true),
        })
    }

    pub(super) fn take_turn(
        &self,
        api: &dyn Api,
        peer: &dyn Peer,
        presence: Presence,
    ) -> Result<Report, String> {
        let turn = presence.is_served().then(|| locked(&self.provisioning));
        let placed = place(api, &self.node, &self.storage, presence)?;
        let (mut report, survey) = (Report::default(), &placed.survey);
        if presence.is_served() {
            report = self
                .provision(api, |provisioner| provisioner.take_turn(survey))
                .unwrap_or_else(|why| Report {
                    failure: Some(why),
                    ..Report::default()
                });
            report.unscheduled =
                locked(&self.unscheduled).update(survey, &report.entries, Instant::now());
            report.unscheduled.truncate(NAMED);
            let pods = survey.list_on_storage(&self.storage);
            report
                .conditions
                .extend(locked(&self.unready).update(&pods, Instant::now()));
            let obstacle = self
                .config
                .peer_node()
                .and_then(|spare| survey.find_obstacle(&pods, spare, None));
            report.spare_unfit = obstacle.map(|why| (why.to_string(), why.advise(&self.peer)));
            report.conditions.extend(raise_for(
                Kind::warning("claim-pods-behind", "Pods do not move"),
                "pods have yet to end before they follow the storage",
                &placed.ending,
                "if their node is off: `two-node-ha alone`. If it is on and this lasts for minutes: `systemctl start two-node-ha-k8s` there, or reboot that node",
            ));
            report.conditions.extend(raise_for(
                Kind::warning("claim-pods-kept", "Pods do not move"),
                "pods without a controller wait for the storage",
                &placed.kept,
                "`two-node-ha move` to their node, or delete them and create them again",
            ));
            drop(turn);
            report.has_asked_peer = self.end_peers_pods(api, peer, survey, Instant::now())?;
        }
        report.is_waiting = !placed.ending.is_empty();
        Ok(report)
    }
}
