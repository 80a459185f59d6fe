//! The state machine of one node's agent, without I/O and without a clock.
//!
//! Inputs are what happened ([`Input`]), what was observed ([`Observed`]) and how a task ended, each with its time. The
//! outputs are [`Action`]s, one after the other, and, if there is none, the time of the next poll
//! ([`Machine::wakes_at`]). The agent that drives the machine has the threads, the clock and the disk, and decides
//! nothing: the same inputs give the same actions on any host.
//!
//! A turn is: observe, [plan](crate::plan), take the first step, and repeat until there is nothing to do but wait. The
//! node is not observed while a task runs; the next observation shows what changed meanwhile.

mod action;
mod down;
mod handlers;
mod input;
mod knowledge;
mod orders;
mod ports;
mod reads;
#[cfg(test)]
mod tests;
#[cfg(any(test, feature = "world"))]
pub mod timeless;
mod turn;
mod watches;

use std::collections::VecDeque;
use std::time::Duration;

use two_node_ha_config::Facts;

pub use action::{
    Action, HoldReply, Notice, PeerPorts, ReadPolicy, ReportedAnswers, Snapshot, Task,
};
use down::DownServices;
use handlers::DemotionRequest;
pub use handlers::MAX_LOSS_AGE;
pub use input::{Failure, FailureKind, FollowUp, Input, Moment, Observed, Outcome, Ticket};
use knowledge::{Knowledge, PeerConfiguration};
use orders::Order;
pub use orders::may_stop_for;
use ports::Ports;
use reads::Reads;

use crate::decision::{Decision, State};
use crate::observation::{Asked, Observation, Request};
use crate::record::{Doubt, Resolution};
use crate::split_brain::plan as resolve;
use crate::step::Step;

/// The initial retry delay. The delay doubles with each retry, up to the maximum.
const SHORTEST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(20);
/// How long the voter's start may wait for something that Pacemaker will not do during that start, such as mounting the
/// volume. This allows for an unmount in progress, which waits for DRBD, which in turn waits for the fence device.
/// After three failed starts Pacemaker tries the other node.
const START_TIMEOUT: Duration = Duration::from_secs(20);
/// The start time-out while DRBD does not report its state. Such a delay is normal on a busy node, and Pacemaker's
/// monitors have the same time-out.
const DRBD_TIMEOUT: Duration = Duration::from_secs(120);

/// The retry interval while I/O is suspended. If fence-peer has not started within this time, DRBD did not call it.
const SUSPENDED_RETRY: Duration = Duration::from_secs(5);
/// The longest retry interval while the voter's datastore waits for snapd, which does not announce the end of a change.
const SNAPD_RETRY: Duration = Duration::from_secs(2);

/// The task of the executor, with what is needed when it ends.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Work {
    /// A step, with the request and the reasons for which it was decided.
    Step {
        step: Step,
        request: Request,
        reasons: Vec<String>,
    },
    /// The databases are being stopped for the peer.
    StopForPeer(Ticket),
    /// A step of a split brain's resolution.
    Resolve {
        ticket: Ticket,
        step: resolve::Step,
        resolution: Box<Resolution>,
    },
    /// Pacemaker is being asked to demote this node, as the named handler wants.
    Demote(String),
}

impl Work {
    /// Whether the task has to end early because Pacemaker's request changed to `request`.
    fn yields_to(&self, request: Request) -> bool {
        match self {
            Self::Step { step, .. } => request != Request::Hold && step.gives_way(),
            // No need to interrupt: a release would stop the databases anyway.
            Self::StopForPeer(_) => false,
            // Copying a large volume takes a long time, and this node may be about to become the voter.
            Self::Resolve { step, .. } => {
                step.gives_way() && (request != Request::Hold || *step == resolve::Step::Copy)
            }
            Self::Demote(_) => request == Request::Release,
        }
    }

    /// Whether the task just waits for the local datastore to answer, and so hangs while the volume is suspended.
    fn waits_for_datastore(&self) -> bool {
        matches!(
            self,
            Self::Step {
                step: Step::ConfirmVoter,
                ..
            }
        )
    }

    /// Whether the task has to end early for a peer that is about to become the voter.
    fn yields_to_peer(&self) -> bool {
        match self {
            Self::Resolve { step, .. } => *step == resolve::Step::Copy,
            Self::Step { .. } | Self::StopForPeer(_) | Self::Demote(_) => false,
        }
    }
}

/// The state of a turn.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Turn {
    /// The machine waits for an input or for the next retry.
    Idle,
    /// An input has arrived, and an observation is the next action.
    ObservationDue,
    /// The observer is reading the node's state.
    Observing,
    /// The executor is carrying out a task.
    Executing(Work),
}

/// The state machine of one node's agent.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Machine {
    node: String,
    peer: String,
    knowledge: Knowledge,
    turn: Turn,
    /// Whether an input arrived since the observer began.
    input_meanwhile: bool,
    /// Whether DRBD began to suspend the volume's I/O since the observer began.
    suspended_meanwhile: bool,
    /// Whether the volume was observed unmounted, and Pacemaker has requested nothing since.
    was_unmounted: bool,
    /// The request that Pacemaker changed to since the observer began.
    request_meanwhile: Option<Request>,
    /// When the voter's start began to wait for a condition that may only be met after Pacemaker's start operation
    /// ends.
    waiting_since: Option<Moment>,
    /// Whether the voter has worked under this hold, so that Pacemaker does not wait for its start any more.
    started: bool,
    /// The observation and the decision before the last step of this turn. If the next observation and decision are the
    /// same, the step changed nothing observable, and would be taken forever.
    previous: Option<Box<(Observation, Decision)>>,
    /// Whether the last step of this turn failed. One more observation follows, so that the status shows the failure.
    step_failed: bool,
    orders: VecDeque<Order>,
    /// The handlers' requests to demote this node.
    demotions: VecDeque<DemotionRequest>,
    actions: VecDeque<Action>,
    /// Pacemaker's request at the last observation, and the number of its hold.
    request: Request,
    hold: Option<u64>,
    /// The state of the last decision.
    state: Option<State>,
    /// Whether this node currently reports itself to the peer as a running voter.
    promised: bool,
    /// Whether the voter here was confirmed to work since its services started.
    confirmed: bool,
    reads: Reads,
    down: DownServices,
    /// Whether connections to the databases' ports on the peer are refused, and why.
    ports: Ports,
    /// Why this node had its peer fenced, if it did.
    fenced: Option<String>,
    /// Why the peer had this node fenced, as it was last logged.
    logged_fencing: Option<String>,
    /// The failed write to this node's own disk during a release, with its cause. Reset with each new request and each
    /// retry.
    own_disk: Option<String>,
    /// Why the last attempt to become the voter failed. Reset when the hold ends.
    failure: Option<String>,
    /// Why the copies of the volume may differ, as last observed.
    doubt: Option<Doubt>,
    /// The last failed task and its error. Cleared when that task succeeds, or nothing is left to do.
    last_failure: Option<(Task, String)>,
    /// When to observe again if no input arrives; `None` if there is nothing to do or wait for.
    retry_at: Option<Moment>,
    /// The backoff delay to use when the next retry is scheduled.
    retry_delay: Duration,
    /// The facts of this node's configuration that are compared with the peer's.
    facts: Facts,
    /// The error in this node's configuration, in words.
    configuration_error: Option<String>,
}

impl Machine {
    /// The machine of an agent that has just started. The first action is an observation. The peer receives `facts`,
    /// which describe this node's configuration.
    #[must_use]
    pub fn new(node: &str, peer: &str, facts: Facts) -> Self {
        Self {
            node: node.to_owned(),
            peer: peer.to_owned(),
            knowledge: Knowledge::default(),
            turn: Turn::ObservationDue,
            was_unmounted: false,
            input_meanwhile: false,
            suspended_meanwhile: false,
            request_meanwhile: None,
            waiting_since: None,
            started: false,
            previous: None,
            step_failed: false,
            orders: VecDeque::new(),
            demotions: VecDeque::new(),
            actions: VecDeque::new(),
            request: Request::None,
            hold: None,
            state: None,
            promised: false,
            confirmed: false,
            reads: Reads::default(),
            down: DownServices::default(),
            ports: Ports::default(),
            fenced: None,
            logged_fencing: None,
            own_disk: None,
            failure: None,
            doubt: None,
            last_failure: None,
            retry_at: None,
            retry_delay: SHORTEST_RETRY,
            facts,
            configuration_error: None,
        }
    }

    /// Sets the error in the configuration that the agent runs with, in words.
    pub fn set_configuration_error(&mut self, error: Option<String>) {
        self.configuration_error = error;
    }

    /// Processes an input.
    pub fn handle(&mut self, input: Input, now: Moment) {
        match input {
            Input::Changed => {}
            Input::LinkChanged => {
                self.knowledge.forget_promotion();
                self.retry_delay = SHORTEST_RETRY;
            }
            Input::Suspended => {
                self.retry_delay = SHORTEST_RETRY;
                match &self.turn {
                    // The running observation may predate the suspension.
                    Turn::Observing => self.suspended_meanwhile = true,
                    // Interrupt the task: if the first fence-peer call fails, the agent can trigger another only after
                    // this task has ended.
                    Turn::Executing(work) if work.waits_for_datastore() => {
                        self.actions.push_back(Action::Interrupt);
                    }
                    Turn::Executing(_) | Turn::Idle | Turn::ObservationDue => {}
                }
            }
            Input::PeerAlive => {
                if !self.peer_is_alive() {
                    // The peer is already known to be alive, so no new observation is needed.
                    return;
                }
            }
            Input::WokenByPeer => {
                self.peer_is_alive();
                self.knowledge.forget();
                self.retry_delay = SHORTEST_RETRY;
            }
            Input::PeerConfiguration(theirs) => {
                self.peer_is_alive();
                self.knowledge.configuration = PeerConfiguration::compare(&self.facts, &theirs);
            }
            Input::PeerAnswered(answer) => self.peer_answered(answer, now),
            Input::PacemakerAnswered(answer) => {
                self.knowledge.asking_pacemaker = false;
                self.set_ports_by_pacemaker(&answer);
                self.knowledge.node = into_asked(answer);
                self.knowledge.end_silence_of_absent_peer();
            }
            Input::PromotionAnswered { round, answer } => {
                self.knowledge.asking_promotion = false;
                if round == self.knowledge.round {
                    self.knowledge.promotion = into_asked(answer);
                }
            }
            Input::StopSpare {
                ticket,
                node,
                epoch,
            } => {
                self.peer_is_alive();
                // Stop reporting this node as a voter until the request is answered, whatever the answer is.
                self.retract();
                self.retry_delay = SHORTEST_RETRY;
                if matches!(&self.turn, Turn::Executing(work) if work.yields_to_peer()) {
                    self.actions.push_back(Action::Interrupt);
                }
                self.orders.push_back(Order::StopSpare {
                    ticket,
                    node,
                    epoch,
                });
            }
            Input::Resolve {
                ticket,
                step,
                resolution,
            } => {
                self.retry_delay = SHORTEST_RETRY;
                self.orders.push_back(Order::Resolve {
                    ticket,
                    step,
                    resolution,
                });
            }
            Input::RequestChanged(request) => {
                self.retry_delay = SHORTEST_RETRY;
                self.set_ports_by_request(request);
                match &self.turn {
                    // The running observation may still show the previous request.
                    Turn::Observing => self.request_meanwhile = Some(request),
                    Turn::Executing(work) if work.yields_to(request) => {
                        self.actions.push_back(Action::Interrupt);
                    }
                    Turn::Executing(_) | Turn::Idle | Turn::ObservationDue => {}
                }
            }
            Input::DatastoreAnswered {
                round,
                answer,
                elsewhere,
            } => {
                if !self.datastore_answered(round, answer) && !elsewhere {
                    return;
                }
            }
            Input::WatchesAnswered { round, answer } => {
                if !self.watches_answered(round, answer) {
                    return;
                }
            }
            Input::HandlerCalled {
                ticket,
                handler,
                follow_up,
                age,
            } => self.handler_called(ticket, handler, follow_up, (age, now)),
        }
        match self.turn {
            Turn::Idle => self.turn = Turn::ObservationDue,
            // The change may have come too late for this observation.
            Turn::Observing => self.input_meanwhile = true,
            // An observation follows anyway.
            Turn::ObservationDue | Turn::Executing(_) => {}
        }
    }

    /// The next action, if there is one.
    pub fn poll(&mut self, now: Moment) -> Option<Action> {
        if let Some(action) = self.actions.pop_front() {
            return Some(action);
        }
        match self.turn {
            Turn::Observing | Turn::Executing(_) => None,
            Turn::Idle if self.retry_at.is_some_and(|at| at <= now) => {
                self.expire_answers();
                self.turn = Turn::ObservationDue;
                self.poll(now)
            }
            Turn::Idle if self.down.wakes_at().is_some_and(|at| at <= now) => {
                // This retry concerns only services on this node, so the answers of the peer and of Pacemaker stay
                // valid.
                self.turn = Turn::ObservationDue;
                self.poll(now)
            }
            Turn::Idle => None,
            Turn::ObservationDue => {
                self.turn = Turn::Observing;
                self.input_meanwhile = false;
                self.suspended_meanwhile = false;
                self.request_meanwhile = None;
                Some(Action::Observe)
            }
        }
    }

    /// When to [`poll`](Self::poll) again without an input. `None` if the node is settled and every service runs, and
    /// while the observer or the executor is busy.
    #[must_use]
    pub fn wakes_at(&self) -> Option<Moment> {
        match self.turn {
            Turn::Idle => self.retry_at.into_iter().chain(self.down.wakes_at()).min(),
            Turn::ObservationDue | Turn::Observing | Turn::Executing(_) => None,
        }
    }

    /// Whether the machine only waits for an input or for the next retry.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.turn == Turn::Idle
    }

    /// Refreshes the cached answers when the retry timer fires. A spare keeps the voter's old report until the new one
    /// arrives; otherwise its state would flap, and each retry would add a log line.
    fn expire_answers(&mut self) {
        self.own_disk = None;
        match (self.request, &self.knowledge.report) {
            (Request::None, Asked::Answer(_)) => {
                self.ask_peer();
                self.knowledge.forget_promotion();
            }
            (Request::None, Asked::NotYet | Asked::Silent(_)) => {
                // Pacemaker's answer also stays valid until the new one arrives. A waiting node thus already has an
                // answer when it gets the volume.
                let node = std::mem::take(&mut self.knowledge.node);
                self.knowledge.forget();
                if node != Asked::NotYet {
                    self.knowledge.node = node;
                    self.ask_pacemaker();
                }
            }
            (Request::Hold | Request::Release, _) => self.knowledge.forget(),
        }
    }

    fn retry_later(&mut self, now: Moment) {
        if self.retry_at.is_none_or(|at| at <= now) {
            self.retry_at = Some(now + self.retry_delay);
            self.retry_delay = (self.retry_delay * 2).min(LONGEST_RETRY);
        }
    }

    fn reply_to_hold(&mut self, reply: HoldReply) {
        self.actions.push_back(Action::ReplyToHold(reply));
    }

    fn retract(&mut self) {
        self.promised = false;
        self.actions.push_back(Action::Retract);
    }

    /// Asks the peer for its report, unless that is under way.
    fn ask_peer(&mut self) {
        if !std::mem::replace(&mut self.knowledge.asking_peer, true) {
            self.knowledge.peer_asked();
            self.actions.push_back(Action::AskPeer);
        }
    }

    fn ask_pacemaker(&mut self) {
        if !std::mem::replace(&mut self.knowledge.asking_pacemaker, true) {
            self.actions.push_back(Action::AskPacemaker);
        }
    }

    fn ask_promotion(&mut self) {
        if !std::mem::replace(&mut self.knowledge.asking_promotion, true) {
            let round = self.knowledge.round;
            self.actions.push_back(Action::AskPromotion { round });
        }
    }

    fn peer_answered(&mut self, answer: Result<Box<crate::report::Report>, String>, now: Moment) {
        self.knowledge.asking_peer = false;
        let report = match answer {
            Ok(mut report) => {
                // Compare the configuration even if the report has an unexpected node name, because names are part of
                // the comparison. Move it out of the report, which is cloned into every observation: only the
                // differences are needed later.
                let theirs = std::mem::take(&mut report.config);
                self.knowledge.configuration = PeerConfiguration::compare(&self.facts, &theirs);
                self.log_own_fencing(report.fenced.as_deref());
                if report.node == self.peer {
                    self.peer_is_alive();
                    Asked::Answer(*report)
                } else {
                    Asked::Silent(format!("a node named {} answers in its place", report.node))
                }
            }
            Err(why) => Asked::Silent(why),
        };
        self.knowledge.set_report(report);
        match &self.knowledge.report {
            Asked::Answer(_) | Asked::NotYet => self.knowledge.silent_since = None,
            Asked::Silent(_) => {
                self.knowledge.silent_since.get_or_insert(now);
            }
        }
    }

    /// Logs why this node was fenced. A fenced node cannot record the reason, so the peer reports it once the node is
    /// back.
    fn log_own_fencing(&mut self, why: Option<&str>) {
        if let Some(why) = why.filter(|why| self.logged_fencing.as_deref() != Some(*why)) {
            self.actions
                .push_back(Action::Log(Notice::WasFenced(why.to_owned())));
            self.logged_fencing = Some(why.to_owned());
        }
    }
}

fn into_asked<T>(answer: Result<T, String>) -> Asked<T> {
    match answer {
        Ok(answer) => Asked::Answer(answer),
        Err(why) => Asked::Silent(why),
    }
}
