//! Reduces the snap's two etcd members to a single member on the volume, during the initial set-up and after a node
//! rejoins.
//!
//! Two members acknowledge a write only when both have it, so either has all writes. But neither works alone. The
//! spare therefore has raft remove its member while both run. The voter moves nothing before the spare has recorded that,
//! so that the spare can take over from the first epoch on.

use super::{Decision, State, Step, configuration};
use crate::observation::{Observation, Services, original_voter};
use crate::report::Report;

/// On the first voter: runs this node's member until it is the only one.
pub(super) fn become_only(o: &Observation, report: &Report) -> Option<Decision> {
    if !o.has_own_member() {
        return None;
    }
    let reason = "first start: etcd moves onto the volume as one member";
    Some(if o.services != Services::Running {
        Decision::act(State::PrimaryPrep, vec![Step::StartMember], reason)
    } else if report.own_member {
        Decision::wait(
            State::PrimaryPrep,
            format!(
                "{reason}; waiting for {} to remove its own. If that lasts, see two-node-ha-runbook(7), \
             \"etcd has two members\"",
                o.peer
            ),
        )
    } else {
        Decision::act(State::Recovering, vec![Step::MarkOnlyMember], reason)
    })
}

/// On the other node: starts or removes the local etcd member, as required for the peer to become the voter.
pub(super) fn assist_peer(o: &Observation, report: &Report) -> Option<Decision> {
    if !report.wants_voter || !o.has_own_member() {
        return None;
    }
    if report.own_member {
        let roles = (report.original_voter, original_voter(o.databases.values()));
        let agreed = roles == (Some(true), Some(false)) && configuration::check(o).is_none();
        return remove_own(o).filter(|_| agreed);
    }
    // This node has joined after the initial set-up, and the peer's member is on the volume.
    (o.services != Services::Running).then(|| {
        Decision::act(
            State::SecondaryWait,
            vec![Step::StartMember],
            format!(
                "etcd on {} has no quorum without this node's member",
                o.peer
            ),
        )
    })
}

/// On the node that becomes the spare: removes this node's member.
pub(super) fn remove_own(o: &Observation) -> Option<Decision> {
    o.has_own_member().then(|| {
        Decision::act(
            State::Syncing,
            vec![Step::RemoveOwnMember],
            format!(
                "etcd is to run on {} alone; a member here would be needed for every write",
                o.peer
            ),
        )
    })
}

/// Blocks a takeover while this node's own member may still be in etcd's member list. The member on the volume would
/// need it for quorum and wait forever, because a node runs only one etcd.
pub(super) fn check_takeover(o: &Observation) -> Option<Decision> {
    o.has_own_member().then(|| Decision::blocked(
        "this node's own member of etcd is not known to be removed, and the member on the volume may need it for a quorum",
        format!("start {}, which becomes the voter again; see two-node-ha-runbook(7), \"etcd has two members\"", o.peer)).only_here())
}
