//! Checks that this node can use the repository, and that each claim is in a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_kube::{Api, claim};
use two_node_ha_node::claims_root;
use two_node_ha_planner::claims::backup::Mode;
use two_node_ha_planner::printable::printable;
use two_node_ha_repository::catalog::Catalog;
use two_node_ha_repository::sender::Sender;
use two_node_ha_repository::shorten;
use two_node_ha_site::backup::repository;

use super::{Finding, Node};

pub(super) fn check_repository(node: &Node<'_>) -> Option<Finding> {
    const CHECK: &str = "repository";
    node.config.backup.repository.as_ref()?;
    Some(
        match repository::open(node.paths, node.config)
            .and_then(|restic| Ok(restic.list(Duration::from_secs(60))?))
        {
            Ok(Catalog {
                warning: Some(said),
                ..
            }) => Finding::warning(
                CHECK,
                format!("has snapshots that restic cannot list, so no backup is deleted: {said}"),
                "see two-node-ha-backup(7), \"If the repository is damaged\"",
            ),
            Ok(all) => {
                let sender = has_volume(node).then(|| Sender::of(node.paths, node.config));
                Finding::good(CHECK, describe(&all, sender.as_ref()))
            }
            Err(why) => Finding::warning(
                CHECK,
                format!("cannot be used from this node: {why}"),
                "see two-node-ha-backup(7)",
            ),
        },
    )
}

/// Only the voter knows which backups are this pair's.
fn describe(catalog: &Catalog, sender: Option<&Sender>) -> String {
    let all = catalog.backups.iter().filter(|one| one.is_finished());
    let foreign = Vec::from_iter(
        all.clone()
            .filter(|one| sender.is_some_and(|it| !it.has_made(one))),
    );
    let others = foreign.last().map(|newest| {
        format!(
            ". {} are of other sites, or of this one before it was set up anew, such as {} of {}; no backup deletes those",
            foreign.len(),
            newest.name,
            shorten(&newest.cluster)
        )
    });
    format!(
        "opens, and has {} backups{}",
        all.count(),
        others.unwrap_or_default()
    )
}

fn has_volume(node: &Node<'_>) -> bool {
    node.agent
        .as_ref()
        .is_ok_and(|status| status.room.is_some())
}

pub(super) fn check_claims(node: &Node<'_>, api: &dyn Api) -> Option<Finding> {
    judge(
        node.config,
        api,
        has_volume(node).then(|| LastBackup::read_sent(node.paths, node.config).volumes),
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
    fn the_backups_of_other_sites_are_named_on_the_voter() {
        let listed = json!([{"id": "a1", "hostname": "shop", "tags": ["datastore", "uid=1", "site=b2", "backup=20270101T000000Z"]}]);
        let catalog = Catalog::parse(listed.to_string().as_bytes()).unwrap();
        assert_eq!(describe(&catalog, None), "opens, and has 1 backups");
        assert!(describe(&catalog, Some(&Sender::default())).contains("20270101T000000Z of shop"));
    }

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
