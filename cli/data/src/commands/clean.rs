//! `two-node-ha clean`: deletes databases that were replaced.

use std::fs;
use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_datastore::raft_repair;
use two_node_ha_disk::list_if_there;
use two_node_ha_disk::{link, tree};
use two_node_ha_health::picture_of;
use two_node_ha_node::Paths;
use two_node_ha_planner::newest::Newest;
use two_node_ha_procedures::commands::remove::databases::first_days;
use two_node_ha_procedures::pair;
use two_node_ha_site::Site;
use two_node_ha_site::config_file::{Selection, site};
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::failure::Failure;

/// Delete this node's replaced databases: from the initial set-up, in quarantine, and from before repairs
///
/// The agent keeps the newest few of them, because they may hold the last writes before something went wrong. This
/// deletes all, once both nodes are healthy. Nothing on the volume is touched. Copies from before a resync are
/// deleted by `copies drop`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Do not ask
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    selection: Selection,
}

pub fn run(args: &Args) -> Result<(), Failure> {
    go(args, &site(&args.selection)?)
}

pub fn go(args: &Args, site: &Site) -> Result<(), Failure> {
    let replaced = replaced(&site.paths, &site.config)?;
    if replaced.is_empty() {
        outln!("nothing is kept on this node");
        return Ok(());
    }
    let _lock = pair::lock(&site.paths)?;
    let words = require_two_copies(site)?;
    outln!("{words} These were replaced:");
    let mut all = 0_u64;
    for path in &replaced {
        let bytes = tree::size(path).map_err(|error| of(path, &error))?;
        all = all.saturating_add(bytes);
        outln!("{:>7} MiB  {}", bytes.div_ceil(1 << 20), path.display());
    }
    confirmed(args.yes, "Delete them?", "nothing was done")?;
    require_two_copies(site)?;
    for path in &replaced {
        tree::remove_if_there(path).map_err(|error| of(path, &error))?;
    }
    outln!("{} MiB are free again", all.div_ceil(1 << 20));
    Ok(())
}

/// Returns the outlook in words.
fn require_two_copies(site: &Site) -> Result<String, String> {
    let picture = picture_of(site);
    let words = picture.outlook().1;
    if picture.has_spare() && picture.newest() == Newest::Copies([true; 2]) {
        return Ok(words);
    }
    Err(format!(
        "nothing was deleted: it may still be needed. {words} See `two-node-ha status`"
    ))
}

fn of(path: &Path, error: &std::io::Error) -> String {
    format!("{}: {error}", path.display())
}

/// All replaced databases on this node's own disk.
fn replaced(paths: &Paths, config: &Config) -> Result<Vec<PathBuf>, String> {
    let mut all: Vec<PathBuf> = config
        .k8s
        .databases()
        .map(|database| link::kept_name(&paths.state_directory(config, database)))
        .collect();
    all.extend(first_days(paths, config)?);
    // Skip symlinks, which may point to a database that is in use.
    all.retain(|kept| fs::symlink_metadata(kept).is_ok_and(|meta| meta.is_dir()));
    all.extend(directories(&paths.quarantine(), |_| true)?);
    all.extend(directories(&paths.spares(), raft_repair::is_aside)?);
    Ok(all)
}

fn directories(below: &Path, wanted: impl Fn(&str) -> bool) -> Result<Vec<PathBuf>, String> {
    let mut found = Vec::new();
    for entry in list_if_there(below).map_err(|error| of(below, &error))? {
        let name = entry.file_name();
        // Skip symlinks, which may point to a database that is in use.
        let directory = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if directory && wanted(&name.to_string_lossy()) {
            found.push(entry.path());
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::{Database, world};

    use super::*;

    #[test]
    fn only_replaced_databases_are_deleted_never_one_in_use() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let config = world::config();
        assert!(replaced(&paths, &config).unwrap().is_empty());
        let state = paths.state_directory(&config, Database::K8sd);
        let spare = paths.spare(Database::K8sd);
        let repaired = paths.spares().join("k8sd.repair-2026-12-01T10:00:00");
        let quarantined = paths.quarantine().join("k8sd-1700000000");
        for used in [
            &spare,
            &paths.on_volume(&config, Database::K8sd),
            &paths.identity(Database::K8sd),
        ] {
            fs::create_dir_all(used).unwrap();
        }
        let first = link::kept_name(&state);
        // From before this node was joined to the cluster again.
        let former = first.with_extension("before-two-node-ha-1700000000");
        for old in [&first, &former, &quarantined, &repaired] {
            fs::create_dir_all(old).unwrap();
        }
        let elsewhere = first.with_extension("before-two-node-ha-1700000001");
        std::os::unix::fs::symlink(&spare, elsewhere).unwrap();
        std::os::unix::fs::symlink(&spare, &state).unwrap();
        std::os::unix::fs::symlink(&spare, paths.quarantine().join("k8sd-1")).unwrap();
        assert_eq!(
            replaced(&paths, &config).unwrap(),
            [first, former, quarantined, repaired]
        );
    }
}
