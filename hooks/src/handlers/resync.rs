//! The handlers before and after a resync.

use std::time::{Duration, Instant};

use two_node_ha_config::{Config, NoCopyPolicy};
use two_node_ha_copies::postponed::{Postponed, When};
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_copies::{Cleanup, Copies, Limits, LocalDisk, Protection, Refused};
use two_node_ha_drbd::lead::Lead;
use two_node_ha_drbd::{Decision, DiskState, Handler, ReadOnly};
use two_node_ha_node::Paths;

use super::lead;
use super::volume::config_of_volume;
use crate::call::Call;
use crate::settings::Settings;
use two_node_ha_fence::answer::{Answer, Code, Level, ResyncCode};

/// Maximum time reserved for delivering the answer.
const ANSWER_MARGIN: Duration = Duration::from_secs(1);
/// The time reserved for the answer is also limited to the deadline divided by this number.
const ANSWER_FRACTION: u32 = 10;

const ABOUT: &str = "this node's data is about to be overwritten by the peer's";

/// Marks the copy of a resync's target as [`Unconfirmed`], or returns the refusal of the resync. This reads no disk: at
/// the deadline the resync begins, whatever has been done by then.
pub fn mark_target(call: &Call) -> Result<(), Answer> {
    if call.request.handler != Handler::BeforeResyncTarget {
        return Ok(());
    }
    let paths = Paths::rooted(call.root.dir().to_owned()).for_minor(call.request.minors().pop());
    Unconfirmed::new(&paths.run_of_volume()).mark("resync").map_err(|why| {
        let reason = format!(
            "{ABOUT}, and nothing would keep this node from taking over too early: {why}. The resync is refused and \
             the connection dropped. Fix the cause, then `drbdadm connect` the resource"
        );
        Answer::new(Code::Resync(ResyncCode::Refuse), Decision::Refuse, reason).with_level(Level::Error)
    })
}

/// This node's data is about to be overwritten by the peer's. A protected copy is made first; if that fails,
/// `hooks.no_copy` decides whether the resync proceeds.
///
/// This node's receiver is blocked until the handler answers, and with it the primary's writes. So the resync is
/// [`Postponed`] where possible.
pub fn before_target(call: &Call, settings: &Settings) -> Answer {
    let paths = settings.paths(&call.root);
    let postponed = Postponed::new(&paths.run_of_volume());
    if postponed.is_under_way() {
        return answer_postponed();
    }
    let policy = settings.no_copy();
    let config = match config_of_volume(call, settings) {
        Ok(config) => config,
        Err(why) => return answer_without_copy(policy, &why),
    };
    let copies = copies(call, config);
    let until = until(call, settings);
    let refuse = policy == NoCopyPolicy::Refuse;
    let disk = local_disk(call, config, until);
    let is_empty = disk.state == Some(DiskState::Inconsistent);
    if is_empty && lead::read(call, settings).is_some_and(Lead::is_ahead) {
        let reason = format!(
            "{ABOUT}, which lacks writes of the disk that this node has lost. The resync is refused and the connection \
             dropped: see `two-node-ha status`"
        );
        return Answer::new(Code::Resync(ResyncCode::Refuse), Decision::Refuse, reason)
            .with_level(Level::Error);
    }
    lead::write(call, settings, Some(Lead::Behind));
    // The loser of a split brain gives its data up for one connection only.
    let when = postponed.take_turn(disk.may_postpone && !paths.resolution().exists());
    let protect = |when| copies.before_resync(&disk, Limits::until(until), refuse, when);
    let before = match protect(when) {
        Protection::Postponed if postponed.ask().is_err() => protect(When::Now),
        before => before,
    };
    match before {
        Protection::Postponed => answer_postponed(),
        Protection::Made(copy) => proceed(
            Decision::Copied,
            Level::Notice,
            format!(
                "{ABOUT}; it is kept in the copy {} ({}, {} ms), which `{}` shows",
                copy.name,
                copy.record.method.words(),
                copy.record.took_ms,
                settings.volume().command("copies list")
            ),
        ),
        Protection::Kept(copy, why) => proceed(
            Decision::CopyKept,
            Level::Notice,
            format!("{ABOUT}; {why}: {}", copy.name),
        ),
        Protection::Needless(why) => proceed(
            Decision::NoCopyNeeded,
            Level::Notice,
            format!("{ABOUT}, and is not worth a copy: {why}"),
        ),
        Protection::None(refused @ (Refused::TurnedOff | Refused::NoSnapshot)) => proceed(
            Decision::Proceed,
            Level::Notice,
            format!("{ABOUT}; {refused}"),
        ),
        Protection::None(refused) => answer_without_copy(policy, &refused.to_string()),
    }
}

fn answer_postponed() -> Answer {
    let reason = format!(
        "{ABOUT}. The connection is dropped, so that no write waits; the agent makes a copy and connects again"
    );
    Answer::new(
        Code::Resync(ResyncCode::Refuse),
        Decision::Postponed,
        reason,
    )
    .with_level(Level::Notice)
}

/// Answers according to `hooks.no_copy` when a protected copy is needed but could not be made.
fn answer_without_copy(policy: NoCopyPolicy, why: &str) -> Answer {
    match policy {
        NoCopyPolicy::Proceed => proceed(
            Decision::NoCopy,
            Level::Error,
            format!("{ABOUT} WITHOUT A COPY of it: {why}"),
        ),
        NoCopyPolicy::Refuse => {
            let reason = format!(
                "{ABOUT}, there is no copy of it, and hooks.no_copy = \"refuse\": {why}. The resync is refused and \
                 the connection dropped; the peer's data is the only current copy until a resync succeeds. Fix the \
                 cause, then `drbdadm connect` the resource"
            );
            Answer::new(Code::Resync(ResyncCode::Refuse), Decision::Refuse, reason)
                .with_level(Level::Error)
        }
    }
}

fn proceed(decision: Decision, level: Level, reason: String) -> Answer {
    Answer::new(Code::Resync(ResyncCode::Proceed), decision, reason).with_level(level)
}

/// The peer's data is about to be overwritten by this node's.
pub fn before_source() -> Answer {
    let reason = "the peer's data is about to be overwritten by this node's";
    Answer::new(
        Code::Resync(ResyncCode::Proceed),
        Decision::Proceed,
        reason.to_owned(),
    )
    .with_level(Level::Info)
}

/// DRBD also calls this handler after a resync that failed. Only the state of the disk shows the difference, and old
/// protected copies are deleted only if it is UpToDate.
pub fn after_target(call: &Call, settings: &Settings) -> Answer {
    const ENDED: &str = "the resync onto this node ended";
    let config = match config_of_volume(call, settings) {
        Ok(config) => config,
        Err(why) => return Answer::ignored(Level::Info, format!("{ENDED}; no copies: {why}")),
    };
    let copies = copies(call, config);
    let until = until(call, settings);
    let local_disk = local_disk(call, config, until);
    let state = local_disk
        .state
        .as_ref()
        .map_or("unknown", |disk| disk.as_str());
    match copies.after_resync(&local_disk, Limits::until(until)) {
        Ok(Cleanup::Postponed) => Answer::ignored(
            Level::Notice,
            format!("{ENDED}, and its disk is {state}, not UpToDate: all copies are kept"),
        ),
        Ok(Cleanup::Done(dropped, problems)) if problems.is_empty() => {
            let dropped = match dropped.as_slice() {
                [] => String::new(),
                names => format!(
                    "; dropped the copies beyond the newest {}: {}",
                    copies.keep(),
                    names.join(", ")
                ),
            };
            Answer::ignored(
                Level::Info,
                format!("{ENDED}; the data is UpToDate{dropped}"),
            )
        }
        Ok(Cleanup::Done(_, problems)) => Answer::ignored(
            Level::Warning,
            format!(
                "{ENDED}; the data is UpToDate; old copies could not be removed: {}",
                problems.join("; ")
            ),
        ),
        Err(error) => Answer::ignored(
            Level::Warning,
            format!("{ENDED}; the data is {state}; its copies could not be cleaned up: {error}"),
        ),
    }
}

/// Opens the store of protected copies, with a runner for LVM commands that is safe inside a handler.
fn copies(call: &Call, config: &Config) -> Copies {
    let runner = Box::new(ReadOnly::rooted("/"));
    Copies::open(config, call.root.dir()).with_runner(runner)
}

fn local_disk(call: &Call, config: &Config, until: Instant) -> LocalDisk {
    let volume = &config.volume;
    let system = ReadOnly::rooted(call.root.dir());
    LocalDisk::read(&system, &volume.resource, volume.minor, until)
}

/// When work on the protected copies must be finished, so that this handler answers before its watchdog does.
fn until(call: &Call, settings: &Settings) -> Instant {
    let allowed = time_for_work(settings.deadline(&call.request.handler));
    call.started.checked_add(allowed).unwrap_or(call.started)
}

fn time_for_work(deadline: Duration) -> Duration {
    deadline.saturating_sub(ANSWER_MARGIN.min(deadline / ANSWER_FRACTION))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_work_ends_before_the_watchdog_answers() {
        for (deadline, work) in [(1_000, 900), (20_000, 19_000)] {
            let allowed = time_for_work(Duration::from_millis(deadline));
            assert_eq!(allowed, Duration::from_millis(work));
        }
    }
}
