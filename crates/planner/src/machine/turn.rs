//! A turn: from an observation to the next step, and from the end of the step to the next observation.

use std::collections::BTreeMap;

use two_node_ha_config::Config;

use super::action::{Action, HoldReply, Notice, Snapshot, Task};
use super::down::DownServices;
use super::input::{Failure, FailureKind, Moment, Observed, Outcome};
use super::reads::Counting;
use super::{
    DRBD_TIMEOUT, Machine, SHORTEST_RETRY, SNAPD_RETRY, START_TIMEOUT, SUSPENDED_RETRY, Turn, Work,
};
use crate::decision::{Decision, State};
use crate::observation::{
    Asked, Directories, FencePeer, Known, LinkTarget, MissingServices, Mount, Observation,
    PeerNode, Request, Role, Services, SplitBrain, Suspended, original_voter,
};
use crate::plan::{plan, start_is_stuck};
use crate::record::{Trust, VolumeOwner};
use crate::report::{Report, SpareLog};
use crate::step::{Step, Target};

impl Machine {
    /// Processes an observation and starts the resulting actions.
    pub fn observed(&mut self, observed: Observed, config: &Config, now: Moment) {
        if self.turn != Turn::Observing {
            return;
        }
        let another = self
            .request_meanwhile
            .take()
            .is_some_and(|request| request != observed.request);
        if std::mem::take(&mut self.suspended_meanwhile) || another {
            // The observation is stale: Pacemaker's request changed or I/O was suspended while it ran. Observe again
            // before acting.
            self.turn = Turn::ObservationDue;
            return;
        }
        let noted = observed.resolution.clone();
        let reported = observed.split_brain_reported;
        let o = self.complete(observed, config, now);
        if let Some(work) = self.next_task(&o, (&noted, reported)) {
            self.begin_unplanned(work, &o, config);
            return;
        }
        if let Some(work) = self.due_demotion(&o, now) {
            self.begin_unplanned(work, &o, config);
            return;
        }
        let decision = self.restart_for_dead_watches(&o, config, plan(&o, config));
        let same = |before: &(Observation, Decision)| before.0 == o && before.1 == decision;
        if !self.step_failed && self.previous.as_deref().is_some_and(same) {
            let steps = decision.steps;
            self.actions
                .push_back(Action::Log(Notice::NothingChanged(steps)));
            self.retry_later(now);
            self.end_turn();
            return;
        }
        if self.previous.take().is_some() && !self.step_failed {
            // The last step changed something observable, so reset the backoff. A change of the decision's state alone
            // is not progress: the state may flap on every retry of a step that its guard refuses.
            self.retry_delay = SHORTEST_RETRY;
        }
        self.state = Some(decision.state);
        let is_voter = decision.state == State::PrimaryRunning;
        let was_voter = self.promised;
        self.publish(&o, &decision, None);
        let timed_out = self.start_timed_out(&o, now);
        if (decision.only_here || timed_out) && o.request == Request::Hold {
            // Pacemaker should try the other node. That node may have what this one lacks, or may join the cluster only
            // after this start has ended.
            self.reply_to_hold(HoldReply::Unhealthy(decision.reasons.join("; ")));
        }
        if is_voter {
            self.started = true;
            self.ask_whether_peer_is_off(&o.drbd);
            self.reply_to_hold(HoldReply::Working);
            if !was_voter {
                self.actions.push_back(Action::WakePeer);
            }
        }
        self.schedule_observation(&o, &decision, now);
        if self.step_failed {
            self.end_turn();
        } else {
            self.take_first_step(o, decision);
        }
    }

    /// Whether the voter's start has been stuck for too long on something that Pacemaker will only do after the start
    /// ends.
    fn start_timed_out(&mut self, o: &Observation, now: Moment) -> bool {
        if !start_is_stuck(o) {
            self.waiting_since = None;
            return false;
        }
        let enough = if o.mount != Mount::None && o.drbd.role == Role::Unknown {
            DRBD_TIMEOUT
        } else {
            START_TIMEOUT
        };
        now.saturating_sub(*self.waiting_since.get_or_insert(now)) >= enough
    }

    /// Processes the result of a task.
    pub fn done(&mut self, result: Result<Outcome, Failure>, now: Moment) {
        let Turn::Executing(work) = std::mem::replace(&mut self.turn, Turn::ObservationDue) else {
            return;
        };
        match work {
            Work::Step {
                step,
                request,
                reasons,
            } => match result {
                Ok(outcome) => {
                    if step == Step::StopServices {
                        self.watches_ended();
                    }
                    let taken = Task::Take(step);
                    self.last_failure.take_if(|(failed, _)| *failed == taken);
                    self.record_outcome(outcome, &reasons);
                }
                Err(failure) if self.record_disk_failure(&step, request, &failure) => {}
                Err(failure) => {
                    self.record_failure(&step, request, failure, now);
                    self.step_failed = true;
                }
            },
            Work::StopForPeer(ticket) => self.stopped_for_peer(ticket, result),
            Work::Resolve {
                ticket,
                step,
                resolution,
            } => self.resolved((ticket, step, resolution), result),
            Work::Demote(handler) => match result {
                Ok(_) => {
                    let demoted = Task::Demote(handler);
                    self.last_failure.take_if(|(failed, _)| *failed == demoted);
                    self.demoted();
                }
                Err(failure) => {
                    if failure.kind != FailureKind::Interruption {
                        self.last_failure = Some((Task::Demote(handler), failure.why));
                    }
                    self.demotion_failed(now);
                }
            },
        }
    }

    fn end_turn(&mut self) {
        self.turn = if self.input_meanwhile {
            Turn::ObservationDue
        } else {
            Turn::Idle
        };
        self.previous = None;
        self.step_failed = false;
    }

    /// Starts a task that was requested outside the planner.
    fn begin_unplanned(&mut self, (work, task): (Work, Task), o: &Observation, config: &Config) {
        match &task {
            // This node does not report itself as a voter until the peer's request is answered.
            Task::StopForPeer => {}
            Task::Take(_) | Task::Resolve(..) | Task::Demote(_) => {
                self.publish(o, &plan(o, config), Some(task.clone()));
            }
        }
        self.execute(work, task);
    }

    /// Takes the first step that is not merely a query to the peer or Pacemaker.
    fn take_first_step(&mut self, o: Observation, decision: Decision) {
        for step in &decision.steps {
            match step {
                Step::AskPeer => self.ask_peer(),
                Step::AskPacemaker => self.ask_pacemaker(),
                Step::AskPromotion => self.ask_promotion(),
                Step::ReportReleased => {
                    self.reply_to_hold(HoldReply::Released);
                    self.turn = Turn::ObservationDue;
                    self.previous = Some(Box::new((o, decision)));
                    return;
                }
                // Queries sent above are asynchronous; their answers arrive while this step runs.
                step => {
                    let step = step.clone();
                    self.take_step(step, o, decision);
                    return;
                }
            }
        }
        self.end_turn();
    }

    fn take_step(&mut self, step: Step, o: Observation, decision: Decision) {
        self.publish(&o, &decision, Some(Task::Take(step.clone())));
        if matches!(step, Step::StopServices | Step::StartServices) {
            self.confirmed = false;
            self.retract();
        }
        let work = Work::Step {
            step: step.clone(),
            request: o.request,
            reasons: decision.reasons.clone(),
        };
        self.previous = Some(Box::new((o, decision)));
        self.execute(work, Task::Take(step));
    }

    fn execute(&mut self, work: Work, task: Task) {
        // The task may keep the datastore from answering. Failed reads are ignored until the next observation.
        if self.reads.counting == Counting::Running {
            self.set_counting(Counting::Excused);
        }
        self.turn = Turn::Executing(work);
        self.actions.push_back(Action::Execute(task));
    }

    fn record_outcome(&mut self, outcome: Outcome, reasons: &[String]) {
        match outcome {
            Outcome::Done => {}
            Outcome::VoterConfirmed => self.confirmed = true,
            Outcome::PeerStopped => {
                self.peer_is_alive();
                self.knowledge.set_peer_stopped();
            }
            Outcome::PeerFenced => {
                self.peer_is_off();
                self.fenced = Some(reasons.join("; "));
                self.knowledge.forget();
                self.knowledge.silent_since = None;
            }
            Outcome::LogsFetched => self.knowledge.logs_fetched = true,
            Outcome::FencePeerAsked => self.knowledge.fence_peer_asked = true,
            Outcome::ConstraintRemoved => {
                self.knowledge.forget_promotion();
                // The peer is waiting for the constraint's removal.
                self.actions.push_back(Action::WakePeer);
            }
        }
    }

    /// If a step of leaving the volume failed with a disk write error, records the error and returns true. The release
    /// then continues without that step.
    fn record_disk_failure(&mut self, step: &Step, request: Request, failure: &Failure) -> bool {
        let down = match step {
            Step::StopServices | Step::Leave(_) | Step::Flip(_, Target::Spare) => {
                request != Request::Hold
            }
            _ => false,
        };
        if !down || self.own_disk.is_some() || failure.kind != FailureKind::Disk {
            return false;
        }
        self.own_disk = Some(failure.why.clone());
        // Recording the failure does not count as progress, so the retry delay keeps growing.
        self.previous = None;
        true
    }

    fn record_failure(&mut self, step: &Step, request: Request, failure: Failure, now: Moment) {
        self.retry_later(now);
        match (step, failure.kind) {
            // The task ended early, or the node changed under the plan. The next plan considers that.
            (_, FailureKind::Interruption | FailureKind::Guard) => {}
            // systemd starts nothing during a shutdown. That is no fault of this node.
            _ if failure.shutting_down => {}
            // This failure says nothing about the voter here, which cannot write anyway.
            (Step::AskFencePeer, _) => {}
            // The role does not depend on these services. The agent reports them while they are down.
            (Step::StartRest, _) => {}
            // The fencing is tried again, and the fencer's history has the reason for the failure.
            (Step::FencePeer, _) => {}
            // A peer that does not answer may be down, which Pacemaker can confirm.
            (Step::StopPeer | Step::FetchLogs, FailureKind::Peer) => {
                self.knowledge.report = Asked::Silent(failure.error);
            }
            (_, FailureKind::Peer | FailureKind::Disk | FailureKind::Other) => {
                self.last_failure = Some((Task::Take(step.clone()), failure.why.clone()));
                if request == Request::Hold {
                    self.failure = Some(failure.why.clone());
                    self.reply_to_hold(HoldReply::Unhealthy(failure.why));
                }
            }
        }
    }

    fn schedule_observation(&mut self, o: &Observation, decision: &Decision, now: Moment) {
        if decision.settled && self.demotions.is_empty() {
            self.retry_at = None;
            self.retry_delay = SHORTEST_RETRY;
            self.last_failure = None;
        } else {
            if o.drbd.suspended.is_some() {
                self.retry_delay = SUSPENDED_RETRY;
            } else if o.request == Request::Hold && o.services != Services::Running && o.snap.busy {
                self.retry_delay = self.retry_delay.min(SNAPD_RETRY);
            }
            self.retry_later(now);
        }
    }

    /// Merges the observer's findings with the machine's cached answers, and drops the answers that are now stale.
    fn complete(&mut self, observed: Observed, config: &Config, now: Moment) -> Observation {
        let Observed {
            drbd,
            mount,
            mount_point,
            request,
            hold,
            failover_unit,
            shutting_down,
            epoch,
            volume_silent,
            handler_running,
            own_disconnect,
            mut journal,
            trust,
            databases,
            services,
            down,
            snap,
            standing,
            token,
            resolution,
            split_brain_reported,
        } = observed;
        // Distinguish a fresh mount from one left over after a release. Pacemaker is about to unmount the latter, so it
        // must not trigger the early takeover steps (`plan/ahead.rs`).
        if request != Request::None {
            self.was_unmounted = false;
        } else if mount == Mount::None {
            self.was_unmounted = true;
        }
        let another_hold = std::mem::replace(&mut self.hold, hold) != hold;
        if another_hold {
            self.waiting_since = None;
            // If the databases already run on the volume when a hold is first seen, the agent was restarted under a
            // running voter. Treat that voter as started; if it was still starting, only Pacemaker's timeout applies.
            let on_volume = |d: &Directories| d.leads == LinkTarget::ToVolume;
            self.started =
                services == Services::Running && token && databases.values().all(on_volume);
        }
        let before = std::mem::replace(&mut self.request, request);
        let another_request = before != request;
        self.set_ports_by_observation(&drbd, another_request);
        if before == Request::None {
            self.knowledge.set_primary(drbd.role == Role::Primary);
            if drbd.role != Role::Primary {
                self.knowledge.forget_peer_death();
            }
        }
        if another_request {
            // Clear the cached answers: the request may have changed because the peer has just died.
            let dead = self.knowledge.node == Asked::Answer(PeerNode::Down);
            let report = self.knowledge.lasting_report(drbd.connected);
            self.knowledge.forget();
            if (before, request) == (Request::None, Request::Hold) {
                // Answers from after the promotion of DRBD on this node stay valid.
                if dead {
                    self.knowledge.node = Asked::Answer(PeerNode::Down);
                    self.peer_is_off();
                }
                if let Some(report) = report {
                    self.knowledge.report = Asked::Answer(report);
                }
            }
            self.own_disk = None;
            self.retry_delay = SHORTEST_RETRY;
        }
        if another_hold || request != Request::Hold {
            // The last failure and the peer's silence timer apply to one hold only. One hold can replace another
            // between two observations, hence the check of `another_hold`.
            self.failure = None;
            self.knowledge.silent_since = None;
        }
        let rest = if services == Services::Running && token {
            self.down.update(down, now)
        } else {
            self.confirmed = false;
            self.down = DownServices::default();
            MissingServices::default()
        };
        if !(drbd.up_to_date && drbd.connected) {
            self.knowledge.forget_promotion();
        }
        let is_spare = request == Request::None
            && mount == Mount::None
            && services == Services::Running
            && token;
        self.set_counting(if is_spare {
            Counting::Spare
        } else if !self.confirmed || request != Request::Hold {
            Counting::None
        } else if drbd.suspended.is_some() || volume_silent {
            Counting::Excused
        } else {
            Counting::Running
        });
        if own_disconnect && drbd.seeking {
            self.actions.push_back(Action::ForgetOwnDisconnect);
        }
        let split_brain = match resolution {
            Known::Present(resolution) => Some(SplitBrain::Resolving(resolution.winner)),
            Known::Absent | Known::Unreadable(_) => {
                (split_brain_reported && !drbd.connected).then_some(SplitBrain::Reported)
            }
        };
        let waits = drbd.suspended == Some(Suspended::Fencing);
        self.knowledge.set_suspended(waits);
        let fence_peer = if !waits {
            FencePeer::Idle
        } else if handler_running {
            FencePeer::Running
        } else if self.knowledge.fence_peer_asked {
            FencePeer::Requested
        } else {
            FencePeer::Idle
        };
        if let Known::Present(epoch) = &epoch {
            let owned = VolumeOwner {
                epoch: epoch.epoch,
                owner: epoch.owner.clone(),
            };
            if journal.volume.as_ref() != Some(&owned) {
                self.actions.push_back(Action::NoteVolume(owned.clone()));
                journal.volume = Some(owned);
            }
        }
        self.share_doubts(&trust);
        let spare = request == Request::None && mount == Mount::None && drbd.role != Role::Primary;
        self.knowledge.track_unproven_epoch(&journal, &drbd, spare);
        let knowledge = &self.knowledge;
        let silent = knowledge
            .silent_since
            .is_some_and(|since| now.saturating_sub(since) >= config.peer.silent_timeout);
        Observation {
            node: self.node.clone(),
            peer: self.peer.clone(),
            own_disconnect: own_disconnect && drbd.alone,
            just_mounted: self.was_unmounted && mount != Mount::None,
            starting: request == Request::Hold && !self.started,
            drbd,
            mount,
            mount_point,
            request,
            failover_unit,
            shutting_down,
            epoch,
            volume_silent,
            fence_peer,
            journal,
            trust,
            databases,
            services,
            rest,
            snap,
            standing,
            token,
            confirmed: self.confirmed,
            health: self.reads.health.clone(),
            peer_report: knowledge.report.clone(),
            peer_node: knowledge.node.clone(),
            promotion: knowledge.promotion.clone(),
            unproven_epoch: knowledge.unproven_epoch,
            peer_stopped: knowledge.stopped,
            peer_silent_too_long: silent,
            peer_logs_fetched: knowledge.logs_fetched,
            split_brain,
            own_disk: self.own_disk.clone(),
            failure: self.failure.clone(),
            last_failure: self.last_failure.as_ref().map(|(_, why)| why.clone()),
            configuration: self.configuration_error.clone(),
            differences: knowledge.configuration.differences.clone(),
        }
    }

    /// Notifies the peer of a new doubt about the copies, because the peer may be the one that must not take over.
    /// Records the peer's own doubt here, so that it survives the peer's death.
    fn share_doubts(&mut self, trust: &Trust) {
        if trust.doubt.is_some() && trust.doubt != self.doubt {
            self.actions.push_back(Action::WakePeer);
        }
        self.doubt.clone_from(&trust.doubt);
        if let Asked::Answer(Report {
            doubt: Some(theirs),
            ..
        }) = &self.knowledge.report
        {
            if trust.is_new_doubt(theirs, [&self.node, &self.peer]) {
                self.actions.push_back(Action::NoteDoubt(theirs.clone()));
            }
        }
    }

    fn publish(&mut self, o: &Observation, decision: &Decision, doing: Option<Task>) {
        let voter = decision.state == State::PrimaryRunning;
        self.promised = voter;
        let report = Report {
            node: self.node.clone(),
            state: decision.state,
            epoch: o.journal.highest_epoch,
            voter,
            datastore_running: o.services.may_write() || o.token,
            wants_voter: o.request == Request::Hold,
            original_voter: original_voter(o.databases.values()),
            own_member: o.has_own_member(),
            logs: logs(o),
            fenced: self.fenced.clone(),
            doubt: o.trust.doubt.clone(),
            config: self.facts.clone(),
            peer_config_digest: self.knowledge.configuration.digest.clone(),
        };
        self.actions.push_back(Action::Publish(Box::new(Snapshot {
            observation: o.clone(),
            decision: decision.clone(),
            doing,
            report,
        })));
    }
}

/// The logs in this node's own directories, without those whose epoch an operator has given up.
fn logs(o: &Observation) -> BTreeMap<crate::Database, SpareLog> {
    let log = |(database, d): (&crate::Database, &Directories)| {
        let end = d.spare_log.end()?.clone();
        let epoch = *o.journal.spare_epoch.get(database)?;
        Some((*database, SpareLog { epoch, end }))
    };
    o.databases.iter().filter_map(log).collect()
}
