//! The operations of a fence handler: reading the local CIB, changing the constraint, pinging the peer's controller,
//! and querying the fencer.
//!
//! Each function takes a time limit. At the limit, its program is killed with all processes that the program has
//! started ([`two_node_ha_command`]). A tool that waits for a DC is told to give up earlier.
//!
//! # The mark
//!
//! fence-peer, unfence-peer and the agent's clean-up of stale constraints can race: each may stall between reading the
//! constraint and changing it. So a constraint carries a mark, a version tag for compare-and-delete. The mark is the id
//! of the first exception (a rule expression that exempts a node). It gets a new random value when the constraint is
//! placed, and before fence-peer bases its answer on an existing constraint ([`renew`]). A process that deletes a
//! constraint names the mark that it has read ([`remove`]), and Pacemaker compares and deletes in one step. Every
//! deletion follows this order:
//!
//! 1. read the constraint, and with it the mark;
//! 2. check that both copies are the same, and connected;
//! 3. delete the constraint with that mark.
//!
//! With this order, a constraint is never deleted while an answer of fence-peer depends on it. Suppose that a handler
//! is called for a lost link, sets the mark m, and answers. A process that deletes by m has read m after the handler
//! was called (1), so it has seen the link up again after the handler was called (2); and DRBD drops the answer of a
//! handler that was called before the link was last up. A process that deletes by another mark finds nothing (3). Step
//! 2 before step 1 would be wrong: the link may drop in between, and the process would read the handler's new mark.
//!
//! The id of the exception can carry the mark because nothing else depends on it. Pacemaker's schema accepts any id.
//! drbd-utils' scripts find the constraint by its own id, and remove all ids before they compare; crm-fence-peer.9.sh
//! looks for the id of the *rule* in crm_mon's bans, so that one stays the same. A constraint of these scripts, or of
//! an older version of this project, has a mark as well: the id that they always use. The handler that relies on it
//! renews it like any other.

use std::path::Path;
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, Exit, Runner, describe_error, succeed};

use crate::cib::{Cib, parse_cib, parse_constraints};
use crate::constraint::{self, FencingConstraint};
use crate::parse::{NOT_CONNECTED, document, fence_event};
use crate::query;
use crate::status::{FenceEvent, FenceStatus};

pub use crate::node_state::{Record, Returning};

/// Exit codes of Pacemaker's tools (`include/crm/common/results.h`). Those above 200 and below 100 are from 1.1 and old
/// 2.0.
mod code {
    pub const EXISTS: &[i32] = &[108];
    pub const ABSENT: &[i32] = &[105, 6];
    pub const STALE: &[i32] = &[103, 205];
    pub const NO_DC: &[i32] = &[114, 124, 62];
    pub const NO_QUORUM: &[i32] = &[106];
}

/// Why the CIB was not changed.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    /// A constraint with that id exists already.
    #[error("the constraint is there already")]
    Exists,
    /// The constraint that was read no longer exists: it was deleted or renewed.
    #[error("the constraint has changed since it was read")]
    Changed,
    /// The constraint was to be deleted, and exists with another mark than the one that was read.
    #[error("it was renewed or placed again meanwhile, so somebody relies on it and it stays")]
    Renewed,
    /// The constraint was to be deleted, Pacemaker did not refuse, and the CIB cannot be read.
    #[error("whether it is gone is not known: {0}")]
    Unknown(String),
    /// Another change of the CIB was made at the same time: try again.
    #[error("the CIB changed meanwhile")]
    Stale,
    /// No DC answered in time: there is none, or it is busy. Only the CIB shows whether the change was made.
    #[error("no DC answered: {0}")]
    NoDc(String),
    /// This partition has no quorum.
    #[error("the partition has no quorum: {0}")]
    NoQuorum(String),
    /// Pacemaker does not run on this node.
    #[error("Pacemaker is not running on this node: {0}")]
    NotRunning(String),
    /// Pacemaker refused the change.
    #[error("cibadmin ended with {exit}: {complaint}")]
    Refused {
        /// How cibadmin ended.
        exit: Exit,
        /// The error message.
        complaint: String,
    },
    /// cibadmin could not be run.
    #[error(transparent)]
    Call(two_node_ha_command::Error),
}

/// This node's copy of the CIB.
///
/// # Errors
///
/// If Pacemaker does not run here ([`query::Error::NotRunning`]), or if cibadmin is missing, fails, prints anything
/// else, or has not ended after `limit`.
pub fn local_cib(runner: &dyn Runner, limit: Duration) -> Result<Cib, query::Error> {
    query::read_cib(runner, &["--local"], limit, parse_cib)
}

/// Pacemaker's file with the CIB, without its status section.
const STORED: &str = "/var/lib/pacemaker/cib/cib.xml";

/// The handlers' constraints for a resource, from the file on this node's disk; `None` if it cannot be read.
///
/// Reading the file needs no process, but the file may lag by a moment: Pacemaker writes it after a change has been
/// made. This function is for callers that do no harm if they miss a constraint that was just placed, or name one that
/// was just deleted. The answer of fence-peer must not rely on the result.
pub fn stored_constraints(runner: &dyn Runner, resource: &str) -> Option<Vec<FencingConstraint>> {
    let text = runner.read(Path::new(STORED)).ok()?;
    let mut all = parse_constraints(&String::from_utf8_lossy(&text)).ok()?;
    all.retain(|constraint| constraint::belongs(&constraint.id, resource));
    Some(all)
}

/// Places the constraint in the CIB of the whole partition, through its DC. The creation is atomic: if two nodes try,
/// one gets [`ChangeError::Exists`].
pub fn place(
    runner: &dyn Runner,
    constraint: &FencingConstraint,
    role: &str,
    limit: Duration,
) -> Result<(), ChangeError> {
    let element = constraint.element(role);
    let change = ["--create", "--scope", "constraints", "--xml-text", &element];
    changed(runner, &change, limit)
}

/// Gives the constraint a new mark (version tag), so that a deletion based on an earlier read misses it.
///
/// Pacemaker finds the constraint by its old mark and replaces it, in one change of the CIB at the DC. Pacemaker does
/// not create a constraint that is missing: if the constraint was deleted, or renewed by another handler, the result is
/// [`ChangeError::Changed`], and the caller has to read the CIB again. After `Ok` the constraint exists, has existed
/// since it was read, and has a mark that no other process has read before.
///
/// # Errors
///
/// After [`ChangeError::NoDc`] the constraint may have been renewed anyway; its mark shows it.
pub fn renew(
    runner: &dyn Runner,
    read: &FencingConstraint,
    renewed: &FencingConstraint,
    role: &str,
    limit: Duration,
) -> Result<(), ChangeError> {
    let (path, element) = (read.path(), renewed.element(role));
    let change = ["--replace", "--xpath", &path, "--xml-text", &element];
    changed(runner, &change, limit)
}

/// Deletes the constraint if its mark (version tag) still matches `read`. Also returns `Ok` if the constraint is
/// absent, or was kept because its mark has changed: [`remove_and_verify`] distinguishes these. The module
/// documentation says what the caller has to check between reading and deleting.
///
/// `cibadmin --delete --xml-text` would compare the attributes of the element and not its children, so it cannot match
/// a mark. With an XPath, Pacemaker searches and deletes in one change of the CIB.
///
/// # Errors
///
/// Never [`ChangeError::Exists`] or [`ChangeError::Changed`].
pub fn remove(
    runner: &dyn Runner,
    read: &FencingConstraint,
    limit: Duration,
) -> Result<(), ChangeError> {
    remove_at(runner, &read.path(), limit)
}

fn remove_at(runner: &dyn Runner, path: &str, limit: Duration) -> Result<(), ChangeError> {
    match changed(runner, &["--delete", "--xpath", path], limit) {
        Ok(()) | Err(ChangeError::Changed) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Deletes like [`remove`], and checks the result: Pacemaker reports the same whether it has found the constraint or
/// not.
///
/// # Errors
///
/// [`ChangeError::Renewed`] if the constraint exists with another mark.
pub fn remove_and_verify(
    runner: &dyn Runner,
    read: &FencingConstraint,
    limit: Duration,
) -> Result<(), ChangeError> {
    remove_any_and_verify(runner, std::slice::from_ref(read), limit)
}

/// Like [`remove_and_verify`], for a constraint with any of the given marks. This function is for a caller that has
/// tried to place the constraint several times without an answer: this node's copy of the CIB may not show yet which of
/// them was made.
///
/// # Errors
///
/// [`ChangeError::Renewed`] if the constraint exists with the mark of another process.
pub fn remove_any_and_verify(
    runner: &dyn Runner,
    any: &[FencingConstraint],
    limit: Duration,
) -> Result<(), ChangeError> {
    let Some(first) = any.first() else {
        return Ok(());
    };
    let since = Instant::now();
    remove_at(runner, &first.path_with_marks_of(any), limit)?;
    let deleted = Instant::now();
    loop {
        let left = limit.saturating_sub(since.elapsed()).max(VERIFY_TIME);
        let all = local_constraints(runner, left)
            .map_err(|error| ChangeError::Unknown(error.to_string()))?;
        match all.iter().find(|constraint| constraint.id == first.id) {
            None => return Ok(()),
            Some(stands) if any.iter().all(|one| one.mark != stands.mark) => {
                return Err(ChangeError::Renewed);
            }
            // Marks are unique, so finding the deleted mark means that the local CIB is lagging.
            Some(_) if deleted.elapsed() < VERIFY_TIME => std::thread::sleep(PAUSE),
            Some(_) => {
                let why = "this node's copy of the CIB still has it".to_owned();
                return Err(ChangeError::Unknown(why));
            }
        }
    }
}

/// The time allowed for verifying a deletion, even if the deletion itself used up the timeout.
const VERIFY_TIME: Duration = Duration::from_millis(200);

/// The pause between two checks.
const PAUSE: Duration = Duration::from_millis(20);

/// The handlers' constraints of all resources, in this node's copy of the CIB.
fn local_constraints(
    runner: &dyn Runner,
    limit: Duration,
) -> Result<Vec<FencingConstraint>, query::Error> {
    let part = ["--local", "--scope", "constraints"];
    query::read_cib(runner, &part, limit, constraint::section)
}

/// Runs cibadmin with these words on the constraints, and returns what it prints.
///
/// # Errors
///
/// If cibadmin fails.
pub fn run_on_constraints(runner: &dyn Runner, words: &[&str]) -> Result<String, String> {
    let call = Call::new("cibadmin", query::DEADLINE)
        .args(words)
        .args(["--scope", "constraints"]);
    let output = two_node_ha_command::succeed(runner, &call)?;
    Ok(String::from_utf8_lossy(&output.stdout).into())
}

/// Changes the CIB with cibadmin.
fn changed(runner: &dyn Runner, change: &[&str], limit: Duration) -> Result<(), ChangeError> {
    // cibadmin accepts only whole seconds. The time-out is set to expire before the process would be killed.
    let timeout = limit.as_secs().saturating_sub(1).max(1).to_string();
    let call = Call::new("cibadmin", limit)
        .args(change)
        .args(["--timeout", &timeout]);
    let output = match runner.run(&call) {
        Ok(output) => output,
        Err(error @ two_node_ha_command::Error::Deadline { .. }) => {
            return Err(ChangeError::NoDc(error.to_string()));
        }
        Err(error) => return Err(ChangeError::Call(error)),
    };
    let of = |codes: &[i32]| matches!(output.exit, Exit::Code(code) if codes.contains(&code));
    let said = || output.first_error_line();
    if output.success() {
        Ok(())
    } else if of(code::ABSENT) {
        Err(ChangeError::Changed)
    } else if of(code::EXISTS) {
        Err(ChangeError::Exists)
    } else if of(code::STALE) {
        Err(ChangeError::Stale)
    } else if of(code::NO_DC) {
        Err(ChangeError::NoDc(said()))
    } else if of(code::NO_QUORUM) {
        Err(ChangeError::NoQuorum(said()))
    } else if of(&[NOT_CONNECTED]) {
        Err(ChangeError::NotRunning(said()))
    } else {
        Err(ChangeError::Refused {
            exit: output.exit,
            complaint: said(),
        })
    }
}

/// Whether the controller of that node answers. The ping and its reply pass through the cluster in the same total order
/// as the changes of the CIB, so a controller that answers has seen every change that was made before the ping.
///
/// # Errors
///
/// A message that explains why the controller did not answer.
pub fn controller_answers(runner: &dyn Runner, node: &str, limit: Duration) -> Result<(), String> {
    let timeout = format!("{}ms", limit.as_millis().max(1));
    // crmadmin gets a little longer than its own time-out, so that it can report it.
    let call = Call::new("crmadmin", limit + Duration::from_millis(500)).args([
        "--output-as=xml",
        "--timeout",
        &timeout,
        "--status",
        node,
    ]);
    let output = runner.run(&call).map_err(|error| error.to_string())?;
    let text = String::from_utf8_lossy(&output.stdout);
    let tree = document(&text).map_err(|error| format!("`{call}`: {error}"))?;
    // `<crmd node_name="beta" state="S_NOT_DC" result="ok"/>`
    let answered = tree.descendants().any(|element| {
        element.has_tag_name("crmd")
            && element.attribute("result") == Some("ok")
            && element
                .attribute("node_name")
                .is_none_or(|name| name == node)
    });
    if output.success() && answered {
        return Ok(());
    }
    let errors: Vec<_> = tree
        .descendants()
        .filter(|element| element.has_tag_name("error"))
        .filter_map(|element| element.text())
        .collect();
    Err(format!(
        "`{call}` ended with {}: {}",
        output.exit,
        if errors.is_empty() {
            output.first_error_line()
        } else {
            errors.join("; ")
        }
    ))
}

/// The last finished fencing of that node, as the cluster's fencer remembers it; `None` if there is none, or if a
/// fencing is running.
///
/// # Errors
///
/// A message that explains why the query failed.
pub fn last_fencing(
    runner: &dyn Runner,
    node: &str,
    limit: Duration,
) -> Result<Option<FenceEvent>, String> {
    let newest = newest_fencing(runner, node, limit)?;
    Ok(newest.filter(|event| event.status != FenceStatus::Pending))
}

/// Whether a node that is about to join still counts as down: it was fenced, or had left cleanly, and Pacemaker does
/// not start DRBD on it before the join has ended.
///
/// This is for callers that would otherwise wait for the end of the join. Pacemaker ends no join while one of its
/// actions is running, and that action may be the caller.
///
/// # Errors
///
/// A message that explains why the query failed.
pub fn counts_as_down(runner: &dyn Runner, node: &str, limit: Duration) -> Result<bool, String> {
    let returns = || {
        let cib = local_cib(runner, limit).map_err(|error| describe_error(&error))?;
        let fenced = |why: &Returning| *why != Returning::Fenced || cib.fencing_enabled;
        Ok::<_, String>(cib.returns(node).filter(fenced))
    };
    match returns()? {
        None => Ok(false),
        Some(Returning::Stopped) => Ok(true),
        Some(Returning::Fenced) => {
            let last = last_fencing(runner, node, limit)?;
            // Re-read the CIB after querying the fencer: a node that is just finishing its join briefly looks fenced
            // (see `Cib::returns`).
            Ok(last.is_some_and(|event| event.powered_off()) && returns()?.is_some())
        }
    }
}

/// Whether a fencing of that node is running.
///
/// # Errors
///
/// A message that explains why the query failed.
pub fn is_being_fenced(runner: &dyn Runner, node: &str, limit: Duration) -> Result<bool, String> {
    let newest = newest_fencing(runner, node, limit)?;
    Ok(newest.is_some_and(|event| event.status == FenceStatus::Pending))
}

/// Has the fencer power that node off and on, and waits for the result. A fencing that takes longer than `limit`
/// continues.
///
/// # Errors
///
/// Why the fencing failed, or has not ended, as text.
pub fn reboot(runner: &dyn Runner, node: &str, limit: Duration) -> Result<(), String> {
    // stonith_admin accepts only whole seconds. The time-out is set to expire before the process would be killed.
    let timeout = limit.as_secs().saturating_sub(1).max(1).to_string();
    let call = Call::new("stonith_admin", limit).args(["--reboot", node, "--timeout", &timeout]);
    succeed(runner, &call).map(drop)
}

fn newest_fencing(
    runner: &dyn Runner,
    node: &str,
    limit: Duration,
) -> Result<Option<FenceEvent>, String> {
    Ok(history(runner, node, limit)?.into_iter().next())
}

/// The fencings of that node: pending ones first, then the others from newest to oldest.
///
/// # Errors
///
/// A message that explains why the query failed.
pub fn history(
    runner: &dyn Runner,
    node: &str,
    limit: Duration,
) -> Result<Vec<FenceEvent>, String> {
    // Without --verbose, stonith_admin omits fencings that failed.
    let call =
        Call::new("stonith_admin", limit).args(["--output-as=xml", "--verbose", "--history", node]);
    // Callers recognise a fencing by its time, which must not change with the time zone.
    let call = call.env("TZ", "UTC");
    let output = runner.run(&call).map_err(|error| error.to_string())?;
    if !output.success() {
        return Err(format!("`{call}` ended with {}", output.exit));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let tree = document(&text).map_err(|error| format!("`{call}`: {error}"))?;
    let all = tree
        .descendants()
        .filter(|element| element.has_tag_name("fence_event"))
        .map(fence_event)
        .collect::<Result<Vec<_>, _>>()
        .map_err(|error| format!("`{call}`: {error}"))?;
    Ok(all
        .into_iter()
        .filter(|event| event.target == node)
        .collect())
}
