//! Stray entries: logs off the volume that go on where the volume's log ends. They are compared with it,
//! and adopted as the base of the next epoch.

use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use two_node_ha_disk::linked_copy::{self, Treatment};
use two_node_ha_disk::{beneath, effects};
use two_node_ha_host::store::{Record, last_written};
use two_node_ha_node::PEER_LOG;
use two_node_ha_node::database::{is_raft_file, raft_directory};
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::LogRelation;
use two_node_ha_planner::record::{Epoch, StrayEntries};
use two_node_ha_protocol::peer::LARGE_FILE;

use crate::effect::quarantine::set_aside;
use crate::effect::{Error, StepContext, files};
use crate::logs::{self, LogReader};

/// Prefix of the directory in which a database with an adopted log is built on the volume.
const NEW_BASE: &str = "new-base-";

impl StepContext<'_> {
    /// Replaces the log on the volume by one that goes on from it, if there is one. The logs are compared again byte by
    /// byte, because the planner's observation is older.
    pub(super) fn adopt_stray_log(
        &self,
        database: Database,
        epoch: &mut Epoch,
    ) -> Result<(), Error> {
        let volume = self.paths.on_volume(self.config, database);
        let raft = raft_directory(database, &volume);
        let own = raft_directory(database, &self.paths.spare(database));
        let fetched = self.paths.peer_log(self.config, &self.peer.name, database);
        let fetched = fetched.is_dir().then_some(fetched.as_path());
        let me = self.identity(database)?.id;
        // Compared for each log anew: adopting the first one changes the volume's.
        let beside = || LogReader::default().compare_all(&raft, (&own, fetched), Some(me));
        self.adopt_log(database, epoch, (&own, &self.node.name), beside().own)?;
        match (fetched, beside().fetched) {
            (Some(fetched), Some(relation)) => {
                self.adopt_log(database, epoch, (fetched, &self.peer.name), relation)
            }
            (None, _) | (_, None) => Ok(()),
        }
    }

    fn adopt_log(
        &self,
        database: Database,
        epoch: &mut Epoch,
        (log, node): (&Path, &str),
        relation: LogRelation,
    ) -> Result<(), Error> {
        match relation.given(epoch.taken.get(&database), node) {
            LogRelation::Within => Ok(()),
            LogRelation::Ahead { first, last } => {
                let volume = self.paths.on_volume(self.config, database);
                let raft = raft_directory(database, &volume);
                let since = last_written(&raft).map_err(Error::io("reading", &raft))?;
                self.exchange_log(database, log)?;
                let stray = StrayEntries::new(node, (first, last), (since, SystemTime::now()));
                tracing::warn!(
                    database = database.name(),
                    first,
                    last,
                    from = node,
                    "the log of {database} continued outside the volume, and was taken from {}: {stray}",
                    log.display()
                );
                epoch.stray.insert(database, stray);
                epoch.write(&self.paths.epoch(self.config))?;
                Ok(())
            }
            LogRelation::Diverged {
                volume, other: end, ..
            } => Err(Error::local(format!(
                "the log of {database} in {} has diverged from the volume's (index {} there, {} on the volume); \
                 `two-node-ha raft compare` shows both",
                log.display(),
                end.index,
                volume.index
            ))),
            LogRelation::Unknown(why) => Err(Error::local(format!(
                "cannot determine whether {} has more of {database} than the volume: {why}",
                log.display()
            ))),
        }
    }

    fn exchange_log(&self, database: Database, log: &Path) -> Result<(), Error> {
        let volume = self.paths.on_volume(self.config, database);
        let private = self.paths.private_on_volume(self.config);
        let new = private.join(format!("{NEW_BASE}{database}"));
        files::remove_tree(&new)?;
        // Copies everything but raft's files from the volume. Raft's files come from the other log.
        linked_copy::create(&volume, &new, &|name| {
            if is_raft_file(name) {
                Treatment::Skip
            } else {
                Treatment::Copy
            }
        })?;
        let raft = raft_directory(database, &new);
        for (name, from) in raft_files(log)? {
            let to = raft.join(&name);
            let copy = || -> io::Result<()> {
                // The log may be on the volume, where it was fetched to, so links in it are not followed.
                let mut source = beneath::open(log, Path::new(&name), LARGE_FILE)?;
                let target = effects::create_private(&to)?;
                effects::write(&mut source, &target).map(drop)
            };
            copy().map_err(Error::io("copying", &from))?;
        }
        files::sync_all(&new)?;
        // The copy is compared before it replaces anything.
        for (old, whose) in [
            (raft_directory(database, &volume), "the volume"),
            (log.into(), "its source"),
        ] {
            let relation = logs::compare(&raft, &old);
            if relation != LogRelation::Within {
                return Err(Error::local(format!(
                    "the new log of {database} lacks entries, when read back, that {whose} has ({relation:?}); \
                     nothing was replaced"
                )));
            }
        }
        self.require_services_stopped()?;
        let _pin = self.pin_volume()?;
        files::exchange(&new, &volume)?;
        // The copy from before the takeover has the same content, so this one is not needed.
        files::remove_tree(&new)
    }

    /// Moves raft's files of this node's spare directory into the quarantine. The volume has all of their entries.
    pub(super) fn quarantine_own_log(&self, database: Database) -> Result<(), Error> {
        let raft = raft_directory(database, &self.paths.spare(database));
        if !raft.is_dir() {
            return Ok(());
        }
        let all = raft_files(&raft)?;
        if all.is_empty() {
            return Ok(());
        }
        if all.iter().all(|(name, _)| name.starts_with("metadata")) {
            // Only metadata, of a spare without a log. It must not displace a real log from the quarantine.
            for (_, path) in all {
                effects::remove_file(&path).map_err(Error::io("removing", &path))?;
            }
            return files::sync_directory(&raft);
        }
        let quarantine = self.paths.quarantine();
        let part = quarantine.join(format!(".{database}-log.part"));
        files::private_directory(&part)?;
        // The metadata is moved last: without it the remaining files are no log, and nothing starts on them.
        let mut all = all;
        all.sort_by_key(|(name, _)| name.starts_with("metadata"));
        for (name, from) in all {
            effects::rename(&from, &part.join(&name)).map_err(Error::io("moving", &from))?;
        }
        files::sync_directory(&raft)?;
        let name = format!("{database}-log");
        set_aside(&part, &quarantine, &name).map_err(Error::io("setting aside", &part))?;
        crate::effect::quarantine::drop_surplus(&quarantine, &name, self.config.agent.keep_backups)
    }

    /// Removes the logs that were fetched for a takeover which has ended.
    pub(super) fn drop_fetched_logs(&self) -> Result<(), Error> {
        let private = self.paths.private_on_volume(self.config);
        for entry in files::entries(&private)? {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(PEER_LOG) || name.starts_with(NEW_BASE) {
                files::remove_tree(&entry.path())?;
            }
        }
        Ok(())
    }
}

/// Whether an entry is a regular file, without following a link.
pub fn is_file(entry: &std::fs::DirEntry) -> bool {
    entry.file_type().is_ok_and(|kind| kind.is_file())
}

/// Raft's files in a directory. The lock file is left out, since it is no part of the log.
pub fn raft_files(raft: &Path) -> Result<Vec<(String, PathBuf)>, Error> {
    let mut found = Vec::new();
    for entry in files::entries(raft)? {
        let name = entry.file_name().to_string_lossy().into_owned();
        if is_raft_file(&name) && name != "dqlite-lock" && is_file(&entry) {
            found.push((name, entry.path()));
        }
    }
    found.sort();
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::testing::{NOTHING, Node, WRITABLE, contents, names};

    #[test]
    fn a_log_of_this_nodes_own_that_the_volume_has_all_of_is_retired_without_its_identity() {
        for database in Database::DQLITE {
            let node = Node::new(NOTHING);
            let raft = raft_directory(database, &node.spare(database));
            fs::write(raft.join("open-1"), "entries").unwrap();
            // Only the first time there is a log.
            for _ in 0..2 {
                node.context().quarantine_own_log(database).unwrap();
                assert_eq!(names(&raft), ["cluster.yaml", "info.yaml"]);
                let kept = contents(&node.paths.quarantine()).into_keys();
                let kept: Vec<_> = kept
                    .map(|path| path.rsplit_once('/').unwrap().1.to_owned())
                    .collect();
                assert_eq!(kept, ["metadata1", "open-1"]);
            }
        }
    }

    #[test]
    fn where_there_is_no_log_of_this_nodes_own_nothing_is_retired() {
        let node = Node::new(NOTHING);
        for database in Database::DQLITE {
            let raft = raft_directory(database, &node.spare(database));
            fs::remove_file(raft.join("metadata1")).unwrap();
            node.context().quarantine_own_log(database).unwrap();
            fs::remove_dir_all(&raft).unwrap();
            node.context().quarantine_own_log(database).unwrap();
        }
        assert!(!node.paths.quarantine().exists());
    }

    #[test]
    fn fetched_logs_and_half_made_bases_go_and_nothing_else_does() {
        let node = Node::new(WRITABLE);
        let private = node.paths.private_on_volume(&node.config);
        for name in ["peer-log-hatwo", "new-base-k8sd", "bundle-2"] {
            fs::create_dir_all(private.join(name)).unwrap();
        }
        node.context().drop_fetched_logs().unwrap();
        assert_eq!(names(&private), ["bundle-2"]);
    }

    #[test]
    fn a_link_or_a_directory_with_a_segments_name_is_no_part_of_a_log() {
        let dir = tempfile::tempdir().unwrap();
        let segment = dir.path().join("open-1");
        fs::write(&segment, "entries").unwrap();
        std::os::unix::fs::symlink(&segment, dir.path().join("open-2")).unwrap();
        fs::create_dir(dir.path().join("open-3")).unwrap();
        assert_eq!(
            raft_files(dir.path()).unwrap(),
            [("open-1".into(), segment)]
        );
    }
}
