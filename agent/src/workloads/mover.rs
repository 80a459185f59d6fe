//! One turn: read Kubernetes, then ask Pacemaker, take the planner's steps, and report.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use two_node_ha_command::{Runner, describe_error};
use two_node_ha_config::{Config, Node, PodFailover};
use two_node_ha_kube::node::{self, NodeObject};
use two_node_ha_kube::{Api, ApiError, FromCache, lease, pod};
use two_node_ha_pacemaker::query::DEADLINE;
use two_node_ha_pacemaker::{FenceStatus, PeerMembership, fence};
use two_node_ha_planner::returning::Stage;
use two_node_ha_planner::workloads::{
    Fencings, Lingering, Pod, Taint, View, Watchdog, WorkloadStep, plan,
};
use two_node_ha_quorum as quorum;

use super::reboot::Reboot;
use super::slow_steps::SlowSteps;
use super::state::WorkloadState;
use super::tracker::{PeerPower, Tracker};
use super::watchdog::{pacemaker_run, presence};
use super::withdrawal::Withdrawal;

/// How long Pacemaker's answer serves turns that change nothing.
const ANSWER_LASTS: Duration = Duration::from_secs(10);

/// When the next turn is due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    Soon,
    /// Only the replacements are left to watch, whose start needs the processor.
    UntilReady,
    /// No event tells of the peer's fencing if the voter has gone on before it.
    UntilFenced,
    Later,
    WhenWoken,
}

pub(super) struct Mover<'a> {
    policy: PodFailover,
    /// Whether only a person can confirm that the peer is off.
    devices_leave_power_on: bool,
    /// Whether a fencing may be only a wait for the peer's watchdog.
    witness: bool,
    here: &'a Node,
    peer: &'a Node,
    pub(super) runner: &'a dyn Runner,
    state: &'a WorkloadState,
    /// The last evidence, and when it was obtained.
    evidence: Option<(String, Instant)>,
    /// Whether the API has not answered since this node's datastore was started.
    is_taking_over: bool,
    /// Whether Pacemaker has been asked about a view from the API server's cache in that time.
    has_used_cache: bool,
    had_steps: bool,
    tracker: Tracker<'a>,
    lingering: Lingering,
    reboot: Option<Reboot<'a>>,
    slow: SlowSteps,
    withdrawal: Arc<Withdrawal>,
}

impl<'a> Mover<'a> {
    pub(super) fn new(
        config: &'a Config,
        runner: &'a dyn Runner,
        state: &'a WorkloadState,
    ) -> Option<Self> {
        let (here, peer) = config.this_node().zip(config.peer_node())?;
        Some(Self {
            policy: config.workloads.failover,
            devices_leave_power_on: config.fencing.leaves_power_on(&peer.name).is_some(),
            witness: config.witness.is_some(),
            here,
            peer,
            runner,
            state,
            evidence: None,
            is_taking_over: false,
            has_used_cache: false,
            had_steps: false,
            lingering: Lingering::default(),
            reboot: None,
            slow: SlowSteps::new(),
            withdrawal: Withdrawal::new(&state.paths, config, peer.address).into(),
            tracker: Tracker::new(&peer.name),
        })
    }

    pub(super) fn with_reboot(mut self, reboot: Reboot<'a>) -> Self {
        self.reboot = (self.policy == PodFailover::Fenced).then_some(reboot);
        self
    }

    /// The turn of a node on which no voter works. With `forget`, the last move is no longer reported.
    pub(super) fn stand_by(&mut self, forget: bool) -> Next {
        if forget {
            self.tracker = Tracker::new(&self.peer.name);
        }
        (self.is_taking_over, self.has_used_cache) = (true, false);
        // It holds from the voter's start until its first turn has ended.
        self.state.set_stage(Some(Stage::Pods));
        self.state.set_report(Default::default());
        self.spend_fencings();
        if self.peer_is_away() {
            self.reboot.iter_mut().for_each(Reboot::suspect);
        }
        self.unless_contact(Next::WhenWoken)
    }

    /// The turn of a voter that has no credentials.
    pub(super) fn without_api(&mut self, why: &str, now: Instant) -> Next {
        self.spend_fencings();
        self.failed(why, now);
        self.state.set_stage(None);
        Next::Later
    }

    /// The turn of a voter.
    pub(super) fn turn(&mut self, api: &dyn Api, now: Instant) -> Next {
        self.spend_fencings();
        let next = self
            .try_turn(api, now)
            .unwrap_or_else(|why| self.failed(&why, now));
        self.state.set_stage(match next {
            Next::Soon => Some(Stage::Pods),
            Next::UntilReady => self.tracker.expects_pods().then_some(Stage::Pods),
            Next::UntilFenced => Some(Stage::Fencing),
            Next::Later | Next::WhenWoken => None,
        });
        self.unless_contact(next)
    }

    /// Whether the last turn has failed, or has changed something.
    pub(super) fn is_busy(&self) -> bool {
        self.had_steps || !self.slow.is_idle() || self.tracker.is_failing()
    }

    /// Reads the history after a contact. The sooner that is done, the sooner the next fencing counts.
    fn spend_fencings(&mut self) {
        if self.state.had_contact() {
            self.evidence = None;
            self.withdrawal.reset();
            self.reboot.iter_mut().for_each(Reboot::note_contact);
            self.update_ledger();
        }
    }

    /// Sees the peer as a member again after Pacemaker has started anew, which need not disturb DRBD or the voter.
    pub(super) fn notice_membership(&self) {
        if pacemaker_run(self.runner).is_ok_and(|run| !self.state.was_member_in(&run)) {
            self.update_ledger();
        }
    }

    fn update_ledger(&self) {
        let ask = || {
            if self.witness {
                self.ask().map(|(fencings, _)| fencings)
            } else {
                self.history().map(|(fencings, _)| fencings)
            }
        };
        if let Err(why) = self.state.evidence(ask) {
            tracing::debug!(why, "the fencing history cannot be read");
        }
    }

    fn unless_contact(&self, next: Next) -> Next {
        match next {
            Next::WhenWoken if self.state.had_contact() => Next::Later,
            next => next,
        }
    }

    /// Whether the peer's pods may have to move.
    fn peer_is_away(&self) -> bool {
        !self.state.situation().connected && self.policy == PodFailover::Fenced
    }

    fn failed(&mut self, why: &str, now: Instant) -> Next {
        tracing::debug!(why, "the pods cannot be looked after");
        let recent = self.tracker.failed(why, self.peer_is_away(), now);
        self.state.set_report(self.tracker.report());
        if recent { Next::Soon } else { Next::Later }
    }

    fn try_turn(&mut self, api: &dyn Api, now: Instant) -> Result<Next, String> {
        let earlier = self.slow.collect();
        // After a halt, the peer leaves the Services before Pacemaker is asked.
        let may_use_cache = self.is_taking_over && !self.has_used_cache && !self.state.has_halt();
        if may_use_cache && self.peer_is_away() {
            if let Err(why) = self.act_on_cache(api, now) {
                tracing::debug!(why, "the pods wait until the API server has the datastore");
            }
        }
        let mut nodes: Arc<[NodeObject]> = node::list(api)?.into();
        if std::mem::take(&mut self.is_taking_over) && !self.slow.is_idle() {
            self.slow.renew_patience();
            // Unlike the API server, the datastore itself refuses a client while it starts.
            let is_due = self.evidence.is_some() && self.withdrawal.is_due();
            let peer = node::find(&nodes, self.peer).filter(|_| is_due);
            let withdrawal = peer.map(|peer| WorkloadStep::Withdraw(peer.name().into()));
            self.start_all(api, &nodes, withdrawal, true);
            self.slow.wait_for(precedes_deletion);
            self.free_names(api, &nodes);
            nodes = node::list(api)?.into();
        }
        let [here, peer] =
            [self.here, self.peer].map(|one| node::find(&nodes, one).map(NodeObject::view));
        let away = self.peer_is_away() && peer.is_some();
        if !away {
            self.withdrawal.reset();
        }
        let mut view = View {
            here,
            peer,
            has_endpoints: self.withdrawal.is_due(),
            ..View::default()
        };
        let object = node::find(&nodes, self.peer);
        view.peer_has_rebooted = self
            .reboot
            .as_mut()
            .is_some_and(|it| it.has_outdated(object, self.state));
        self.withdraw_at_once(api, &nodes, &mut view);
        if away || view.peer_has_rebooted || self.tracker.is_moving(now) {
            view.pods = pod::list(api)?;
        }
        if away && self.withdraw_at_once(api, &nodes, &mut view) {
            view.pods = pod::list(api)?;
        }
        let mut power = Ok(PeerPower::On);
        if away {
            view.leases = lease::list(api, self.here, self.peer)?;
            power = self.peer_power(&view, now);
        }
        // If Pacemaker does not answer, there is no evidence, and the marks are still removed.
        let known = power.clone().unwrap_or(PeerPower::Unknown);
        let mut steps = plan(&view, known.fencing(), self.policy);
        if !view.peer_is_tainted() {
            self.lingering = Lingering::default();
        }
        self.lingering.limit(&mut steps);
        self.tracker.update(&view, &known, now);
        self.had_steps = !steps.is_empty();
        self.take_all(api, &nodes, &steps, known.fencing().is_some())
            .and(earlier)?;
        power?;
        self.tracker.succeeded();
        self.state.set_report(self.tracker.report());
        let is_moving = self.tracker.is_moving(now);
        Ok(
            if self.is_busy() || is_moving && view.stranded().next().is_some() {
                Next::Soon
            } else if is_moving {
                Next::UntilReady
            } else if away && known.fencing().is_none() {
                Next::UntilFenced
            } else if away || self.reboot.as_ref().is_some_and(Reboot::is_question_due) {
                Next::Later
            } else {
                Next::WhenWoken
            },
        )
    }

    /// The datastore takes seconds to load, and the API server's cache answers meanwhile. So Pacemaker, which waits for the
    /// datastore too, is asked in that time, and the steps are among the first writes. An old view does no harm: each
    /// step names a version or a uid.
    fn act_on_cache(&mut self, api: &dyn Api, now: Instant) -> Result<(), String> {
        let cache = &FromCache(api);
        let nodes: Arc<[NodeObject]> = node::list(cache)?.into();
        let view = View {
            peer: node::find(&nodes, self.peer).map(NodeObject::view),
            pods: pod::list(cache)?,
            leases: lease::list(cache, self.here, self.peer)?,
            ..View::default()
        };
        let power = self.peer_power(&view, now)?;
        self.has_used_cache = true;
        let Some(fencing) = power.fencing().filter(|_| view.peer.is_some()) else {
            return Ok(());
        };
        let mut steps = plan(&view, Some(fencing), self.policy);
        self.lingering.limit(&mut steps);
        self.tracker.update(&view, &power, now);
        self.take_all(api, &nodes, &steps, true)
    }

    /// Keeps clients from a peer that has booted again, before Pacemaker is asked. After a failure, the rest of the turn tries again. Returns whether there was anything to do.
    fn withdraw_at_once(
        &mut self,
        api: &dyn Api,
        nodes: &Arc<[NodeObject]>,
        view: &mut View,
    ) -> bool {
        let mut steps = plan(view, None, self.policy);
        steps.retain(|step| {
            matches!(
                step,
                WorkloadStep::Withdraw(_) | WorkloadStep::SetUnready(_)
            )
        });
        if let Err(why) = self.take_all(api, nodes, &steps, false) {
            tracing::debug!(why, "the peer is still in the Services");
        }
        view.has_endpoints = self.withdrawal.is_due();
        !steps.is_empty()
    }

    /// Asks Pacemaker. Every taint, release of a lease and end of a pod rests on an answer that is newer than `view` (I13).
    fn peer_power(&mut self, view: &View, now: Instant) -> Result<PeerPower, String> {
        if let Some((fencing, at)) = &self.evidence {
            if now - *at < ANSWER_LASTS && plan(view, Some(fencing), self.policy).is_empty() {
                return Ok(PeerPower::Off(fencing.clone()));
            }
        }
        self.evidence = None;
        let mut is_member = false;
        let fencing = self.state.evidence(|| {
            let (fencings, peer) = self.ask()?;
            is_member = matches!(peer, PeerMembership::Online | PeerMembership::Pending);
            Ok(fencings)
        })?;
        self.evidence = fencing.clone().map(|fencing| (fencing, now));
        Ok(match fencing {
            Some(fencing) => PeerPower::Off(fencing),
            None if is_member => PeerPower::On,
            None => PeerPower::Unconfirmed,
        })
    }

    /// Reads the fencer's history, and then the CIB. With a witness, both have to be of one run of Pacemaker.
    fn ask(&self) -> Result<(Fencings, PeerMembership), String> {
        let peer = &self.peer.name;
        let run = self.read_run()?;
        let (history, confirmed) = self.history()?;
        let cib =
            fence::local_cib(self.runner, DEADLINE).map_err(|error| describe_error(&error))?;
        if self.read_run()? != run {
            return Err("Pacemaker has just started again".into());
        }
        let join = self
            .state
            .has_halt()
            .then(|| quorum::read_join(self.runner, self.peer.id));
        let fencings = Fencings {
            still_out: cib.is_fenced(peer),
            join: join.and_then(Result::ok),
            watchdog: run.map(|run| Watchdog {
                run,
                peer: presence(&cib, peer),
                confirmed,
            }),
            ..history
        };
        Ok((fencings, cib.peer_state(peer)))
    }

    /// The fencer's history, and the fencings in it that a person has confirmed.
    fn history(&self) -> Result<(Fencings, BTreeSet<String>), String> {
        let all = fence::history(self.runner, &self.peer.name, DEADLINE)?;
        let done = all.iter().filter(|event| {
            event.powered_off() && (event.is_manual() || !self.devices_leave_power_on)
        });
        let confirmed = done.clone().filter(|event| event.is_manual());
        let confirmed = confirmed.filter_map(|event| event.completed.clone());
        let fencings = Fencings {
            done: done.filter_map(|event| event.completed.clone()).collect(),
            pending: all.iter().any(|event| event.status == FenceStatus::Pending),
            still_out: false,
            watchdog: None,
            join: None,
        };
        Ok((fencings, confirmed.collect()))
    }

    /// Takes the steps, several at once. One that a webhook refuses, or keeps waiting, does not hold up the others.
    fn take_all(
        &mut self,
        api: &dyn Api,
        nodes: &Arc<[NodeObject]>,
        steps: &[WorkloadStep],
        peer_is_off: bool,
    ) -> Result<(), String> {
        use WorkloadStep::{Delete, Mark, SetUnready};
        let is_closed = node::find(nodes, self.peer).is_some_and(is_closed);
        let (late_mark, steps): (Vec<_>, Vec<_>) =
            (steps.iter().cloned()).partition(|step| is_closed && matches!(step, Mark { .. }));
        let select = |is: fn(&&WorkloadStep) -> bool| steps.iter().filter(is).cloned();
        let first = select(|step| !matches!(step, Delete(_) | SetUnready(_)));
        self.start_all(api, nodes, first, peer_is_off);
        // A replacement must not be put on the dead node.
        self.slow.wait_for(precedes_deletion);
        let deletions = select(|step| matches!(step, Delete(_)));
        self.start_all(api, nodes, deletions, peer_is_off);
        self.free_names(api, nodes);
        if !late_mark.is_empty() {
            self.slow.wait_for(|step| matches!(step, Delete(_)));
            self.start_all(api, nodes, late_mark, peer_is_off);
        }
        let last = select(|step| matches!(step, SetUnready(_)));
        self.start_all(api, nodes, last, peer_is_off);
        self.slow.finish()
    }

    fn start_all(
        &mut self,
        api: &dyn Api,
        nodes: &Arc<[NodeObject]>,
        steps: impl IntoIterator<Item = WorkloadStep>,
        peer_is_off: bool,
    ) {
        for step in steps {
            self.slow.wait_for_room();
            let needs_evidence = peer_is_off && !matches!(step, WorkloadStep::Unmark(_));
            if !self.state.situation().voter || needs_evidence && self.state.had_contact() {
                break;
            }
            let (nodes, withdrawal) = (Arc::clone(nodes), Arc::clone(&self.withdrawal));
            self.slow.start(api, step, move |api, step| {
                take(api, &nodes, &withdrawal, step)
            });
        }
    }

    /// Deletes the pods that this turn has had terminate. The server's answers stand for a new view of them.
    fn free_names(&mut self, api: &dyn Api, nodes: &Arc<[NodeObject]>) {
        let peer = node::find(nodes, self.peer);
        let mut view = View {
            peer: peer.map(NodeObject::view),
            ..View::default()
        };
        let mut repels_pods = view.peer_is_tainted() || peer.is_some_and(is_closed);
        self.slow.done.retain(|step| match step {
            WorkloadStep::Terminate(pod) => {
                view.pods.push(Pod {
                    terminating: Some(pod::TERMINATION),
                    ..pod.clone()
                });
                false
            }
            _ => {
                repels_pods |= matches!(step, WorkloadStep::Close(_) | WorkloadStep::Mark { .. });
                true
            }
        });
        let fencing = self.evidence.as_ref().map(|(fencing, _)| &**fencing);
        let mut steps = plan(&view, fencing, self.policy);
        steps.retain(|step| matches!(step, WorkloadStep::Delete(_)));
        if repels_pods && !steps.is_empty() && self.is_still_fenced() {
            self.start_all(api, nodes, steps, true);
        }
    }

    /// Whether the evidence still holds. A fencing stays in the history as long as Pacemaker runs, so the CIB tells that.
    fn is_still_fenced(&self) -> bool {
        !self.state.has_halt()
            && fence::local_cib(self.runner, DEADLINE)
                .is_ok_and(|cib| cib.is_fenced(&self.peer.name))
            && (self.read_run()).is_ok_and(|run| self.state.evidence_holds(run.as_deref()))
    }

    /// The run of Pacemaker, which matters only with a witness.
    fn read_run(&self) -> Result<Option<String>, String> {
        self.witness.then(|| pacemaker_run(self.runner)).transpose()
    }
}

fn is_closed(node: &NodeObject) -> bool {
    node.view().taint == Taint::Closed
}

fn precedes_deletion(step: &WorkloadStep) -> bool {
    use WorkloadStep::{Close, Mark, SetNodeUnready, Terminate};
    matches!(
        step,
        Close(_) | Mark { .. } | SetNodeUnready(_) | Terminate(_)
    )
}

/// `two-node-ha timeline` recognises these messages.
fn take(
    api: &dyn Api,
    nodes: &[NodeObject],
    withdrawal: &Withdrawal,
    step: &WorkloadStep,
) -> Result<(), ApiError> {
    let find = |name: &str| nodes.iter().find(|node| node.name() == name);
    let set_mark = |name, fencing| find(name).map_or(Ok(()), |node| node.set_mark(api, fencing));
    match step {
        WorkloadStep::Unmark(node) => {
            set_mark(node, None)?;
            tracing::info!(node, "removed the taint out-of-service from {node}");
        }
        WorkloadStep::Withdraw(node) => withdrawal.carry_out(api, node)?,
        WorkloadStep::Release(lease) => {
            lease::release(api, lease)?;
            tracing::info!(
                "released the lease {}, which its holder no longer renews",
                lease.name
            );
        }
        WorkloadStep::Close(node) => {
            find(node).map_or(Ok(()), |node| node.close(api))?;
            tracing::info!(node, "{node} is off, and gets no new pods");
        }
        WorkloadStep::Mark { node, fencing } => {
            set_mark(node, Some(fencing))?;
            tracing::info!(
                node,
                "marked {node} out of service, after its fencing or halt at {fencing}"
            );
        }
        WorkloadStep::Terminate(pod) => {
            pod::terminate(api, pod)?;
            let why = if pod.lingers {
                "which no taint evicts"
            } else {
                "whose replacement needs its name"
            };
            tracing::info!(%pod, "asked for the end of the pod {pod}, {why}");
        }
        WorkloadStep::Delete(pod) => {
            pod::delete_by_force(api, pod)?;
            tracing::info!(%pod, "deleted the terminating pod {pod}, since {} is off", pod.node);
        }
        WorkloadStep::SetNodeUnready(node) => {
            find(node).map_or(Ok(()), |node| node.set_unready(api))?;
            tracing::info!(node, "told Kubernetes that {node} is not ready");
        }
        WorkloadStep::SetUnready(pod) => {
            pod::set_unready(api, pod)?;
            tracing::info!(%pod, "the pod {pod} on {} gets no more clients", pod.node);
        }
    }
    Ok(())
}
