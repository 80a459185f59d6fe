//! Minimum timeouts. A timeout that is too short for the operations that it covers is raised with a warning. It is not
//! an error, because files written for the lower minimums of earlier releases must stay valid.

use std::time::Duration;

use crate::keys::key as key_of_ours;
use crate::reader::{Fault, Reader};
use crate::schema::{Config, FencingMode};
use crate::times;
use crate::units::{self, format_duration};

const RAISED: &str = "it is too short, and a longer time is used in its place";

/// Two of the agent's samples of fitness. With less, a single failed probe would move the role.
const MIN_MOVE_AFTER: Duration = Duration::from_secs(6);

/// Raises each time-out to its minimum.
pub(crate) fn raise(r: &mut Reader<'_>, c: &mut Config) {
    let (start, stop) = (start_budget(c), stop_budget());
    floor(
        r,
        "pacemaker.failover_start_timeout",
        &mut c.pacemaker.failover_start_timeout,
        &start,
        "Pacemaker would abort a takeover that is proceeding normally",
    );
    floor(
        r,
        "pacemaker.failover_stop_timeout",
        &mut c.pacemaker.failover_stop_timeout,
        &stop,
        "Pacemaker would have the node fenced for a stop that is proceeding normally",
    );
    raise_move_after(r, &mut c.agent.move_after);
}

fn raise_move_after(r: &mut Reader<'_>, time: &mut Duration) {
    if time.is_zero() || *time >= MIN_MOVE_AFTER {
        return;
    }
    let fault = Fault::from(format!(
        "`move_after` ({}) is shorter than two looks at the voter; {} is used in its place",
        format_duration(*time),
        format_duration(MIN_MOVE_AFTER)
    ))
    .public(RAISED)
    .help(
        "a single failed probe would move the role: write move_after = \"20s\"; or 0, for no moves",
    );
    *time = MIN_MOVE_AFTER;
    r.warning_at("agent.move_after", 0, fault);
}

/// One term of the sum that makes up a minimum timeout: a configured or a fixed duration.
struct Part {
    name: &'static str,
    key: bool,
    takes: Duration,
}

fn key(name: &'static str, takes: Duration) -> Part {
    Part {
        name,
        key: true,
        takes,
    }
}

fn fixed(name: &'static str, takes: Duration) -> Part {
    Part {
        name,
        key: false,
        takes,
    }
}

/// The longest time from the start of the failover unit to a confirmed voter.
fn start_budget(c: &Config) -> Vec<Part> {
    let silent = match c.fencing.mode {
        FencingMode::Stonith => c.peer.silent_timeout,
        FencingMode::Constraint | FencingMode::None => Duration::ZERO,
    };
    vec![
        key("peer.silent_timeout", silent),
        // The two databases are recovered one after the other.
        fixed("the recovery of both databases", 2 * times::RECOVERY),
        key("k8s.ready_timeout", c.k8s.ready_timeout),
    ]
}

/// The longest time from the stop of the failover unit to a volume that no process uses, if nothing hangs in the
/// kernel.
fn stop_budget() -> Vec<Part> {
    vec![
        fixed("the agent's release", times::AGENT_RELEASE),
        fixed("the killing after it", times::WAY_DOWN),
    ]
}

/// Raises the timeout of the key `path` above the sum of `parts` if necessary, with a warning. The warning points at
/// `path` or, if that is unset, at the first part that the file sets.
fn floor(r: &mut Reader<'_>, path: &'static str, time: &mut Duration, parts: &[Part], why: &str) {
    let sum: Duration = parts.iter().map(|part| part.takes).sum();
    let keys = parts.iter().filter(|part| part.key).map(|part| part.name);
    let paths: Vec<&'static str> = std::iter::once(path).chain(keys).collect();
    if *time > sum || !r.usable(&paths) {
        return;
    }
    let given = std::mem::replace(time, sum + Duration::from_secs(1));
    let words: Vec<String> = parts
        .iter()
        .filter(|part| !part.takes.is_zero())
        .map(|part| {
            let tick = if part.key { "`" } else { "" };
            format!(
                "{tick}{}{tick} ({})",
                part.name,
                format_duration(part.takes)
            )
        })
        .collect();
    let default = key_of_ours(path).and_then(|key| key.default);
    let default = default.and_then(|text| units::duration(text.trim_matches('"')).ok());
    let better = default.unwrap_or_default().max(*time);
    let name = path.trim_start_matches("pacemaker.");
    let fault = Fault::from(format!(
        "`{path}` ({}) is not above {} together, which is {}; {} is used in its place",
        format_duration(given),
        words.join(", "),
        format_duration(sum),
        format_duration(*time),
    ))
    .public(RAISED)
    .help(format!(
        "{why}: write {name} = \"{}\"",
        format_duration(better)
    ));
    let at = paths.iter().find(|path| r.given(path, 0));
    r.warning_at(at.copied().unwrap_or(path), 0, fault);
}
