//! Checks that the data of applications would follow their pods.

use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_copies::Copies;
use two_node_ha_kube::claim_user::{self, ClaimUser};
use two_node_ha_kube::{Api, KubeClient, claim};
use two_node_ha_planner::printable::printable;

use super::{Finding, Node, STORAGE};

const PINNED: &str = "local volumes";

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    // The check of the workloads reports an API that does not answer.
    let api = KubeClient::new(node.runner, node.config, node.paths).ok();
    let pinned = api.and_then(|api| find_pinned(&api));
    [check_machine(node), check_snapshots(node), pinned]
        .into_iter()
        .flatten()
        .collect()
}

pub(super) fn check_machine(node: &Node<'_>) -> Option<Finding> {
    node.config.storage.as_ref()?;
    if let Some(same) = crate::setup::aliases::find(node.config, node.paths) {
        return Some(Finding::bad(
            STORAGE,
            format!("would overwrite the volume: {same}"),
            "give it one of its own; `lsblk` lists the disks",
        ));
    }
    Some(
        match node.output(&Call::new("xfs_quota", Duration::from_secs(30)).args(["-V"])) {
            Some(_) => Finding::good(STORAGE, "has the programs for XFS"),
            None => Finding::bad(
                STORAGE,
                "needs the programs for XFS",
                "apt-get install xfsprogs",
            ),
        },
    )
}

fn check_snapshots(node: &Node<'_>) -> Option<Finding> {
    let copies = Copies::open(&node.config.for_storage()?, node.paths.root());
    (copies.keep() > 0 && !copies.may_have_snapshots()).then(|| {
        Finding::warning("storage copies", "none is kept before a resync: if the voter's disk dies during one, no whole copy is left", "keep dumps; a logical volume, or a file on XFS or btrfs, has snapshots")
    })
}

fn find_pinned(api: &dyn Api) -> Option<Finding> {
    let volumes = claim::list_volumes(api).ok()?;
    let pods = claim_user::list(api, volumes.iter().filter(|volume| volume.is_pinned)).ok()?;
    let names: Vec<_> = pods.iter().map(ClaimUser::name).collect();
    Some(match names.is_empty() {
        true => Finding::good(PINNED, "tie no pod to one node"),
        false => Finding::warning(
            PINNED,
            format!(
                "these pods wait for their node if it fails: {}",
                printable(&names.join(", "))
            ),
            "give them claims on the replicated storage: two-node-ha-storage(7)",
        ),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::{ScriptedApi, pod};

    use super::*;

    #[test]
    fn only_pods_whose_volume_names_a_host_are_tied_to_it() {
        let mut api = ScriptedApi::default();
        for (name, key) in [
            ("db", "kubernetes.io/hostname"),
            ("raw", "hostname"),
            ("ours", "two-node-ha/storage"),
        ] {
            let terms = json!([{"matchExpressions": [{"key": key, "operator": "In", "values": ["haone"]}]}]);
            api.volumes.push(json!({"spec": {
                "claimRef": {"namespace": "shop", "name": name},
                "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
            }}));
            let mut pod = pod(name, "haone", "StatefulSet");
            pod["spec"]["volumes"] = json!([{"persistentVolumeClaim": {"claimName": name}}]);
            api.pods.push(pod);
        }
        assert!(
            find_pinned(&api)
                .unwrap()
                .found
                .ends_with(": shop/db, shop/raw")
        );
    }
}
