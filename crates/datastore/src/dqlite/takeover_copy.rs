//! The copy of a database from before a takeover, which is put back if the takeover was interrupted.

use std::io;
use std::time::Instant;

use two_node_ha_disk as disk;
use two_node_ha_disk::linked_copy::{self, Treatment};
use two_node_ha_disk::{effects, tree};
use two_node_ha_host::store::takeover_copy;
use two_node_ha_planner::Database;
use two_node_ha_planner::record::{Epoch, Phase};

use crate::effect::quarantine::{drop_surplus, set_aside};
use crate::effect::{Error, StepContext, files};

/// Prefix of a directory that is exchanged for the database when the copy is put back.
const PUT_BACK: &str = "put-back-";

/// How a file of the database is copied.
///
/// Closed segments, snapshots and k8sd's archives are never written to again, so they are linked. Other archives are
/// left out: each is a copy of the whole database, as is the `recovery_db.tar.gz` that `k8sd cluster-recover` leaves.
/// Unfinished files belong to nobody.
fn copy_method(name: &str) -> Treatment {
    let digits = |text: &str| text.len() >= 16 && text.bytes().all(|b| b.is_ascii_digit());
    let closed = name
        .split_once('-')
        .is_some_and(|(first, last)| digits(first) && digits(last));
    if name.ends_with(".tar.gz") {
        if name.starts_with("db_backup.") {
            Treatment::Link
        } else {
            Treatment::Skip
        }
    } else if name.starts_with("tmp-") || name.ends_with(".part") {
        Treatment::Skip
    } else if closed || name.starts_with("snapshot-") {
        Treatment::Link
    } else {
        Treatment::Copy
    }
}

impl StepContext<'_> {
    /// Copies the database before a takeover changes it, and marks the takeover as under way. If an earlier takeover
    /// was interrupted, the database is put back first. Returns whether this is the first attempt in this epoch.
    pub(super) fn begin_attempt(&self, database: Database, epoch: u64) -> Result<bool, Error> {
        if let Some(copy) = takeover_copy::interrupted(self.paths, self.config, database, epoch) {
            tracing::warn!(
                database = database.name(),
                copy = %copy.display(),
                "a takeover of {database} was interrupted; it restarts from the copy in {}",
                copy.display()
            );
            self.put_back(database, epoch)?;
            return Ok(false);
        }
        let copy = takeover_copy::copy(self.paths, self.config, epoch, database);
        let from = self.paths.on_volume(self.config, database);
        let first = !copy.exists();
        if !first {
            // An earlier attempt failed and was undone. Pacemaker may start many more.
            if linked_copy::is_current(&from, &copy, &copy_method)? {
                self.set_mark(database, epoch)?;
                return Ok(false);
            }
            // Somebody has changed the database since, perhaps to repair it. That change must not be lost.
            let directory = takeover_copy::directory(self.paths, self.config, epoch);
            set_aside(&copy, &directory, database.name())
                .map_err(Error::io("setting aside", &copy))?;
        }
        let began = Instant::now();
        let kept = linked_copy::create(&from, &copy, &copy_method)?;
        self.set_mark(database, epoch)?;
        tracing::info!(
            database = database.name(),
            epoch,
            linked = kept.linked,
            copied = kept.copied,
            bytes = kept.bytes,
            ms = began.elapsed().as_millis() as u64,
            "{database} as it was before epoch {epoch} is kept in {}",
            copy.display()
        );
        Ok(first)
    }

    /// Removes the mark: from here on the database itself counts, and not its copy.
    pub(super) fn end_attempt(&self, database: Database, epoch: u64) -> Result<(), Error> {
        let mark = takeover_copy::mark(self.paths, self.config, epoch, database);
        files::remove_file(&mark)?;
        let directory = takeover_copy::directory(self.paths, self.config, epoch);
        if directory.is_dir() {
            files::sync_directory(&directory)?;
        }
        Ok(())
    }

    /// Carries the copy of an interrupted takeover over into the next epoch, before that epoch is recorded.
    pub(super) fn carry_interrupted(&self, now: &Epoch, next: u64) -> Result<(), Error> {
        // This directory is left from an epoch that was never recorded. The last owner may have written more since.
        let stale = takeover_copy::directory(self.paths, self.config, next);
        files::remove_tree(&stale)?;
        for database in self.config.k8s.dqlite_databases() {
            if now.phase(database) != Phase::Pending {
                continue;
            }
            let copy = takeover_copy::interrupted(self.paths, self.config, database, now.epoch);
            if let Some(copy) = copy {
                let to = takeover_copy::copy(self.paths, self.config, next, database);
                linked_copy::create(&copy, &to, &copy_method)?;
                self.set_mark(database, next)?;
            }
        }
        Ok(())
    }

    fn set_mark(&self, database: Database, epoch: u64) -> Result<(), Error> {
        let mark = takeover_copy::mark(self.paths, self.config, epoch, database);
        let directory = takeover_copy::directory(self.paths, self.config, epoch);
        match effects::create_private(&mark) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(Error::io("writing", &mark)(error));
            }
            // The mark is an empty file: only its existence counts.
            _ => {}
        }
        files::sync_directory(&directory)
    }

    /// Exchanges the database for its copy, and sets the changed database aside.
    pub(super) fn put_back(&self, database: Database, epoch: u64) -> Result<(), Error> {
        let volume = self.paths.on_volume(self.config, database);
        let copy = takeover_copy::copy(self.paths, self.config, epoch, database);
        let private = self.paths.private_on_volume(self.config);
        let new = private.join(format!("{PUT_BACK}{database}"));
        files::remove_tree(&new)?;
        linked_copy::create(&copy, &new, &copy_method)?;
        self.require_services_stopped()?;
        let _pin = self.pin_volume()?;
        files::exchange(&new, &volume)?;
        let directory = takeover_copy::directory(self.paths, self.config, epoch);
        let name = format!("{database}-undone");
        set_aside(&new, &directory, &name).map_err(Error::io("setting aside", &new))?;
        // One directory for each failed attempt would fill the volume.
        drop_surplus(&directory, &name, self.config.agent.keep_backups)
    }

    /// Removes the oldest copies beyond the configured number, copies of epochs that were never recorded, and what a
    /// crash has left unfinished.
    pub(super) fn drop_old_copies(&self, now: u64) -> Result<(), Error> {
        let private = self.paths.private_on_volume(self.config);
        let all =
            takeover_copy::all(self.paths, self.config).map_err(Error::io("reading", &private))?;
        let keep = usize::try_from(self.config.agent.keep_backups).unwrap_or(usize::MAX);
        let recorded = all.iter().filter(|(epoch, _)| *epoch <= now).count();
        let surplus = recorded.saturating_sub(keep.max(1));
        for (index, (epoch, path)) in all.into_iter().enumerate() {
            if index >= surplus && epoch <= now {
                continue;
            }
            tracing::info!(directory = %path.display(), "dropping the copy from before epoch {epoch}");
            // Renamed first, because a directory under its final name counts as complete.
            let going = tree::staging_name(&path);
            disk::rename(&path, &going).map_err(Error::io("removing", &path))?;
        }
        for entry in files::entries(&private)? {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if name.starts_with(PUT_BACK) || (name.starts_with('.') && name.ends_with(".part")) {
                files::remove_tree(&entry.path())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::PathBuf;

    use two_node_ha_planner::world::first_epoch;

    use super::*;
    use crate::dqlite::carry_interrupted;
    use crate::testing::{Node, WRITABLE, names};

    #[test]
    fn only_what_dqlite_and_k8sd_never_write_into_again_is_linked() {
        for name in [
            "0000000000002369-0000000000002655",
            "snapshot-2-2048-642428",
            "snapshot-2-2048-642428.meta",
            "db_backup.2026-01-02T150405Z.tar.gz",
        ] {
            assert_eq!(copy_method(name), Treatment::Link, "{name}");
        }
        for name in [
            "open-1",
            "metadata1",
            "cluster.yaml",
            "1-2",
            "0000000000002369-notes",
            "patch.global.sql",
        ] {
            assert_eq!(copy_method(name), Treatment::Copy, "{name}");
        }
        for name in ["recovery_db.tar.gz", "tmp-Xyz", "x.part"] {
            assert_eq!(copy_method(name), Treatment::Skip, "{name}");
        }
    }
    /// A copy from before that epoch, with or without the mark of a takeover that is under way.
    fn copied(node: &Node, epoch: u64, database: Database, marked: bool) -> [PathBuf; 2] {
        let (paths, config) = (&node.paths, &node.config);
        let copy = takeover_copy::copy(paths, config, epoch, database);
        fs::create_dir_all(&copy).unwrap();
        fs::write(copy.join("of"), format!("{epoch}")).unwrap();
        let mark = takeover_copy::mark(paths, config, epoch, database);
        if marked {
            fs::write(&mark, "").unwrap();
        }
        [copy, mark]
    }

    #[test]
    fn an_attempt_that_has_ended_is_marked_no_more_and_may_end_twice() {
        let node = Node::new(WRITABLE);
        let [copy, mark] = copied(&node, 2, Database::K8sd, true);
        for _ in 0..2 {
            node.context().end_attempt(Database::K8sd, 2).unwrap();
            assert!(!mark.exists());
        }
        assert!(copy.exists(), "it is kept for an operator");
        node.context().end_attempt(Database::K8sd, 7).unwrap();
        fs::create_dir(&mark).unwrap();
        let error = node.context().end_attempt(Database::K8sd, 2).unwrap_err();
        let said = format!("removing {}", mark.display());
        assert!(error.to_string().contains(&said), "{error}");
    }

    #[test]
    fn the_copy_of_a_takeover_that_was_cut_off_is_carried_into_the_next_epoch_and_no_other_is() {
        for (done, marked) in [(false, true), (false, false), (true, true)] {
            let node = Node::new(WRITABLE);
            let mut now = first_epoch("haone").taken_over_by("hatwo");
            if done {
                now.mark_recovered(Database::K8sd);
            }
            copied(&node, 2, Database::K8sd, marked);
            // Of an epoch 3 that was never recorded.
            let [stale, _] = copied(&node, 3, Database::K8sDqlite, true);
            carry_interrupted(node.context(), &now, 3).unwrap();
            assert!(!stale.exists(), "a copy older than the last owner's writes");
            let (paths, config) = (&node.paths, &node.config);
            let carried = takeover_copy::interrupted(paths, config, Database::K8sd, 3);
            if done || !marked {
                assert_eq!(carried, None, "done {done}, marked {marked}");
            } else {
                let of = fs::read_to_string(carried.unwrap().join("of")).unwrap();
                assert_eq!(of, "2");
            }
        }
    }

    #[test]
    fn the_newest_recorded_copies_stay_and_unrecorded_or_unfinished_ones_go() {
        let mut node = Node::new(WRITABLE);
        let mut config = (*node.config).clone();
        config.agent.keep_backups = 2;
        node.config = config.into();
        for epoch in [1, 2, 3, 4, 9] {
            copied(&node, epoch, Database::K8sd, false);
        }
        let private = node.paths.private_on_volume(&node.config);
        let others = [".hidden", "bundle-4", "notes.part"];
        let unfinished = [".before-epoch-1.part", "put-back-k8sd"];
        for name in others.iter().chain(&unfinished) {
            fs::create_dir(private.join(name)).unwrap();
        }
        node.context().drop_old_copies(4).unwrap();
        assert_eq!(
            names(&private),
            [
                ".hidden",
                "before-epoch-3",
                "before-epoch-4",
                "bundle-4",
                "notes.part"
            ]
        );
    }

    #[test]
    fn a_mark_may_be_set_twice_and_one_that_cannot_be_written_is_an_error() {
        let node = Node::new(WRITABLE);
        let set = || node.context().set_mark(Database::K8sd, 2);
        let why = set().unwrap_err().to_string();
        assert!(why.starts_with("writing "), "{why}");
        copied(&node, 2, Database::K8sd, true);
        set().unwrap();
    }
}
