//! The recovery of a database, after which this node is its only voter. It is made once in an epoch, and undone if it
//! fails; `native` changes the files.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use two_node_ha_disk::effects;
use two_node_ha_host::store::Record;
use two_node_ha_planner::Database;
use two_node_ha_planner::record::{Epoch, Phase};

use super::recovered;
use super::verify::Depth;
use crate::effect::{Error, Progress, StepContext, files};

impl StepContext<'_> {
    /// Recovers one database.
    pub(super) fn recover_raft(
        &self,
        database: Database,
        epoch: &mut Epoch,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error> {
        // I7: a database is recovered once in an epoch, and once more if the datastore could not load it
        // (`load_check`). The recovery writes the bundle's file last. As long as that file is missing, everything done
        // in this epoch is undone and done again, also what an older version of the agent did.
        let (paths, config) = (self.paths, self.config);
        let whole = recovered::is_whole(paths, config, epoch.epoch, database);
        if epoch.phase(database) == Phase::Pending && !whole {
            let first = self.begin_attempt(database, epoch.epoch)?;
            let depth = Depth::of(database, first);
            let kept = recovered::members(paths, config, epoch.epoch, database);
            let attempted = self.attempt((database, depth), epoch, &kept, progress);
            if !matches!(attempted, Ok(None)) {
                self.undo(database, epoch.epoch, &kept);
                // The next attempt compares the logs again, whether or not the database was put back.
                if epoch.stray.remove(&database).is_some() {
                    if let Err(unwritten) = epoch.write(&self.paths.epoch(self.config)) {
                        tracing::warn!("{unwritten}");
                    }
                }
            }
            if let Some(damage) = attempted? {
                return Err(self.record_damage(database, damage));
            }
            tracing::info!(
                database = database.name(),
                epoch = epoch.epoch,
                "{database} was recovered with {} as its only voter",
                self.node.name
            );
        }
        // The volume has all entries of this node's own log. That log names this node as a voter, so the planner would
        // otherwise compare it with the volume's for ever.
        self.quarantine_own_log(database)?;
        self.remove_tarball_for_k8sd(database)?;
        Ok(())
    }

    /// Removes what a recovery no longer needs once the record has the database as done.
    pub(super) fn end_recovery(&self, database: Database, epoch: &Epoch) -> Result<(), Error> {
        self.end_attempt(database, epoch.epoch)?;
        self.drop_old_bundles(epoch.epoch)?;
        if self
            .config
            .k8s
            .dqlite_databases()
            .all(|database| epoch.phase(database) == Phase::Done)
        {
            self.drop_fetched_logs()?;
            self.drop_old_copies(epoch.epoch)?;
            self.protect_archives();
        }
        Ok(())
    }

    /// Removes the files that would show the recovery as done. An older version of the agent may have made the tarball.
    pub(super) fn remove_recovered(&self, database: Database, epoch: &Epoch) -> Result<(), Error> {
        for made in [recovered::members, recovered::tarball] {
            let made = made(self.paths, self.config, epoch.epoch, database);
            files::remove_file(&made)?;
        }
        let bundle = self.paths.volume_bundle(self.config, epoch.epoch);
        if bundle.is_dir() {
            files::sync_directory(&bundle)?;
        }
        Ok(())
    }

    /// Recovers the database up to the file that is `kept` for the peer. Returns the damage if only a person can decide
    /// about it; then the database was not taken over.
    fn attempt(
        &self,
        (database, depth): (Database, Depth),
        epoch: &mut Epoch,
        kept: &Path,
        progress: &mut Progress<'_>,
    ) -> Result<Option<String>, Error> {
        self.adopt_stray_log(database, epoch)?;
        let damage = self.verify(database, depth, progress)?;
        if damage.is_none() {
            self.take_over_natively(database, kept, progress)?;
        }
        Ok(damage)
    }

    /// Puts the database back as it was before a failed attempt. If that fails too, the mark stays, and the next
    /// attempt begins by putting the database back.
    fn undo(&self, database: Database, epoch: u64, kept: &Path) {
        let undone = files::remove_file(kept)
            .and_then(|()| self.put_back(database, epoch))
            .and_then(|()| self.end_attempt(database, epoch));
        match undone {
            Ok(()) => tracing::info!(
                database = database.name(),
                "{database} was restored to its state before the failed recovery"
            ),
            Err(error) => tracing::error!(
                database = database.name(),
                "a recovery of {database} failed, and so did its rollback; the next attempt tries that first: \
                 {error}"
            ),
        }
    }

    /// Removes the `recovery_db.tar.gz` that an older version's recovery by `k8sd cluster-recover` has left in k8sd's
    /// directory if it was interrupted. k8sd would take it for a newer database at any later start, and every write
    /// since would be lost.
    fn remove_tarball_for_k8sd(&self, database: Database) -> Result<(), Error> {
        let state = self.paths.on_volume(self.config, database);
        let tarball = state.join("recovery_db.tar.gz");
        if database != Database::K8sd || !tarball.exists() {
            return Ok(());
        }
        files::remove_file(&tarball)?;
        files::sync_directory(&state)
    }

    /// Makes the archives private that `k8sd cluster-recover` has left in takeovers of older versions. They contain every
    /// secret of the cluster, and everybody can read them if such a takeover was interrupted.
    fn protect_archives(&self) {
        let snap = Path::new("/var/snap").join(&self.config.k8s.snap);
        let directories = [
            self.paths.at(&snap.join("common")),
            self.paths.on_volume(self.config, Database::K8sd),
            self.paths.spare(Database::K8sd),
        ];
        let entries = directories.iter().filter_map(|dir| dir.read_dir().ok());
        for entry in entries.flatten().flatten() {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            let is_archive = name.ends_with(".tar.gz")
                && (name.starts_with("recovery-k8s-dqlite-") || name.starts_with("db_backup."));
            let is_open = entry
                .metadata()
                .is_ok_and(|meta| meta.is_file() && meta.mode() & 0o077 != 0);
            if !is_archive || !is_open {
                continue;
            }
            let path = entry.path();
            if let Err(error) = effects::set_mode(&path, 0o600) {
                tracing::warn!(
                    "everybody can read {}, which contains secrets of the cluster, and that cannot be changed: {error}",
                    path.display()
                );
            }
        }
    }

    /// Removes the bundles of earlier epochs.
    fn drop_old_bundles(&self, epoch: u64) -> Result<(), Error> {
        let private = self.paths.private_on_volume(self.config);
        for entry in files::entries(&private)? {
            let path = entry.path();
            let old = path
                .file_name()
                .and_then(|name| name.to_str()?.strip_prefix("bundle-")?.parse::<u64>().ok())
                .is_some_and(|of| of < epoch);
            if old {
                files::remove_tree(&path)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use two_node_ha_host::store::takeover_copy;

    use crate::testing::{Node, names};

    /// The tarball is an older version's, whose agent ended between the recovery and its record.
    #[test]
    fn a_database_is_recovered_once_an_epoch_and_not_again_once_its_bundle_or_the_record_is_there()
    {
        let whole = [recovered::tarball, recovered::members];
        for (database, whole) in Database::DQLITE
            .into_iter()
            .flat_map(|d| whole.map(|w| (d, w)))
        {
            let node = Node::taking_over();
            let StepContext { paths, config, .. } = node.context();
            let bundle = whole(paths, config, 2, database);
            let mark = takeover_copy::mark(paths, config, 2, database);
            for path in [&bundle, &mark] {
                two_node_ha_disk::private_directory(path.parent().unwrap()).unwrap();
                fs::write(path, "whole").unwrap();
            }
            let for_k8sd = node.volume(Database::K8sd).join("recovery_db.tar.gz");
            fs::write(&for_k8sd, "whole").unwrap();
            // There is no log to recover.
            node.recover(database).unwrap();
            assert_eq!(node.recorded().phase(database), Phase::Done);
            assert!(!mark.exists(), "{database}");
            assert_eq!(for_k8sd.exists(), database != Database::K8sd);
            fs::remove_file(&bundle).unwrap();
            node.recover(database).unwrap();
            assert_eq!(node.recorded().phase(database), Phase::Done);
        }
    }

    #[test]
    fn archives_of_older_versions_with_secrets_are_made_private() {
        let node = Node::taking_over();
        let snap = node.paths.at(Path::new("/var/snap/k8s/common"));
        fs::create_dir_all(&snap).unwrap();
        let state = node.volume(Database::K8sd);
        let files = [
            (snap.join("recovery-k8s-dqlite-1-recovery.tar.gz"), 0o600),
            (state.join("db_backup.1.tar.gz"), 0o600),
            (snap.join("notes.tar.gz"), 0o644),
        ];
        for (path, _) in &files {
            fs::write(path, "").unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(0o644)).unwrap();
        }
        node.context().protect_archives();
        for (path, mode) in &files {
            let found = fs::metadata(path).unwrap().mode() & 0o777;
            assert_eq!(found, *mode, "{}", path.display());
        }
    }

    #[test]
    fn the_bundles_of_earlier_epochs_are_removed() {
        let node = Node::taking_over();
        let StepContext { paths, config, .. } = node.context();
        for of in 1..=3 {
            fs::create_dir_all(paths.volume_bundle(config, of)).unwrap();
        }
        node.context().drop_old_bundles(2).unwrap();
        let private = paths.private_on_volume(config);
        assert_eq!(names(&private), ["bundle-2", "bundle-3"]);
    }

    #[test]
    fn a_private_archive_and_a_directory_with_an_archives_name_keep_their_modes() {
        let node = Node::taking_over();
        let file = node.volume(Database::K8sd).join("db_backup.1.tar.gz");
        let directory = file.with_file_name("db_backup.2.tar.gz");
        fs::write(&file, "").unwrap();
        fs::create_dir(&directory).unwrap();
        for (path, mode) in [(file, 0o400), (directory, 0o755)] {
            fs::set_permissions(&path, fs::Permissions::from_mode(mode)).unwrap();
            node.context().protect_archives();
            assert_eq!(fs::metadata(path).unwrap().mode() & 0o777, mode);
        }
    }

    #[test]
    fn a_recovery_tarball_is_removed_only_from_the_directory_of_k8sd() {
        let node = Node::taking_over();
        let context = node.context();
        for database in Database::DQLITE {
            let tarball = node.volume(database).join("recovery_db.tar.gz");
            fs::write(&tarball, "").unwrap();
            context.remove_tarball_for_k8sd(database).unwrap();
            assert_eq!(tarball.exists(), database != Database::K8sd);
        }
    }

    #[test]
    fn fetched_logs_stay_until_the_last_database_is_recovered() {
        let node = Node::taking_over();
        let context = node.context();
        let fetched = context
            .paths
            .peer_log(context.config, "hatwo", Database::K8sd);
        fs::create_dir_all(&fetched).unwrap();
        let mut epoch = node.recorded();
        for database in Database::DQLITE {
            assert!(fetched.exists());
            epoch.mark_recovered(database);
            context.end_recovery(database, &epoch).unwrap();
        }
        assert!(!fetched.exists());
    }
}
