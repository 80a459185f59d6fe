//! Pods and nodes, as the voter sees them in Kubernetes.

use crate::workloads::{Controller, KubeNode, Pod, Taint, View};

/// A ready pod, whose controller is named by the first letter.
pub fn pod(name: &str, node: &str) -> Pod {
    Pod {
        namespace: "shop".into(),
        name: name.into(),
        uid: format!("{name} on {node}"),
        node: node.into(),
        controller: Controller::Replaces(name[..1].into()),
        ready: true,
        ..Pod::default()
    }
}

/// As alpha sees the cluster, with this taint on beta.
pub fn view(taint: Taint, pods: &[Pod]) -> View {
    let node = |name: &str, taint| {
        Some(KubeNode {
            name: name.into(),
            taint,
            ready: false,
        })
    };
    View {
        here: node("alpha", Taint::Absent),
        peer: node("beta", taint),
        pods: pods.to_vec(),
        ..View::default()
    }
}
