//! unfence-peer: the resync onto the peer has ended.
//!
//! DRBD 8.4 calls this handler in the worker that every state change waits for. So the handler tries once and does not
//! wait; the agent deletes the constraints that remain.

use std::time::Duration;

use two_node_ha_command::Runner;
use two_node_ha_drbd::Decision;
use two_node_ha_pacemaker::fence::{self, ChangeError};
use two_node_ha_pacemaker::{FencingConstraint, query};

use super::disks;
use crate::call::chain;
use two_node_ha_fence::answer::{Answer, Level};
use two_node_ha_fence::{Data, Disks, Subject};

/// The time limit of one program.
const LIMIT: Duration = Duration::from_secs(3);

/// Maximum number of attempts to delete the constraint if concurrent CIB changes conflict with the deletion.
const ATTEMPTS: usize = 3;

/// Deletes the constraints of this resource if both nodes have the same, current data. The constraints are read before
/// the state of the data; [`mod@two_node_ha_pacemaker::fence`] explains why.
///
/// The constraint of a primary peer is left to the peer's own unfence-peer, or to its agent. The primary relies on its
/// constraint as soon as *it* loses the link. This node may notice the loss seconds later, and until then still sees
/// both copies connected and in sync.
pub fn unfence(runner: &dyn Runner, subject: &Subject, minors: &[u32]) -> Answer {
    let later = "; the agent removes it later";
    let constraints = constraints(runner, &subject.resource);
    let disks = match disks::read(runner, &subject.resource, minors, LIMIT) {
        Ok(disks) => disks,
        Err(why) => {
            let reason =
                format!("DRBD's state cannot be read, so the constraint stays{later}: {why}");
            return Answer::ignored(Level::Warning, reason);
        }
    };
    if !are_copies_equal(&disks) {
        let reason = format!(
            "this node is {} and {} {}: a constraint stays until both are UpToDate",
            Disks::words(&disks.local),
            subject.peer,
            Disks::words(&disks.peer)
        );
        return Answer::ignored(Level::Notice, reason);
    }
    let constraints = match constraints {
        Ok(constraints) => constraints,
        Err(error @ query::Error::NotRunning(_)) => {
            let reason = format!("the constraint cannot be looked up: {error}");
            return Answer::ignored(Level::Notice, reason);
        }
        Err(error) => {
            let reason = format!(
                "the constraint cannot be looked up{later}: {}",
                chain(&error)
            );
            return Answer::ignored(Level::Warning, reason);
        }
    };
    if constraints.is_empty() {
        return Answer::ignored(
            Level::Info,
            "both nodes are UpToDate, and there is no constraint, or none that Pacemaker has on its disk (yet): the \
             agent removes that",
        );
    }
    if let Some(theirs) = constraints
        .iter()
        .find(|constraint| disks.peer_primary && constraint.forbids(&subject.me))
    {
        let reason = format!(
            "both nodes are UpToDate, and the constraint {} belongs to {}, which is the primary: it is left to {} \
             to remove it",
            theirs.id, subject.peer, subject.peer
        );
        return Answer::ignored(Level::Info, reason);
    }
    let mut gone = Vec::new();
    for constraint in &constraints {
        if let Err(error) = remove(runner, constraint) {
            let reason = format!(
                "both nodes are UpToDate, but the constraint {} could not be removed{later}: {error}. By hand: \
                 `cibadmin --delete --xml-text '{}'`",
                constraint.id,
                constraint.name()
            );
            return Answer::ignored(Level::Warning, reason);
        }
        gone.push(constraint.id.as_str());
    }
    let reason = format!(
        "both nodes are UpToDate again: removed the constraint {}, either may be promoted. One that a fence-peer \
         has placed or renewed in this moment stays",
        gone.join(", ")
    );
    Answer {
        decision: Decision::Unfenced,
        ..Answer::ignored(Level::Notice, reason)
    }
}

/// Reads the resource's constraints from Pacemaker's CIB file, which avoids spawning a process, and falls back to
/// cibadmin. The file may lag briefly, or indefinitely on a full disk. That is harmless: the agent later deletes any
/// constraint missed here, and deleting one that is already gone does nothing.
fn constraints(
    runner: &dyn Runner,
    resource: &str,
) -> Result<Vec<FencingConstraint>, query::Error> {
    if let Some(stored) = fence::stored_constraints(runner, resource) {
        return Ok(stored);
    }
    let cib = fence::local_cib(runner, LIMIT)?;
    Ok(cib.fencing(resource).cloned().collect())
}

/// Whether both sides have the same, current data.
fn are_copies_equal(disks: &Disks) -> bool {
    disks.data() == Data::UpToDate && disks.peer_up_to_date()
}

fn remove(runner: &dyn Runner, constraint: &FencingConstraint) -> Result<(), ChangeError> {
    let mut result = Ok(());
    for _ in 0..ATTEMPTS {
        result = fence::remove(runner, constraint, LIMIT);
        if !matches!(result, Err(ChangeError::Stale)) {
            break;
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn only_where_this_nodes_copy_of_the_cib_is_behind_the_taking_away_is_tried_again() {
        let constraint = FencingConstraint::new("r0", "drbd_master_slave", "alpha");
        // Exit codes of cibadmin: success, an outdated copy of the CIB, no quorum.
        for (code, tries) in [(0, 1), (103, ATTEMPTS), (106, 1)] {
            let runner = Scripted::new().answer("cibadmin --delete", code, "");
            let removed = remove(&runner, &constraint);
            assert_eq!(removed.is_ok(), code == 0, "{code}");
            assert_eq!(runner.calls().len(), tries, "{code}");
        }
    }
}
