//! The end of a call: the event file for the agent, the record in the journal, the exit code. Only the first thread
//! that answers does this.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use two_node_ha_drbd::Decision;
use two_node_ha_events::Event;
use two_node_ha_fence::answer::{Answer, Level};
use two_node_ha_node::EVENTS;

use crate::call::{Call, chain};
use crate::handler::HandlerDefaults;
use crate::journal::{Journal, Record};
use crate::settings::Settings;
use crate::{alert, evidence};

/// How long writing the event file may take after the deadline: a disk that hangs must not delay the answer.
const GRACE: Duration = Duration::from_millis(500);

/// Answers: writes the journal record, the evidence and the event file, runs the alerts, and exits.
pub fn finish(call: &Arc<Call>, answer: &Answer, settings: &Settings) -> ! {
    if !call.decide(answer) {
        // The watchdog is answering, and ends the process.
        loop {
            thread::park();
        }
    }
    let event = call.event(answer, settings.resource_of(&call.request));
    let journal = call.journal();
    // The record is sent first: it does not wait for a disk, and a split brain is reported at once.
    journal.send(&record(
        call,
        &event,
        answer.level,
        settings.problem.as_deref(),
    ));
    if call.reboots() {
        journal.send_to_kernel(&Record::new(answer.level, answer.reason.clone()));
        // Limit the wait: the event directory may be on the disk that has just failed.
        write_event_within_grace(call, event);
        call.end();
    }
    // The evidence is written before the event file, because the event makes the agent extend the evidence.
    let evidence = answer.evidence.then(|| evidence::keep(&call.root, &event));
    let evidence = match evidence {
        Some(Err(error)) => {
            let text = format!("no evidence of {}: {}", event.handler, chain(&error));
            journal.send(&Record::new(Level::Error, text));
            None
        }
        Some(Ok(path)) => Some(path),
        None => None,
    };
    let written = write_event(call, &journal, &event);
    if answer.alert {
        let files = alert::Files {
            event: written.as_deref(),
            evidence: evidence.as_deref(),
        };
        alert::all(&call.root, settings, &event, &files, &mut |text| {
            journal.send(&Record::new(Level::Error, text));
        });
    }
    call.end();
}

/// The deadline has passed: answers the fallback, or lets an answer finish that was decided in time.
pub fn on_deadline(call: &Arc<Call>, allowed: Duration) -> ! {
    let reason = format!(
        "no answer within {:.1} s (the deadline of this handler): answered the safe code instead",
        allowed.as_secs_f64()
    );
    let answer = call.fallback(Decision::Deadline, reason);
    if call.decide(&answer) {
        answer_fallback(call, &answer);
    }
    // The answer was decided in time, but the event file or an alert still delays it.
    thread::sleep(GRACE);
    call.end();
}

/// A thread has panicked: answers the fallback. This function must not panic.
pub fn on_panic(call: &Arc<Call>, what: &str) -> ! {
    let reason = format!("a bug in two-node-ha-hook, please report it: {what}");
    let answer = call.fallback(Decision::Bug, reason);
    if call.decide(&answer) {
        answer_fallback(call, &answer);
    }
    call.end();
}

fn answer_fallback(call: &Arc<Call>, answer: &Answer) -> ! {
    let event = call.event(answer, None);
    let journal = call.journal();
    journal.send(&record(call, &event, answer.level, None));
    write_event_within_grace(call, event);
    call.end();
}

/// Writes the event file in a thread of its own: the fault behind the time-out or the reported loss may also block this
/// write.
fn write_event_within_grace(call: &Arc<Call>, event: Event) {
    let (done, kept) = mpsc::channel();
    let writing = Arc::clone(call);
    let started = thread::Builder::new().spawn(move || {
        write_event(&writing, &writing.journal(), &event);
        let _ = done.send(());
    });
    if started.is_ok() {
        // Wait longer under test: the tests check the event file, and parallel tests slow the disk down.
        let tested = !call.root.is_real();
        let _ = kept.recv_timeout(if tested { GRACE * 60 } else { GRACE });
    }
}

/// Writes the event file. If this fails, the journal still has its whole content.
fn write_event(call: &Call, journal: &Journal, event: &Event) -> Option<PathBuf> {
    match two_node_ha_events::write(&call.root.path(EVENTS), event) {
        Ok(path) => Some(path),
        Err(error) => {
            let text = format!(
                "the agent will not be notified of {} of {}: {}",
                event.handler,
                call.request.subject(),
                chain(&error)
            );
            journal.send(&Record::new(Level::Error, text));
            None
        }
    }
}

fn record(call: &Call, event: &Event, level: Level, config: Option<&str>) -> Record {
    let request = &call.request;
    let about = event.resource.clone().unwrap_or_else(|| request.subject());
    let peer = event
        .peer
        .as_deref()
        .map(|peer| format!(" (peer {peer})"))
        .unwrap_or_default();
    let text = format!("{} of {about}{peer}: {}", event.handler, event.reason);
    let list = |numbers: &[u32]| {
        numbers
            .iter()
            .map(u32::to_string)
            .collect::<Vec<_>>()
            .join(" ")
    };
    // DRBD often names the nodes only by number or address: each field is recorded if it is known.
    Record::new(level, text)
        .field("MESSAGE_ID", request.handler.message_id())
        .field("TWO_NODE_HA_HANDLER", event.handler.as_str())
        .field(
            "TWO_NODE_HA_RESOURCE",
            event.resource.as_deref().unwrap_or_default(),
        )
        .field(
            "TWO_NODE_HA_PEER",
            event.peer.as_deref().unwrap_or_default(),
        )
        .field("TWO_NODE_HA_MINORS", &list(&event.minors))
        .field("TWO_NODE_HA_VOLUMES", &list(&event.volumes))
        .field("TWO_NODE_HA_DECISION", event.decision.as_str())
        .field("TWO_NODE_HA_EXIT_CODE", &event.exit_code.to_string())
        .field("TWO_NODE_HA_DURATION_US", &event.duration_us.to_string())
        .field("TWO_NODE_HA_PROBLEMS", &request.problems.join("; "))
        .field("TWO_NODE_HA_CONFIG", config.unwrap_or_default())
}
