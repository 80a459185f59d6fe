//! The initial set-up, while the state directories of both nodes are still real directories.

use two_node_ha_datastore::directories;
use two_node_ha_datastore::effect::quarantine::set_aside;
use two_node_ha_datastore::engine;
use two_node_ha_disk as disk;
use two_node_ha_disk::tree;
use two_node_ha_host::links;
use two_node_ha_host::store::Record;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Contents, Known, LinkTarget};
use two_node_ha_planner::record::Epoch;

use super::{Actor, Error, Outcome, Progress, files};

impl Actor {
    /// Copies both databases of the voter onto the volume. They count as valid only once `epoch.json` is written at the
    /// end, so one step copies both, and starts over after a crash.
    pub(super) fn move_onto_volume(
        &mut self,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Error> {
        self.context().require_services_stopped()?;
        let _pin = self.context().pin_volume()?;
        match self.context().read_epoch() {
            Known::Absent => {}
            Known::Present(_) => return Ok(Outcome::Done),
            Known::Unreadable(why) => return Err(Error::guard(why)),
        }
        for database in self.config.k8s.databases() {
            if engine(database).is_own_member(&self.paths.state_directory(&self.config, database)) {
                return Err(Error::guard(format!(
                    "{database} may still have a member on {}",
                    self.peer.name
                )));
            }
        }
        let private = self.paths.private_on_volume(&self.config);
        files::private_directory(&private)?;
        if self.config.k8s.distribution.shares_files {
            // MicroK8s gives the files to its group, whose number may be another group's on the peer (I10).
            let top = self.paths.mount_point(&self.config);
            disk::effects::set_mode(&top, 0o700).map_err(Error::io("making private", &top))?;
        }
        for database in self.config.k8s.databases() {
            let from = self.paths.state_directory(&self.config, database);
            let to = self.paths.on_volume(&self.config, database);
            // A directory left by an interrupted set-up may be stale, so move it aside.
            if to.exists() {
                let name = format!("unrecorded-{database}");
                set_aside(&to, &private, &name).map_err(Error::io("setting aside", &to))?;
            }
            let copied = tree::copy(&from, &to, &self.interrupt, &mut |bytes| {
                progress(&format!(
                    "moving {database} onto the volume: {} KiB",
                    bytes / 1024
                ));
            })?;
            tracing::info!(
                database = database.name(),
                files = copied.files,
                bytes = copied.bytes,
                "{database} was copied onto the volume and read back"
            );
        }
        // Check again, in case the volume was remounted read-only during the copy. It cannot have been unmounted: the
        // first `_pin` holds its root directory open.
        let _pin = self.context().pin_volume()?;
        Epoch::first(&self.node.name, self.config.k8s.databases())
            .write(&self.paths.epoch(&self.config))?;
        self.journal.remember_epoch(1);
        Ok(Outcome::Done)
    }

    /// Copies the spare's real directory to its spare directory. A later step makes the state directory a link.
    pub(super) fn keep_original(
        &mut self,
        database: Database,
        progress: &mut Progress<'_>,
    ) -> Result<Outcome, Error> {
        self.context().require_services_stopped()?;
        if links::leads(&self.paths, &self.config, database) != LinkTarget::Directory {
            return Err(Error::guard(format!(
                "the state directory of {database} is not a real directory any more"
            )));
        }
        let to = self.paths.spare(database);
        let from = self.paths.state_directory(&self.config, database);
        let seen = directories(&self.paths, &self.config, database, false);
        if seen.spare == Contents::Former {
            // This node has left and rejoined the cluster, so its old spare directory is obsolete. So is the backup of
            // its old state directory, which is moved aside below to free the name for the new backup.
            self.journal.spare_epoch.remove(&database);
            if to.is_dir() {
                self.context().quarantine(&to, database)?;
            }
        }
        let kept = disk::link::kept_name(&from);
        if let (true, Some(beside), Some(name)) = (kept.exists(), kept.parent(), kept.file_name()) {
            set_aside(&kept, beside, &name.to_string_lossy())
                .map_err(Error::io("setting aside", &kept))?;
        }
        if !to.exists() {
            engine(database).keep_original(self.context(), progress)?;
        }
        // The initial set-up is epoch 1 on both nodes. A later epoch needs a bundle.
        self.journal.spare_epoch.entry(database).or_insert(1);
        Ok(Outcome::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::act::tests::{NOTHING, Node, names};

    #[test]
    fn a_node_that_was_joined_anew_keeps_its_new_identity_and_gives_the_old_one_up() {
        use two_node_ha_dqlite::read_info;
        use two_node_ha_node::database::raft_directory;
        let mut node = Node::new(NOTHING);
        let (paths, config) = (node.actor.paths.clone(), node.actor.config.clone());
        for database in Database::DQLITE {
            let state = paths.state_directory(&config, database);
            // Left by the initial set-up; and made by `k8s join-cluster`.
            std::fs::create_dir_all(disk::link::kept_name(&state)).unwrap();
            std::fs::remove_file(&state).unwrap();
            let raft = raft_directory(database, &state);
            std::fs::create_dir_all(&raft).unwrap();
            let text = "Address: 10.0.0.1:9000\nID: 42\nRole: 2\n";
            std::fs::write(raft.join("info.yaml"), text).unwrap();
            node.actor.journal.spare_epoch.insert(database, 7);
            // The second time is as after a crash.
            for _ in 0..2 {
                node.actor.keep_original(database, &mut |_| {}).unwrap();
                let spare = raft_directory(database, &paths.spare(database));
                assert_eq!(read_info(&spare).unwrap().unwrap().id, 42);
                assert_eq!(node.actor.journal.spare_epoch[&database], 1);
            }
            disk::link::flip(&state, &paths.spare(database)).unwrap();
        }
        assert_eq!(names(&paths.quarantine()).len(), Database::DQLITE.len());
    }
}
