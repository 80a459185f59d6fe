//! The keeper of this node's fitness. It samples the parts, and on the voter asks the spare to take over.

mod kubernetes;
#[cfg(test)]
mod tests;
mod uplink;

use std::sync::atomic::Ordering;
use std::time::Duration;

use two_node_ha_disk::space::Fault;
use two_node_ha_host::disk_health;
use two_node_ha_host::snap::runs;
use two_node_ha_host::store::last_move::LastMove;
use two_node_ha_node::boot;
use two_node_ha_node::clock;
use two_node_ha_planner::fitness::{self, Flaw, INTERVAL, Part, Sample, Service, Tracker};
use two_node_ha_planner::keepers::fitness::{AskForRelief, View, decide};
use two_node_ha_planner::keepers::relief::FORGOTTEN;
use two_node_ha_protocol::peer::{Order, Request, Response, VERSION};

use super::health::{Duty, Sighting};
use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

/// How long the API server may take for an answer.
const ANSWER: Duration = Duration::from_secs(5);
/// The pause between two samples of a voter that works and has no peer. Nobody could relieve that voter, and the pods of
/// a takeover need the processor.
const WITHOUT_PEER: Duration = Duration::from_secs(9);

#[derive(Debug, Default)]
pub struct Fitness {
    duty: Option<Duty>,
    tracker: Tracker,
    uplink: uplink::Uplink,
    sampled: Option<Duration>,
    /// Whether every part worked in the last sample.
    was_flawless: bool,
    asked: Option<Duration>,
    /// As systemd has last reported them.
    services: Vec<Service>,
    /// When a pod was last evicted here that the peer had evicted before.
    greedy_seen: Option<Duration>,
}

impl Fitness {
    /// The claims for whose evicted pods the role has come here. They are forgotten after a day without such an eviction.
    fn list_evicted_before(&self, cx: &Context<'_>) -> Vec<String> {
        let goes_on = self.greedy_seen.is_some_and(|at| cx.now < at + FORGOTTEN);
        LastMove::load(cx.paths)
            .filter(|last| last.epoch.is_some())
            .filter(|last| goes_on || last.view(clock::now()).ago < FORGOTTEN)
            .map_or_else(Vec::new, |last| last.evicted)
    }

    /// A part that cannot be looked at has no flaw.
    fn sample(&mut self, duty: Duty, cx: &Context<'_>) -> (Sample, Option<Sighting>) {
        let (k8s, runner) = (&cx.config.k8s, cx.outside.runner);
        let [kubelet, runtime] = k8s.distribution.name_node_services();
        let units = [
            (Part::ApiServer, k8s.distribution.api_server),
            (Part::Kubelet, kubelet),
            (Part::Runtime, runtime),
        ];
        let units = units
            .into_iter()
            .filter(|(_, name)| k8s.services.iter().any(|one| one == name));
        let units = Vec::from_iter(units.map(|(part, name)| (part, k8s.unit(name))));
        let mut flaws = Vec::from_iter(
            self.uplink
                .find_flaw(cx)
                .into_iter()
                .chain(check_system_disk(cx)),
        );
        let mut sighting = None;
        match cx.board.view.kubernetes.watch(cx.config, cx.paths) {
            Ok(api) => {
                let boot = boot::read_id(cx.paths).unwrap_or_default();
                let (api, evicted) = (api.within(ANSWER), self.list_evicted_before(cx));
                let (flaw, seen) = kubernetes::examine(&api, cx.config, duty, &boot, &evicted);
                self.greedy_seen = seen.greedy.as_ref().map(|_| cx.now).or(self.greedy_seen);
                flaws.extend(flaw);
                sighting = Some(seen);
            }
            Err(why) => tracing::debug!(why, "the API server is not asked whether it is fit"),
        }
        // Without them, a service that is starting would lose its excuse.
        if let Ok(services) = cx.read(|view| &view.services, || runs::read(runner, &units)) {
            self.services = services;
        }
        let services = self.services.clone();
        (Sample { services, flaws }, sighting)
    }
}

/// A full disk is left to the kubelet, which frees room, and evicts pods if that does not help.
fn check_system_disk(cx: &Context<'_>) -> Option<Flaw> {
    let all = disk_health::find_troubles(cx.paths, cx.config, false);
    let trouble = all.iter().find(|one| one.fault == Fault::ReadOnly)?;
    Some(Flaw {
        part: Part::SystemDisk,
        what: format!(
            "its file system of {} is read-only",
            trouble.directory.display()
        ),
        remedy: "`journalctl -k` shows why; then repair it, and reboot the node".into(),
    })
}

impl Keeper for Fitness {
    type View = View;
    type Step = AskForRelief;
    const NAME: Name = Name::Fitness;
    const PAUSE: Duration = INTERVAL;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        // A restore keeps the control plane off.
        let duty = cx
            .board
            .health()
            .duty
            .filter(|_| !cx.paths.restoring().exists());
        if std::mem::replace(&mut self.duty, duty) != duty {
            (self.tracker, self.sampled) = (Tracker::default(), None);
            let mut health = cx.board.health();
            (health.verdict, health.lacks_kubelet) = (None, false);
        }
        let move_after = cx.config.agent.move_after;
        let is_alone = duty == Some(Duty::Voter) && cx.board.is_drbd_apart.load(Ordering::SeqCst);
        let pause = match is_alone && self.was_flawless {
            true => WITHOUT_PEER,
            false => INTERVAL,
        };
        if let Some(duty) = duty.filter(|_| self.sampled.is_none_or(|at| cx.now >= at + pause)) {
            self.sampled = Some(cx.now);
            let (sample, sighting) = self.sample(duty, cx);
            self.was_flawless =
                sample.flaws.is_empty() && sample.services.iter().all(|one| one.run.is_some());
            let (verdict, mut health) = (
                self.tracker.add(&sample, cx.now, move_after),
                cx.board.health(),
            );
            health.kubernetes = sighting;
            (health.verdict, health.lacks_kubelet) =
                (Some((duty, verdict)), self.tracker.lacks_kubelet());
        }
        if duty.is_none() {
            // A read-only disk may have cost the node its role, too.
            let is_read_only = check_system_disk(cx).is_some();
            cx.board.health().lacks_kubelet = is_read_only;
        }
        let (mut health, is_voter) = (cx.board.health(), duty == Some(Duty::Voter));
        let verdict = health.read_fitness();
        if !(is_voter && matches!(verdict, fitness::Fitness::Unfit(_)))
            && self.asked.take().is_some()
        {
            health.refusal = None;
        }
        Ok(View {
            fitness: verdict,
            is_voter,
            may_move: !move_after.is_zero(),
            asked: self.asked.map(|at| cx.now.saturating_sub(at)),
        })
    }

    /// The spare checks for itself that this node is still unfit.
    fn take(&mut self, step: &AskForRelief, cx: &Context<'_>) -> Result<(), Error> {
        self.asked = Some(cx.now);
        let order = Order::Relieve {
            reason: step.reason.clone(),
            drain: step.is_drain,
            cut_off: step.is_cut_off,
            loss: step.loss,
        };
        let request = Request::Order {
            version: VERSION,
            order,
        };
        let failure = match cx
            .outside
            .peer
            .ask(&request, cx.config.peer.connect_timeout + ANSWER)
        {
            Ok(Response::Refused { reason }) => Some(reason),
            Ok(_) => None,
            Err(error) => Some(format!("the spare cannot be asked: {error}")),
        };
        cx.board.health().refusal.clone_from(&failure);
        failure.map_or(Ok(()), |why| Err(Error::peer(why)))
    }
}
