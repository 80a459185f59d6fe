//! Checks what the storage needs of this machine.

use std::time::Duration;

use two_node_ha_command::Call;
use two_node_ha_copies::Copies;
use two_node_ha_kube::KubeClient;

use super::{Finding, Node, STORAGE};

pub(super) fn examine(node: &Node<'_>) -> Vec<Finding> {
    let api = KubeClient::new(node.config, node.paths).ok();
    let unsaved = api
        .as_ref()
        .and_then(|api| super::backup::check_claims(node, api));
    let claims = api.map(|api| super::claims::examine(&api, node.config.storage.as_ref()));
    [check_machine(node), check_snapshots(node), unsaved]
        .into_iter()
        .flatten()
        .chain(claims.unwrap_or_default())
        .collect()
}

pub(super) fn check_machine(node: &Node<'_>) -> Option<Finding> {
    node.config.storage.as_ref()?;
    if let Some(same) = two_node_ha_site::setup::aliases::find(node.config, node.paths) {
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
