//! Checks that this node can use the repository, and that each claim is in a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_kube::{Api, claim};
use two_node_ha_node::claims_root;
use two_node_ha_planner::claims::backup::Mode;
use two_node_ha_planner::printable::printable;

use super::{Finding, Node};
use crate::backup::repository;

pub(super) fn check_repository(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "repository";
    node.config.backup.repository.as_ref()?;
    Some(
        match repository::open(node.paths, node.config)
            .and_then(|restic| Ok(restic.list(Duration::from_secs(60))?))
        {
            Ok(all) => Finding::good(
                CHECK,
                format!(
                    "opens, and has {} backups",
                    all.0.iter().filter(|one| one.is_finished()).count()
                ),
            ),
            Err(why) => Finding::warning(
                CHECK,
                format!("cannot be used from this node: {why}"),
                "see two-node-ha-backup(7)",
            ),
        },
    )
}

pub(super) fn check_claims(node: &Node<'_>, api: &dyn Api) -> Option<Finding> {
    let has_volume = node
        .agent
        .as_ref()
        .is_ok_and(|status| status.room.is_some());
    judge(
        node.config,
        api,
        has_volume.then(|| LastBackup::read_sent(node.paths, node.config).volumes),
    )
}

/// Only the voter knows the volumes that the last backup has `saved`.
fn judge(config: &Config, api: &dyn Api, saved: Option<BTreeSet<String>>) -> Option<Finding> {
    const CHECK: &str = "backup of claims";
    let root = claims_root(&config.storage.as_ref()?.volume.mount_point)
        .display()
        .to_string();
    let (volumes, has_repository) = (
        claim::list_volumes(api).ok()?,
        config.backup.repository.is_some(),
    );
    let directories: BTreeMap<_, _> = volumes
        .iter()
        .map(|one| (&one.name, one.directory(&root)))
        .collect();
    let mut found = Vec::new();
    for claim in claim::list(api)
        .ok()?
        .iter()
        .filter(|one| !one.is_scratch && one.backup != Some(Mode::Off))
    {
        let why = match directories.get(&claim.volume) {
            Some(Some(_)) if !has_repository => "is in no backup",
            Some(None) if has_repository => "is not on the storage, and so in no backup",
            Some(Some(own)) if saved.as_ref().is_some_and(|saved| !saved.contains(*own)) => {
                "is not in the last backup"
            }
            _ if claim.backup.is_none() => {
                "has an annotation two-node-ha/backup that is not freeze, live or off"
            }
            _ => continue,
        };
        found.push(format!("{} {why}", printable(&claim.full_name())));
    }
    let first = if has_repository {
        "`two-node-ha claims import`, or `two-node-ha backup`"
    } else {
        "set backup.repository"
    };
    Some(match (&found[..], saved) {
        ([], None) if has_repository => {
            Finding::good(CHECK, "is compared with the claims by doctor on the voter")
        }
        ([], _) => Finding::good(CHECK, "lacks none of the storage"),
        _ => Finding::warning(
            CHECK,
            found.join("; "),
            format!(
                "{first}; if that is meant, `kubectl annotate pvc NAME two-node-ha/backup=off`: two-node-ha-backup(7)"
            ),
        ),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::{ScriptedApi, pod};
    use two_node_ha_planner::world;

    use super::*;

    #[test]
    fn a_claim_that_no_backup_has_is_named_unless_it_has_opted_out() {
        let (mut api, mut config) = (ScriptedApi::default(), world::config());
        config.storage = world::storage();
        for (name, top) in [
            ("cache", "/mnt/drbd1"),
            ("old", "/mnt/drbd1"),
            ("new", "/mnt/drbd1"),
            ("local", "/srv"),
        ] {
            api.add_with_volume(
                pod(name, "haone", ""),
                json!({"hostPath": {"path": format!("{top}/claims/{name}/data")}}),
            );
        }
        api.claims[0]["metadata"]["annotations"] = json!({"two-node-ha/backup": "off"});
        let find = |config: &Config| {
            judge(config, &api, Some(["old".into()].into()))
                .unwrap()
                .found
        };
        assert_eq!(
            find(&config),
            "shop/old is in no backup; shop/new is in no backup"
        );
        config.backup.repository = Some(two_node_ha_config::Repository {
            location: "/r".into(),
            password_file: "/p".into(),
            environment_file: None,
        });
        assert_eq!(
            find(&config),
            "shop/new is not in the last backup; shop/local is not on the storage, and so in no backup"
        );
    }
}
