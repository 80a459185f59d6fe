//! From the snap's two members of etcd to one on the volume: in the initial set-up, and after a node has joined again.
//!
//! Two members acknowledge a write only when both have it, so either has all writes. But neither works alone. The
//! spare's member is therefore removed by raft itself, while both run, and before any service is stopped.

use super::{Decision, State, Step};
use crate::observation::{Observation, Services};
use crate::report::Report;

/// On the first voter: makes this node's member the only one.
pub(super) fn remove_peers(o: &Observation) -> Option<Decision> {
    let start = (o.services != Services::Running).then_some(Step::StartMember);
    o.has_own_member().then(|| {
        Decision::act(
            State::Recovering,
            start.into_iter().chain([Step::RemovePeerMember]).collect(),
            format!(
                "first start: etcd moves onto the volume as one member, without the one on {}",
                o.peer
            ),
        )
    })
}

/// On a node that becomes the spare of a running voter: removes this node's member.
pub(super) fn remove_own(o: &Observation) -> Option<Decision> {
    o.has_own_member().then(|| {
        Decision::act(
            State::Syncing,
            vec![Step::RemoveOwnMember],
            format!(
                "etcd runs on {} alone; a member here would be needed for every write",
                o.peer
            ),
        )
    })
}

/// On the other node: starts this node's member, if the peer is becoming the voter and needs it for a quorum.
pub(super) fn provide_quorum(o: &Observation, report: &Report) -> Option<Decision> {
    // A node that knows an epoch has joined after the initial set-up, and the peer's member is on the volume.
    let needed = report.wants_voter && (report.own_member || o.journal.highest_epoch > 0);
    (needed && o.has_own_member() && o.services != Services::Running).then(|| {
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

/// Blocks a takeover by a node whose own member may still be in etcd. The member on the volume would wait for it for
/// ever, because a node runs only one etcd.
pub(super) fn check_takeover(o: &Observation) -> Option<Decision> {
    o.has_own_member().then(|| Decision::blocked(
        "this node's own member of etcd is not known to be removed, and the member on the volume may need it for a quorum",
        format!("start {}, which becomes the voter again; see two-node-ha-runbook(7), \"etcd has two members\"", o.peer)).only_here())
}
