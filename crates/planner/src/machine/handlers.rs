//! The state machine's reaction to calls of DRBD's handlers.

use std::time::Duration;

use super::action::{Action, Notice, Task};
use super::input::{FollowUp, Moment, Ticket};
use super::{Machine, Work};
use crate::observation::{Observation, Request, Role};

/// Maximum age of a handler's loss report that still justifies demoting the current primary.
pub const MAX_LOSS_AGE: Duration = Duration::from_secs(600);

/// A handler's request to demote this node.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct DemotionRequest {
    ticket: Ticket,
    handler: String,
    /// Until when the request is valid.
    pub(super) expires_at: Moment,
    /// When to try the demotion next.
    pub(super) due_at: Moment,
}

impl Machine {
    pub(super) fn handler_called(
        &mut self,
        ticket: Ticket,
        handler: String,
        follow_up: FollowUp,
        (age, now): (Duration, Moment),
    ) {
        match follow_up {
            FollowUp::Nothing => self.handler_done(ticket),
            FollowUp::Evidence => {
                self.actions.push_back(Action::CompleteEvidence);
                self.handler_done(ticket);
            }
            FollowUp::Demotion => match MAX_LOSS_AGE.checked_sub(age) {
                Some(left) => self.demotions.push_back(DemotionRequest {
                    ticket,
                    handler,
                    expires_at: now + left,
                    due_at: now,
                }),
                None => {
                    self.actions
                        .push_back(Action::Log(Notice::TooLate(handler)));
                    self.handler_done(ticket);
                }
            },
        }
    }

    fn handler_done(&mut self, ticket: Ticket) {
        self.actions.push_back(Action::HandlerDone(ticket));
    }

    /// Returns the demotion that is due, if any. Drops expired demotion requests, and all of them if this node is
    /// already secondary. They stay queued while DRBD's role is unknown, and during a release.
    pub(super) fn due_demotion(&mut self, o: &Observation, now: Moment) -> Option<(Work, Task)> {
        while let Some(late) = self
            .demotions
            .iter()
            .position(|request| request.expires_at < now)
        {
            if let Some(DemotionRequest {
                ticket, handler, ..
            }) = self.demotions.remove(late)
            {
                self.actions
                    .push_back(Action::Log(Notice::TooLate(handler)));
                self.handler_done(ticket);
            }
        }
        match o.drbd.role {
            Role::Primary => {}
            Role::Secondary => {
                while let Some(DemotionRequest {
                    ticket, handler, ..
                }) = self.demotions.pop_front()
                {
                    self.actions
                        .push_back(Action::Log(Notice::NotPrimary(handler)));
                    self.handler_done(ticket);
                }
            }
            Role::Unknown => return None,
        }
        if o.request == Request::Release {
            return None;
        }
        let due = self
            .demotions
            .iter()
            .find(|request| request.due_at <= now)?;
        let handler = due.handler.clone();
        Some((Work::Demote(handler.clone()), Task::Demote(handler)))
    }

    /// Completes all queued demotion requests: one demotion satisfies them all.
    pub(super) fn demoted(&mut self) {
        while let Some(request) = self.demotions.pop_front() {
            self.handler_done(request.ticket);
        }
    }

    /// Delays all requests, because Pacemaker was not reached, or refused.
    pub(super) fn demotion_failed(&mut self, now: Moment) {
        self.retry_later(now);
        let at = self.retry_at.unwrap_or(now);
        for request in &mut self.demotions {
            request.due_at = request.due_at.max(at);
        }
    }
}
