//! The one list of what is wrong with the pair. Each agent finds the conditions of its own node. Those that take both
//! nodes, or Pacemaker, are found here.

mod agents;
mod cluster;
mod disks;
mod fencing;
mod outage;
mod roles;
mod storage;
#[cfg(test)]
mod tests;
pub mod witness;

use two_node_ha_planner::condition::{Condition, Severity};

use super::picture::PairStatus;
pub use crate::conditions::witness::{WITNESS_AWAY, WITNESS_UNAPPLIED};
pub use agents::{INIT, VOTER_LATE};
pub use cluster::START;
pub use disks::{is_failed_disk, is_lost_copy};
pub use fencing::{CANNOT_FENCE, FENCING_OFF, UNFENCED};
pub use roles::{ETCD_VERSION_UNKNOWN, FAILED_TOO_OFTEN, OLDER_ETCD};
pub use storage::{OF_STORAGE, SPARE_UNFIT};

impl PairStatus {
    /// All that is wrong, the worst first.
    pub fn conditions(&self) -> Vec<Condition> {
        if let Some(node) = self.not_set_up().or(self.returning()) {
            // All other conditions follow from this one.
            return agents::find(self, node);
        }
        let mut found = witness::find(self);
        found.extend(cluster::find(self));
        found.extend(fencing::find(self));
        found.extend(self.nodes.iter().flat_map(|node| agents::find(self, node)));
        found.extend(roles::find(self));
        // Last, so that the verdict names it only if the datastore has nothing as bad.
        found.extend(storage::find(self));
        disks::replace_guesses(&mut found);
        disks::advise_on_banned_copy(self, &mut found);
        disks::drop_sizes_of_failed_disks(&mut found);
        let mut all = merge_equal(found);
        // The voter has nothing to take over. Without its disk, the pair has only one copy all the same.
        let voter = self.acting_voter().map(|voter| &voter.name);
        for condition in &mut all {
            let is_voters = voter.is_some() && condition.node.as_ref() == voter;
            if is_voters && condition.severity == Severity::Degraded && !is_failed_disk(condition) {
                condition.severity = Severity::Warning;
            }
        }
        outage::escalate(self, &mut all);
        all.sort_by_key(|condition| condition.severity);
        all
    }
}

/// What both nodes have is one condition, without a node.
fn merge_equal(found: Vec<Condition>) -> Vec<Condition> {
    let mut all: Vec<Condition> = Vec::new();
    for condition in found {
        let is_same = |other: &&mut Condition| {
            (&other.id, &other.what, &other.remedy)
                == (&condition.id, &condition.what, &condition.remedy)
        };
        match all.iter_mut().find(is_same) {
            Some(other) if other.node != condition.node => other.node = None,
            Some(_) => {}
            None => all.push(condition),
        }
    }
    all
}
