//! Drives the planner's machine: carries out its actions one after the other, and returns their results to it. Nothing
//! is decided here.

use two_node_ha_planner::State;
use two_node_ha_planner::machine::{Action, HoldReply, Input, Notice, Snapshot, Ticket};
use two_node_ha_protocol::control::Response;

use super::worker::{Job, JobResult};
use super::{Daemon, reporting};

impl Daemon {
    /// Carries out actions until the machine has none: then it waits for a message, the worker or the clock.
    pub fn turn(&mut self) {
        loop {
            // Pacemaker may have asked for something else in the meantime.
            self.drain_messages();
            // An agent that is about to end starts no new job, but may still have to interrupt the current one.
            if self.result.is_some() && !self.busy {
                return;
            }
            match self.machine.poll((self.clock)()) {
                None => return,
                Some(action) => self.execute(action),
            }
        }
    }

    /// Handles the result of a job.
    pub(super) fn finish_job(&mut self, result: JobResult) {
        self.notify.alive();
        let now = (self.clock)();
        match result {
            JobResult::Observed(observed) => {
                self.busy = false;
                self.machine.observed(*observed, &self.config, now);
            }
            JobResult::Executed(result) => {
                self.busy = false;
                self.machine.done(result, now);
            }
            // An answer to an operator does not complete the job that the loop is waiting for.
            JobResult::Answered(ticket, answer) => {
                self.answer(ticket, answer);
                self.machine.handle(Input::Changed, now);
            }
        }
    }

    /// Answers a caller. A caller that has disconnected is ignored: the work is done anyway.
    fn answer(&mut self, ticket: Ticket, answer: Result<(), String>) {
        if let Some(reply) = self.replies.remove(&ticket) {
            let _ = reply.send(answer);
        }
    }

    fn start_job(&mut self, job: Job) {
        debug_assert!(
            !self.busy,
            "{job:?} was requested while another job is running"
        );
        self.busy = true;
        self.jobs.add(job);
    }

    fn execute(&mut self, action: Action) {
        match action {
            Action::Observe => self.start_job(Job::Observe),
            Action::Execute(task) => {
                // Clear the previous task's interrupt. No interrupt for this task is lost: if the hold has ended since
                // the observation, that message is still queued and sets the flag again.
                self.interrupt.set(false);
                self.start_job(Job::Execute(task));
            }
            Action::Interrupt => self.interrupt.set(true),
            Action::AskPeer => self.questions.ask_peer(),
            Action::AskPacemaker => self.questions.ask_pacemaker(),
            Action::AskPromotion { round } => self.questions.ask_promotion(round),
            Action::WakePeer => self.questions.wake_peer(),
            Action::CompleteEvidence => self.questions.complete_evidence(),
            Action::ReplyToHold(HoldReply::Working) => self.shared.tell_holder(&Response::Working),
            Action::ReplyToHold(HoldReply::Unhealthy(reason)) => {
                self.shared.tell_holder(&Response::Unhealthy { reason });
            }
            Action::ReplyToHold(HoldReply::Released) => {
                tracing::info!("the volume is free");
                self.shared.report_released();
            }
            Action::NoteDoubt(doubt) => self.jobs.add(Job::NoteDoubt(doubt)),
            Action::NoteVolume(owned) => self.jobs.add(Job::NoteVolume(owned)),
            Action::ForgetOwnDisconnect => self.jobs.add(Job::ForgetOwnDisconnect),
            Action::HandlerDone(ticket) => {
                if let Some(pending) = self.handler_events.remove(&ticket) {
                    if let Err(error) = pending.ack() {
                        tracing::warn!("an event of a hook cannot be removed: {error}");
                    }
                }
            }
            Action::ReadDatastore(policy) => self.datastore_monitor.set(policy),
            Action::PeerPorts(ports) => self.ports.set(ports),
            Action::Publish(snapshot) => self.publish(*snapshot),
            Action::Retract => self.shared.retract_voter(),
            Action::DatabasesStopped => self.shared.mark_databases_stopped(),
            Action::Answer(ticket, answer) => self.answer(ticket, answer),
            Action::Log(notice) => self.log_notice(&notice),
        }
    }

    fn log_notice(&self, notice: &Notice) {
        let peer = &self.peer;
        match notice {
            Notice::NothingChanged(steps) => tracing::error!(
                steps = ?steps,
                "the last step had no visible effect; waiting before the next try"
            ),
            Notice::WasFenced(why) => {
                tracing::warn!(
                    "{peer} has had this node fenced: {}",
                    reporting::one_line(why)
                );
            }
            Notice::StopsForPeer => {
                tracing::info!("{peer} is about to be the voter; stopping here")
            }
            Notice::TooLate(handler) => tracing::warn!(
                handler,
                "{handler} ran too long ago to demote this node for it"
            ),
            Notice::NotPrimary(handler) => tracing::warn!(
                handler,
                "{handler}: this node is not primary any more; nothing to demote"
            ),
        }
    }

    fn publish(&mut self, snapshot: Snapshot) {
        if snapshot.doing.is_none() {
            self.reporting.report_decision(&snapshot.decision);
        }
        self.notify.status(&reporting::status_line(&snapshot));
        let status = reporting::status(&snapshot);
        let epoch = Some(status.epoch);
        if status.settled
            && status.state == State::PrimaryRunning
            && self.recorded_takeover != epoch
        {
            self.recorded_takeover = epoch;
            self.questions.record_takeover(status.epoch);
        }
        let spare = status.settled && status.state == State::SecondaryRunning;
        if spare && !std::mem::replace(&mut self.was_spare, spare) {
            self.questions.clear_failures();
        }
        self.was_spare = spare;
        let Snapshot {
            observation,
            decision,
            doing: _,
            report,
        } = snapshot;
        self.shared.publish(status, (observation, decision), report);
    }
}
