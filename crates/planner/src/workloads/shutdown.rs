//! The pods of a node that shuts down, while Kubernetes still works there.

use std::collections::BTreeSet;

use super::view::{Controller, Pod};

/// The pods that this node ends, in two waves, each of which is waited for. `claim_users` has the full names of those
/// with a claim on the storage. They are last, since they start again only after the voter has moved.
#[must_use]
pub fn list_waves(pods: &[Pod], node: &str, claim_users: &BTreeSet<String>) -> [Vec<Pod>; 2] {
    let (last, mut first): (Vec<_>, Vec<_>) = pods
        .iter()
        .filter(|pod| pod.node == node && !pod.finished && pod.controller != Controller::None)
        .cloned()
        .partition(|pod| claim_users.contains(&pod.to_string()));
    first.retain(|pod| pod.replaced_by().is_some() && !pod.stays);
    [first, last]
}

/// The pods that nothing would create again. They are to outlast the node's absence, as they would on a single machine.
pub fn list_kept<'a>(pods: &'a [Pod], node: &'a str) -> impl Iterator<Item = &'a Pod> {
    pods.iter().filter(move |pod| {
        pod.node == node
            && pod.controller == Controller::None
            && !pod.finished
            && pod.terminating.is_none()
    })
}

/// Those of a wave that the kubelet has not removed yet. One whose containers have ended still has its name and its
/// volumes. A later pod of the same name is another one.
#[must_use]
pub fn list_remaining<'a>(wave: &[Pod], pods: &'a [Pod]) -> Vec<&'a Pod> {
    let uids: BTreeSet<_> = wave.iter().map(|pod| &pod.uid).collect();
    let is_left = |pod: &&Pod| uids.contains(&pod.uid) && pod.terminating != Some(0);
    pods.iter().filter(is_left).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_is_waited_for_until_its_kubelet_has_removed_it() {
        let pod = |uid: &str, terminating| Pod {
            uid: uid.into(),
            finished: true,
            terminating,
            ..Pod::default()
        };
        let now = [
            pod("ended", Some(30)),
            pod("removed", Some(0)),
            pod("new", None),
        ];
        assert_eq!(list_remaining(&now[..2], &now), [&now[0]]);
    }
}
