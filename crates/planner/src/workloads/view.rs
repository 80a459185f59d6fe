//! The objects of Kubernetes, as far as decisions depend on them.

use std::time::Duration;

/// What the API has returned in one turn.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct View {
    /// This node, if Kubernetes has it.
    pub here: Option<KubeNode>,
    /// The peer, if Kubernetes has it.
    pub peer: Option<KubeNode>,
    /// The pods of all nodes.
    pub pods: Vec<Pod>,
    /// The leases of the controller manager and the scheduler, if one of the two nodes holds them.
    pub leases: Vec<Lease>,
    /// Whether Services may still lead to the peer.
    pub has_endpoints: bool,
    /// Whether the peer counts as ready, although it has shut down or booted since its kubelet's last report.
    pub peer_has_rebooted: bool,
}

impl View {
    /// Whether the peer has the taint, whoever has set it.
    #[must_use]
    pub fn peer_is_tainted(&self) -> bool {
        self.peer
            .as_ref()
            .is_some_and(|peer| matches!(peer.taint, Taint::Ours | Taint::Foreign))
    }

    /// Whether the pod is bound to the peer.
    #[must_use]
    pub fn is_on_peer(&self, pod: &Pod) -> bool {
        self.peer.as_ref().is_some_and(|peer| peer.name == pod.node)
    }

    /// The peer's pods that a controller would replace on another node.
    pub fn stranded(&self) -> impl Iterator<Item = &Pod> {
        self.pods.iter().filter(|pod| {
            self.is_on_peer(pod) && pod.replaced_by().is_some() && !pod.stays && !pod.finished
        })
    }
}

/// A Node object.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct KubeNode {
    /// Its name.
    pub name: String,
    /// Its taint `out-of-service`.
    pub taint: Taint,
    /// Whether its condition `Ready` is true.
    pub ready: bool,
}

/// The taint `node.kubernetes.io/out-of-service` of a node. An annotation says that it is ours.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub enum Taint {
    /// Neither taint nor annotation.
    #[default]
    Absent,
    /// Only [another taint of ours](super::WorkloadStep::Close), which evicts nothing.
    Closed,
    /// Both.
    Ours,
    /// Only the annotation: somebody has removed our taint.
    Removed,
    /// Only the taint: somebody else has set it, and will remove it.
    Foreign,
}

/// A pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Pod {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// What tells it from a later pod of that name.
    pub uid: String,
    /// Its `resourceVersion`.
    pub version: String,
    /// Its node; empty until it is scheduled.
    pub node: String,
    /// What manages it.
    pub controller: Controller,
    /// Whether its replacement has the same name, and so is created only once the pod is gone.
    pub keeps_name: bool,
    /// Its grace period in seconds, if it is terminating. With 0, only finalizers keep it.
    pub terminating: Option<u64>,
    /// The seconds that its containers get to end.
    pub grace: u64,
    /// Whether it tolerates the taint, and is meant to stay.
    pub stays: bool,
    /// Whether it is a ReplicaSet's pod that tolerates every taint. Nothing evicts it, although it could run elsewhere.
    pub lingers: bool,
    /// Whether clients are sent to it.
    pub ready: bool,
    /// Whether all its containers have ended for good.
    pub finished: bool,
    /// Whether waiting will not start it: it needs another node, or a container fails, as for want of its image.
    pub stuck: bool,
    /// Why it is not ready, in the words of Kubernetes.
    pub reason: Option<String>,
}

impl Pod {
    /// The uid of the controller that would replace it on another node.
    #[must_use]
    pub fn replaced_by(&self) -> Option<&str> {
        match &self.controller {
            Controller::Replaces(uid) => Some(uid),
            Controller::None | Controller::OfNode => None,
        }
    }
}

impl std::fmt::Display for Pod {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// What manages a pod.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub enum Controller {
    /// Nothing: once deleted, the pod is gone.
    #[default]
    None,
    /// A DaemonSet or the kubelet: the pod belongs to its node.
    OfNode,
    /// The controller with this uid, such as a ReplicaSet or a StatefulSet.
    Replaces(String),
}

/// The lease of a leader election.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Lease {
    /// Its name in `kube-system`.
    pub name: String,
    /// Its `resourceVersion`.
    pub version: String,
    /// Whether a process on the peer holds it, and not one on this node.
    pub of_peer: bool,
    /// The time since its last renewal, if its holder has this node's clock.
    pub idle_for: Duration,
}
