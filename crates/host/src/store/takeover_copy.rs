//! Database backups made before takeovers. `before-epoch-N`, in this project's directory on the volume, has each
//! database as it was before the owner of epoch N changed it.

use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_disk::list_if_there;
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;

const PREFIX: &str = "before-epoch-";

/// The extension of the file that marks a takeover in progress ([`mark`]).
const UNDER_WAY: &str = "under-way";

/// The directory with the backups made before this epoch.
pub fn directory(paths: &Paths, config: &Config, epoch: u64) -> PathBuf {
    paths
        .private_on_volume(config)
        .join(format!("{PREFIX}{epoch}"))
}

/// The backup directory of each takeover, with its epoch, the oldest first.
pub fn all(paths: &Paths, config: &Config) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut all = Vec::new();
    for entry in list_if_there(&paths.private_on_volume(config))? {
        let path = entry.path();
        let name = path.file_name().and_then(|name| name.to_str());
        if let Some(epoch) = name.and_then(|name| name.strip_prefix(PREFIX)?.parse().ok()) {
            all.push((epoch, path));
        }
    }
    all.sort();
    Ok(all)
}

/// The backup of one database.
pub fn copy(paths: &Paths, config: &Config, epoch: u64, database: Database) -> PathBuf {
    directory(paths, config, epoch).join(database.name())
}

/// The file that exists from just before a takeover changes the database until the takeover has ended, successfully or
/// not.
pub fn mark(paths: &Paths, config: &Config, epoch: u64, database: Database) -> PathBuf {
    directory(paths, config, epoch).join(format!("{database}.{UNDER_WAY}"))
}

/// The backup of `database`, if its takeover was interrupted. The backup is then authoritative, because the database
/// may be half-modified.
///
/// Only the marker file reveals an interruption. Comparing raft terms would not: a sole voter elects itself without
/// incrementing the term (start.c, `maybeSelfElect`), so a database can run for weeks in the backup's term.
pub fn interrupted(
    paths: &Paths,
    config: &Config,
    database: Database,
    epoch: u64,
) -> Option<PathBuf> {
    let copy = copy(paths, config, epoch, database);
    (mark(paths, config, epoch, database).exists() && copy.is_dir()).then_some(copy)
}

/// Whether this directory has the backup of a database whose takeover was interrupted.
pub fn is_needed(directory: &Path) -> io::Result<bool> {
    for entry in std::fs::read_dir(directory)? {
        if entry?
            .path()
            .extension()
            .is_some_and(|end| end == UNDER_WAY)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_node::database::raft_directory;
    use two_node_ha_planner::world;

    #[test]
    fn a_copy_of_the_same_term_is_not_put_back_when_its_takeover_has_ended() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let config = world::config();
        let database = Database::K8sDqlite;
        let of = |epoch| interrupted(&paths, &config, database, epoch);
        for directory in [
            copy(&paths, &config, 2, database),
            paths.on_volume(&config, database),
        ] {
            let raft = raft_directory(database, &directory);
            std::fs::create_dir_all(&raft).unwrap();
            std::fs::write(raft.join("metadata1"), [1; 32]).unwrap();
        }
        assert_eq!(of(2), None);
        std::fs::write(mark(&paths, &config, 2, database), "").unwrap();
        assert_eq!(of(2), Some(copy(&paths, &config, 2, database)));
        assert_eq!(of(3), None, "another epoch's copy is none of this one's");
    }
}
