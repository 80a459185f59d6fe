//! Requests from the peer or from the operator's command, whose sender waits for an answer.

use std::collections::VecDeque;

use super::action::{Action, Notice, Task};
use super::input::{Failure, FailureKind, Outcome, Ticket};
use super::{Machine, SHORTEST_RETRY, Work};
use crate::observation::{Known, Observation, Request};
use crate::record::Resolution;
use crate::split_brain::admission::{self, Admission, LocalState};
use crate::split_brain::plan as resolve;

/// A queued command from the peer or the operator.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Order {
    /// Stop the databases for the peer, whose volume has this epoch.
    StopSpare {
        ticket: Ticket,
        node: String,
        epoch: u64,
    },
    /// Take a step of a split brain's resolution.
    Resolve {
        ticket: Ticket,
        step: resolve::Step,
        resolution: Box<Resolution>,
    },
}

impl Machine {
    /// Answers queued orders until one needs a task, and returns that task.
    ///
    /// During a release, split-brain steps stay queued instead of being refused. The two often coincide: when the nodes
    /// reconnect, Pacemaker stops the resources that it finds active on both, just as a resolution begins.
    pub(super) fn next_task(
        &mut self,
        o: &Observation,
        noted: (&Known<Resolution>, bool),
    ) -> Option<(Work, Task)> {
        let leaves = o.request == Request::Release;
        let mut stays = VecDeque::new();
        let mut due = None;
        while due.is_none() {
            let Some(order) = self.orders.pop_front() else {
                break;
            };
            if leaves && matches!(order, Order::Resolve { .. }) {
                stays.push_back(order);
            } else {
                due = self.begin_order(order, o, noted);
            }
        }
        stays.append(&mut self.orders);
        self.orders = stays;
        due
    }

    /// Returns the task that carries out the order. An order that needs no task is answered at once.
    fn begin_order(
        &mut self,
        order: Order,
        o: &Observation,
        noted: (&Known<Resolution>, bool),
    ) -> Option<(Work, Task)> {
        let (noted, reported) = noted;
        let here = LocalState::of(o, noted, reported);
        match order {
            Order::StopSpare {
                ticket,
                node,
                epoch,
            } => {
                if let Err(why) = may_stop_for(
                    (&self.node, &self.peer, o.request),
                    (&node, epoch),
                    o.journal.highest_epoch,
                ) {
                    self.answer(ticket, Err(why));
                    return None;
                }
                self.actions.push_back(Action::Log(Notice::StopsForPeer));
                self.confirmed = false;
                // The peer's last report predates this request. Only a new report may restart the spare.
                self.knowledge.forget();
                Some((Work::StopForPeer(ticket), Task::StopForPeer))
            }
            Order::Resolve {
                ticket,
                step,
                resolution,
            } => match admission::may_take(here, &step, &resolution) {
                Ok(Admission::Due) => {
                    let task = Task::Resolve(step.clone(), resolution.clone());
                    let work = Work::Resolve {
                        ticket,
                        step,
                        resolution,
                    };
                    Some((work, task))
                }
                Ok(Admission::Taken) => {
                    self.answer(ticket, Ok(()));
                    None
                }
                Err(why) => {
                    self.answer(ticket, Err(why));
                    None
                }
            },
        }
    }

    fn answer(&mut self, ticket: Ticket, answer: Result<(), String>) {
        self.actions.push_back(Action::Answer(ticket, answer));
    }

    /// Answers the peer, once the databases are stopped or could not be.
    pub(super) fn stopped_for_peer(&mut self, ticket: Ticket, result: Result<Outcome, Failure>) {
        match &result {
            Ok(_) => self.actions.push_back(Action::DatabasesStopped),
            Err(failure) => {
                let step = Task::Take(crate::step::Step::StopServices);
                self.last_failure = Some((step, failure.why.clone()));
            }
        }
        self.answer(ticket, result.map(drop).map_err(|failure| failure.why));
    }

    /// Answers the command, once the step is taken or could not be.
    pub(super) fn resolved(
        &mut self,
        (ticket, step, resolution): (Ticket, resolve::Step, Box<Resolution>),
        result: Result<Outcome, Failure>,
    ) {
        // The step may have changed what this node waits for, and the peer's last report may belong to an epoch that is
        // given up.
        self.knowledge.forget();
        self.retry_delay = SHORTEST_RETRY;
        if matches!(step, resolve::Step::Forget(_)) {
            self.knowledge.unproven_epoch = None;
        }
        let gave_way = matches!(&result, Err(failure) if failure.kind == FailureKind::Interruption);
        if gave_way {
            // The step ended early for a more urgent task, and begins anew after that.
            self.orders.push_back(Order::Resolve {
                ticket,
                step,
                resolution,
            });
            return;
        }
        self.answer(ticket, result.map(drop).map_err(|failure| failure.why));
    }
}

/// Whether `here` stops its databases because `node` is about to become the voter of a volume of `epoch`. `peer` is the
/// peer of `here`, `request` is Pacemaker's request to `here`, and `highest` is the highest epoch that `here` knows.
///
/// # Errors
/// The reason why `here` refuses to stop its databases.
pub fn may_stop_for(
    (here, peer, request): (&str, &str, Request),
    (node, epoch): (&str, u64),
    highest: u64,
) -> Result<(), String> {
    if node != peer {
        return Err(format!(
            "{node} is not the peer of {here}, which is {peer}: compare [[node]] of /etc/two-node-ha.toml on \
             both nodes"
        ));
    }
    if request == Request::Hold {
        return Err(format!(
            "Pacemaker has given the voter role to {here} and not to {node}"
        ));
    }
    if epoch < highest {
        return Err(format!(
            "{node} has epoch {epoch}, and {here} knows epoch {highest}: the volume there is an older \
             copy"
        ));
    }
    Ok(())
}
