//! The backups that this node can restore.

use serde_json::json;
use two_node_ha_disk::list_if_there;
use two_node_ha_planner::printable::printable;
use two_node_ha_repository::Restic;
use two_node_ha_repository::catalog::Backup;
use two_node_ha_site::Site;
use two_node_ha_site::backup::{names, repository};
use two_node_ha_site::failure::Failure;
use two_node_ha_site::output;
use two_node_ha_site::table::{size, table};
use two_node_ha_site::waiting::waiting_for;

pub fn run(site: &Site, json: bool) -> Result<(), Failure> {
    let directory = names::directory(site);
    let files = list_if_there(&directory)
        .map_err(|why| format!("reading {}: {why}", directory.display()))?;
    let mut files: Vec<_> = files
        .iter()
        .map(|one| one.path().display().to_string())
        .filter(|name| name.ends_with(".tar.gz"))
        .collect();
    files.sort();
    if !json {
        outln!(
            "Files on this node, with the datastore alone: {}",
            files.len()
        );
        files
            .iter()
            .for_each(|file| outln!("  {}", printable(file)));
    }
    let list = |_| {
        let _waiting = waiting_for("the repository");
        repository::open(&site.paths, &site.config)
            .and_then(|restic| Ok(restic.list(Restic::PATIENCE)?))
            .inspect(repository::warn_of_gaps)
            .map(|catalog| catalog.backups)
    };
    let mut all = site
        .config
        .backup
        .repository
        .as_ref()
        .map(list)
        .transpose()
        .map_err(Failure::of)?;
    all.iter_mut()
        .for_each(|all| all.retain(Backup::is_finished));
    if json {
        out!(
            "{}",
            output::json(&json!({"format": 1, "files": files, "repository": all}))?
        );
    } else if let Some(all) = all {
        outln!("Backups in the repository: {}", all.len());
        out!(
            "{}",
            table(
                ["NAME", "CLUSTER", "UID", "SITE", "CLAIMS", "SIZE", ""],
                all.iter().map(describe)
            )
        );
        outln!(
            "`two-node-ha restore NAME --dry-run` shows the claims of one, and what it would change."
        );
    }
    Ok(())
}

fn describe(one: &Backup) -> [String; 7] {
    [
        one.name.clone(),
        two_node_ha_repository::shorten(&one.cluster),
        one.uid.chars().take(8).collect(),
        one.site.clone(),
        one.claims.to_string(),
        size(one.bytes),
        if one.is_whole() { "" } else { "NOT WHOLE" }.into(),
    ]
}
