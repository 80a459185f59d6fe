//! The databases that dqlite keeps: k8s-dqlite's and k8sd's. Both nodes are members of each. A takeover rewrites raft's
//! configuration on the volume, and puts this node's identity there.

mod damage;
mod empty;
mod identity;
mod inspect;
mod load_check;
mod member;
mod native;
mod recover;
pub mod recovered;
pub mod snap_files;
mod spare;
mod stray_log;
mod takeover_copy;
mod torn_files;
mod verify;
pub(super) mod voters;
pub(super) mod watches;

use std::path::{Path, PathBuf};

use two_node_ha_config::{Config, Database};
use two_node_ha_disk::tree;
use two_node_ha_host::snap::members;
use two_node_ha_node::Paths;
use two_node_ha_node::database::{CLUSTER_FILES, raft_directory};
use two_node_ha_planner::observation::{Contents, Directories, Known, LinkTarget};
use two_node_ha_planner::record::Epoch;

use super::engine::Engine;
use super::logs::{ComparedLogs, LogReader};
use super::probe::Datastore;
use crate::effect::{Error, Progress, StepContext};

pub use inspect::own_id;
pub use stray_log::is_file;
pub use verify::find_damaged_tail;

/// The engine of one of dqlite's databases.
pub(super) struct Dqlite(pub Database);

impl Engine for Dqlite {
    fn contents(&self, directory: &Path) -> Contents {
        inspect::contents_of(directory, self.0)
    }

    fn original(&self, state: &Path) -> (Contents, Option<bool>) {
        match member::is_member(state, self.0) {
            true => (self.contents(state), inspect::voter_by_raft(state, self.0)),
            false => (Contents::NoMember, None),
        }
    }

    fn spare(&self, spare: &Path, original: Option<&Path>) -> Contents {
        match original.is_some_and(|state| member::of_another_member(spare, state, self.0)) {
            true => Contents::Former,
            false => self.contents(spare),
        }
    }

    fn read_spare_log(
        &self,
        paths: &Paths,
        config: &Config,
        found: &mut Directories,
        log_reader: &mut LogReader,
    ) {
        let database = self.0;
        let spare = raft_directory(database, &paths.spare(database));
        found.spare_log = log_reader.log(&spare, own_id(paths, config, database));
        if found.original_voter == Some(true) {
            let original = raft_directory(database, &paths.state_directory(config, database));
            found.original_end = log_reader
                .log(&original, None)
                .end()
                .map(|end| end.last.index);
        }
        found.struck_off = found.leads == LinkTarget::ToSpare
            && (member::is_struck_off(&spare) || members::has_lost_its_settings(paths, config));
    }

    fn on_volume(
        &self,
        paths: &Paths,
        config: &Config,
        epoch: &Known<Epoch>,
        log_reader: &mut LogReader,
    ) -> (Contents, ComparedLogs) {
        inspect::on_volume(paths, config, self.0, epoch, log_reader)
    }

    fn keep_identity(&self, context: StepContext<'_>) -> Result<(), Error> {
        context.keep_identity(self.0)
    }

    fn keep_original(
        &self,
        context: StepContext<'_>,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error> {
        let database = self.0;
        let from = context.paths.state_directory(context.config, database);
        let to = context.paths.spare(database);
        tree::copy(&from, &to, context.interrupt, &mut |bytes| {
            progress(&format!("keeping {database}: {} KiB", bytes / 1024));
        })?;
        Ok(())
    }

    fn take_over(
        &self,
        context: StepContext<'_>,
        epoch: &mut Epoch,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error> {
        context.recover_raft(self.0, epoch, progress)
    }

    fn end_takeover(&self, context: StepContext<'_>, epoch: &Epoch) -> Result<(), Error> {
        context.end_recovery(self.0, epoch)
    }

    fn prepare_start(&self, context: StepContext<'_>) {
        context.mend_before_start(self.0);
    }

    fn loads(
        &self,
        context: StepContext<'_>,
        datastore: &dyn Datastore,
        progress: &mut Progress<'_>,
    ) -> Result<bool, Error> {
        context.can_be_loaded(datastore, progress)
    }

    fn bundle(&self, paths: &Paths, config: &Config) -> Result<Vec<(String, PathBuf)>, String> {
        let mut files = native::for_a_spare(paths, config, self.0)?;
        // Renewed certificates are newer than any bundle.
        let volume = paths.on_volume(config, self.0);
        let certificates = CLUSTER_FILES.map(|name| (name.to_owned(), volume.join(name)));
        files.extend(certificates.into_iter().filter(|(_, path)| path.exists()));
        Ok(files)
    }

    fn create_empty(&self, context: StepContext<'_>, to: &Path, _: i64) -> Result<(), Error> {
        context.create_empty_log(self.0, to)
    }

    fn forget(&self, context: StepContext<'_>, epoch: &mut Epoch) -> Result<(), Error> {
        context.forget_log(self.0, epoch)
    }

    fn make_spare(&self, context: StepContext<'_>, bundle: &Path) -> Result<(), Error> {
        context.rebuild(self.0, bundle)
    }
}

/// Carries the copies of an interrupted takeover over into the epoch `next`, before that epoch is recorded.
pub fn carry_interrupted(context: StepContext<'_>, now: &Epoch, next: u64) -> Result<(), Error> {
    context.carry_interrupted(now, next)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::write_log;

    #[test]
    fn the_end_of_the_log_is_read_in_the_real_directory_of_a_voter() {
        let root = tempfile::tempdir().unwrap();
        let (paths, config) = (
            Paths::rooted(root.path().into()),
            two_node_ha_planner::world::config(),
        );
        let database = Database::K8sDqlite;
        let state = paths.state_directory(&config, database);
        std::fs::create_dir_all(&state).unwrap();
        write_log(&state, 3, 7);
        for is_voter in [false, true] {
            let mut found =
                two_node_ha_planner::world::new_member(is_voter).databases[&database].clone();
            Dqlite(database).read_spare_log(&paths, &config, &mut found, &mut LogReader::default());
            assert_eq!(found.original_end.is_some(), is_voter);
        }
    }
}
