//! One call of a handler, from its start to its exit code.

use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Instant;

use two_node_ha_config::LossAction;
use two_node_ha_drbd::Decision;
use two_node_ha_events::Event;
use two_node_ha_fence::answer::{Answer, Code, Level};

use crate::clock::Clock;
use crate::handler::HandlerDefaults;
use crate::journal::{Journal, Record};
use crate::reboot;
use crate::root::Root;
use two_node_ha_drbd::request::HandlerRequest;

/// The exit code has not been decided yet.
const UNDECIDED: i32 = -1;

pub struct Call {
    /// The arguments and environment of the call.
    pub request: HandlerRequest,
    pub root: Root,
    /// When the call began, for deadlines.
    pub started: Instant,
    /// The time since then.
    pub clock: Clock,
    /// The event file's content at the start of the call, with its time.
    event: Event,
    /// The exit code, or [`UNDECIDED`].
    code: AtomicI32,
    /// Whether the node is reset instead of answering.
    reboots: AtomicBool,
    /// The exit code at the deadline, once the configured policy is known.
    fallback: OnceLock<Code>,
}

impl Call {
    pub fn new(request: HandlerRequest, root: Root) -> Self {
        let event = Event::new(request.handler.clone());
        let started = Instant::now();
        let clock = match root.simulates_time() {
            true => Clock::Simulated(Mutex::default()),
            false => Clock::Real(started),
        };
        Self {
            request,
            root,
            started,
            clock,
            event,
            code: AtomicI32::new(UNDECIDED),
            reboots: AtomicBool::new(false),
            fallback: OnceLock::new(),
        }
    }

    /// Sets the action configured for a loss handler such as `local-io-error`. A configured reboot happens even if this
    /// call times out or panics.
    pub fn set_loss_action(&self, action: LossAction) {
        let reboots = action == LossAction::Reboot;
        self.reboots.store(reboots, Ordering::SeqCst);
    }

    pub fn reboots(&self) -> bool {
        self.reboots.load(Ordering::SeqCst)
    }

    /// Ends the process with the decided exit code, or resets the node if that is configured.
    pub fn end(&self) -> ! {
        if self.reboots() {
            if let Err(why) = reboot::now(&self.root) {
                self.journal().send(&Record::new(Level::Critical, why));
            }
        }
        std::process::exit(self.code.load(Ordering::SeqCst));
    }

    /// Sets the exit code to use on a timeout or panic. Only the first call has an effect.
    pub fn fall_back_to(&self, code: Code) {
        let _ = self.fallback.set(code);
    }

    /// The fallback as an answer, with its reason.
    pub fn fallback(&self, decision: Decision, reason: String) -> Answer {
        let code = self.fallback.get().copied();
        let code = code.unwrap_or_else(|| self.request.handler.fallback());
        Answer::new(code, decision, reason)
    }

    /// Decides the exit code; returns false if another thread has decided it already.
    pub fn decide(&self, answer: &Answer) -> bool {
        let code = answer.code.number();
        self.code
            .compare_exchange(UNDECIDED, code, Ordering::SeqCst, Ordering::SeqCst)
            .is_ok()
    }

    /// The content of the event file, with the answer.
    pub fn event(&self, answer: &Answer, resource: Option<String>) -> Event {
        let request = &self.request;
        Event {
            resource: resource.or_else(|| request.resource.clone()),
            peer: request.peer.name(),
            minors: request.minors(),
            volumes: request.volume_numbers(),
            decision: answer.decision.clone(),
            exit_code: answer.code.number(),
            reason: answer.reason.clone(),
            duration_us: self
                .clock
                .elapsed()
                .as_micros()
                .try_into()
                .unwrap_or(u64::MAX),
            env: request.env.clone(),
            ..self.event.clone()
        }
    }

    pub fn journal(&self) -> Journal {
        Journal::open(&self.root)
    }
}

/// An error with its causes.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
