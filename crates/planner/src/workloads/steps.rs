//! The changes in Kubernetes. Each can be repeated, and none depends on a memory of the ones before.

use std::time::Duration;

use two_node_ha_config::PodFailover;

use super::view::{KubeNode, Lease, Pod, Taint, View};

/// A leader that has lost the API for 10 s ends, or for 15 s with the snap's settings. Its successor on the same node
/// would wait 30 s for it. Releasing the lease of a leader that is merely slow does no harm: its only rival is off.
const ABANDONED: Duration = Duration::from_secs(10);

/// One change in Kubernetes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum WorkloadStep {
    /// Removes our taint and annotation from the node of this name.
    Unmark(String),
    /// Takes the pods and the API server of the node of this name out of all Services. Kubernetes does that only once it has
    /// a new leader, and the API server's key has expired.
    Withdraw(String),
    /// Releases a dead leader's lease. Nothing acts on the taint until there is a new leader.
    Release(Lease),
    /// Keeps new pods off the node of this name, while those of StatefulSets are deleted before the mark. Kubernetes evicts
    /// by name alone, so it could end the replacement of a pod that is deleted after the mark.
    Close(String),
    /// Sets taint and annotation. Kubernetes then evicts the node's pods, and detaches their volumes without waiting.
    Mark {
        /// The node's name.
        node: String,
        /// The evidence, for the annotation.
        fencing: String,
    },
    /// Has a StatefulSet's pod terminate, as the taint will. Its name is then free when the new leader has started.
    /// The same for a pod that [lingers](Pod::lingers).
    Terminate(Pod),
    /// Deletes a terminating pod, as its kubelet would. Kubernetes itself needs up to 70 s for that.
    Delete(Pod),
    /// Sets `Ready` to false on a pod, so that the new leader sends no client to it.
    SetUnready(Pod),
    /// Sets `Ready` to unknown on the node of this name, as Kubernetes does most of a minute later. While two nodes are
    /// ready and all pods of CoreDNS are on one, k8sd restarts them at each change of a node.
    SetNodeUnready(String),
}

/// The voter's steps, in order. `fencing` is the answer of the [`Ledger`](super::Ledger), obtained after `view`.
///
/// The taint lasts only as long as the evidence: on a node that runs, it takes volumes away from their users.
#[must_use]
pub fn plan(view: &View, fencing: Option<&str>, policy: PodFailover) -> Vec<WorkloadStep> {
    // After a power cut of both nodes, the marked one may be the only one to return.
    let mut steps = Vec::from_iter(view.here.as_ref().and_then(unmark));
    let Some(peer) = &view.peer else {
        return steps;
    };
    let (Some(fencing), PodFailover::Fenced) = (fencing, policy) else {
        steps.extend(unmark(peer));
        if view.peer_has_rebooted && policy == PodFailover::Fenced {
            steps.extend(withdraw_rebooted(view, peer));
        }
        return steps;
    };
    // First, because the new leaders take seconds to start.
    let dead = view
        .leases
        .iter()
        .filter(|lease| lease.of_peer || is_overdue(lease));
    steps.extend(dead.cloned().map(WorkloadStep::Release));
    steps.extend(
        view.has_endpoints
            .then(|| WorkloadStep::Withdraw(peer.name.clone())),
    );
    let mark = WorkloadStep::Mark {
        node: peer.name.clone(),
        fencing: fencing.to_owned(),
    };
    let has_name_to_free = |pod: &Pod| {
        view.is_on_peer(pod) && pod.keeps_name && !pod.stays && pod.terminating != Some(0)
    };
    if matches!(peer.taint, Taint::Absent | Taint::Removed) {
        steps.push(match view.pods.iter().any(has_name_to_free) {
            true => WorkloadStep::Close(peer.name.clone()),
            false => mark.clone(),
        });
    }
    // After the mark, which names the Node's version. Before the evicted pods go, which leaves CoreDNS on one node.
    if peer.ready && view.peer_is_tainted() {
        steps.push(WorkloadStep::SetNodeUnready(peer.name.clone()));
    }
    for pod in view.pods.iter().filter(|pod| view.is_on_peer(pod)) {
        match pod.terminating {
            // Its replacement may be put on the dead node, too. Until Kubernetes removes this one, its ports prevent that.
            Some(_) if pod.lingers => {}
            None if pod.lingers && !pod.finished && view.peer_is_tainted() => {
                steps.push(WorkloadStep::Terminate(pod.clone()))
            }
            Some(1..) => steps.push(WorkloadStep::Delete(pod.clone())),
            None if !pod.stays && pod.keeps_name => {
                steps.push(WorkloadStep::Terminate(pod.clone()))
            }
            None if pod.ready => steps.push(WorkloadStep::SetUnready(pod.clone())),
            Some(0) | None => {}
        }
    }
    // Whether the deletions succeed or not: a webhook that refuses one must not keep the other pods.
    steps.extend((peer.taint == Taint::Closed).then_some(mark));
    steps
}

/// Keeps clients from the pods of a boot that has ended. The kubelet may start at any moment, so this ends no pod and
/// releases no lease. The Node is set unready after its pods, since no step is retried from then on; and only
/// without the taint, since a tainted Node is reported as fenced.
fn withdraw_rebooted(view: &View, peer: &KubeNode) -> Vec<WorkloadStep> {
    let ready = view
        .pods
        .iter()
        .filter(|pod| view.is_on_peer(pod) && pod.ready);
    let mut steps = Vec::from_iter(
        view.has_endpoints
            .then(|| WorkloadStep::Withdraw(peer.name.clone())),
    );
    steps.extend(ready.clone().cloned().map(WorkloadStep::SetUnready));
    if ready.count() == 0 && !view.peer_is_tainted() {
        steps.push(WorkloadStep::SetNodeUnready(peer.name.clone()));
    }
    steps
}

/// Whether the lease is this node's, and has not been renewed for so long that its holder may have ended.
#[must_use]
pub fn is_overdue(lease: &Lease) -> bool {
    !lease.of_peer && lease.idle_for >= ABANDONED
}

/// The step that removes what is ours from a node, if there is anything.
#[must_use]
pub fn unmark(node: &KubeNode) -> Option<WorkloadStep> {
    matches!(node.taint, Taint::Closed | Taint::Ours | Taint::Removed)
        .then(|| WorkloadStep::Unmark(node.name.clone()))
}
