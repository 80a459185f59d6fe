//! A pair without a voter that gets none by itself. That is no lack of a spare: the API is away until a person acts.

use two_node_ha_planner::State;
use two_node_ha_planner::condition::{Condition, Severity};
use two_node_ha_planner::observation::Role;
use two_node_ha_quorum::pause::MAINTENANCE;

use crate::picture::{Node, PairStatus};

/// The conditions that keep both nodes from becoming the voter.
const OF_PAIR: [&str; 3] = ["started-alone", "maintenance", "newest-copy-lost"];
/// Those that keep one node from it, while the other is out of the cluster or has one of them, too.
const OF_NODE: [&str; 7] = [
    "failed-too-often",
    "copy-may-be-older",
    "copy-unconfirmed",
    "standby",
    "disk-failed",
    "disk-gone",
    "disk-detached",
];

/// Makes the causes of an outage blocked, and the lack of a voter with them.
pub(super) fn escalate(pair: &PairStatus, all: &mut [Condition]) {
    let is_on_its_way =
        |node: &Node| matches!(node.state(), Some(State::PrimaryPrep | State::Recovering));
    // A spare that a maintenance has stopped has no Pacemaker to ask, and goes by DRBD.
    let misses_voter = all.iter().any(|one| one.is(MAINTENANCE))
        && pair
            .here()
            .filter(|here| !here.drbd.is_silent())
            .is_some_and(|here| ![here.drbd.role, here.drbd.peer_role].contains(&Role::Primary));
    if pair.cluster.is_err() && !misses_voter
        || pair.acting_voter().is_some()
        || pair.node_with_role().is_some()
        || pair.nodes.iter().any(is_on_its_way)
    {
        return;
    }
    let keeps = |one: &Condition, node: &Node| {
        OF_NODE.contains(&&*one.id) && one.node.as_ref().is_none_or(|name| *name == node.name)
    };
    let is_out = |node: &Node| pair.is_away(node) || all.iter().any(|one| keeps(one, node));
    let are_both_out = pair.nodes.iter().all(is_out);
    let is_cause = |one: &Condition| {
        OF_PAIR.contains(&&*one.id) || are_both_out && OF_NODE.contains(&&*one.id)
    };
    if all.iter().any(is_cause) {
        for condition in all
            .iter_mut()
            .filter(|one| is_cause(one) || one.id == "no-voter")
        {
            condition.severity = Severity::Blocked;
            // Without the voter, this node gets no quorum.
            if condition.is(MAINTENANCE) && pair.cluster.is_err() {
                *condition = condition.clone().with_remedy(format!("bring {} back, by its power or its network; then `two-node-ha maintenance off`", pair.peer().name));
            }
        }
    }
}
