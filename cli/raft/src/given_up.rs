//! Updates `epoch.json` after an operator has discarded the tail of a log on the volume.
//!
//! `epoch.json` records where each log ended when the voter was last confirmed to work. No node starts on a shorter
//! log, because entries are missing. The recorded index must therefore be lowered when the loss is intentional.

use std::path::Path;

use two_node_ha_config::Config;
use two_node_ha_dqlite::Position;
use two_node_ha_host::store::Record;
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;
use two_node_ha_planner::record::Epoch;

/// Lowers the confirmed position in `epoch.json` to `end`. Does nothing unless `directory` holds a log on the volume
/// and the recorded index is higher.
pub(super) fn note(
    paths: &Paths,
    config: &Config,
    directory: &Path,
    end: Position,
) -> Result<(), String> {
    let is_it = |database: &Database| {
        let there = raft_directory(*database, &paths.on_volume(config, *database));
        there.canonicalize().is_ok_and(|there| there == directory)
    };
    let Some(database) = config.k8s.dqlite_databases().find(is_it) else {
        return Ok(());
    };
    let path = paths.epoch(config);
    let told = Epoch::read(&path).and_then(|epoch| match epoch {
        Some(mut epoch)
            if epoch
                .confirmed
                .get(&database)
                .is_some_and(|at| at.index > end.index) =>
        {
            epoch.confirmed.insert(database, end);
            epoch.write(&path)
        }
        _ => Ok(()),
    });
    told.map_err(|error| {
        format!(
            "{error}. Until the volume records that these entries were given up, nothing is started on it: remove \
             `confirmed` from {} by hand",
            path.display()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_planner::world;
    use two_node_ha_planner::world::first_epoch;

    #[test]
    fn a_log_that_was_shortened_on_purpose_is_started_on_again_and_no_other_record_changes() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let (paths, config) = (Paths::rooted(root.clone()), world::config());
        let raft = raft_directory(Database::K8sd, &paths.on_volume(&config, Database::K8sd));
        std::fs::create_dir_all(&raft).unwrap();
        let at = |index| Position { term: 3, index };
        let mut epoch = first_epoch("haone");
        epoch.confirmed = Database::DQLITE.into_iter().map(|d| (d, at(90))).collect();
        epoch.write(&paths.epoch(&config)).unwrap();
        let confirmed = || {
            let epoch = Epoch::read(&paths.epoch(&config)).unwrap().unwrap();
            Database::DQLITE.map(|database| epoch.confirmed[&database].index)
        };
        // A copy elsewhere, and an end that was never reached.
        note(&paths, &config, &root, at(50)).unwrap();
        note(&paths, &config, &raft, at(95)).unwrap();
        assert_eq!(confirmed(), [90, 90]);
        note(&paths, &config, &raft, at(50)).unwrap();
        let of = |database| {
            Database::DQLITE
                .iter()
                .position(|d| *d == database)
                .unwrap()
        };
        assert_eq!(confirmed()[of(Database::K8sd)], 50);
        assert_eq!(confirmed()[of(Database::K8sDqlite)], 90);
        std::fs::write(paths.epoch(&config), "{").unwrap();
        let why = note(&paths, &config, &raft, at(40)).unwrap_err();
        assert!(why.contains("remove `confirmed`"), "{why}");
    }
}
