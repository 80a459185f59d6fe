//! What the observer and the executor need of one kind of database.

use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::{Contents, Directories, Known};
use two_node_ha_planner::record::Epoch;

use super::logs::{ComparedLogs, LogReader};
use super::probe::Datastore;
use crate::effect::{Error, Progress, StepContext};

/// Reads and changes the files of one database. The default methods fit a database that writes only on the volume, and
/// that recovers from a crash by itself.
pub trait Engine {
    /// The contents of a directory on which the database may be started.
    fn contents(&self, directory: &Path) -> Contents;

    /// Inspects a state directory that is not a link yet. Returns its contents, and whether they name this node as the
    /// only voter.
    fn original(&self, state: &Path) -> (Contents, Option<bool>);

    /// Whether a state directory that is not a link yet belongs to a member that has to be removed from its cluster first.
    fn is_own_member(&self, _state: &Path) -> bool {
        false
    }

    /// The contents of the spare directory. `original` is the state directory, if that is not a link.
    fn spare(&self, spare: &Path, original: Option<&Path>) -> Contents;

    /// Reads the raft log in the spare directory, and stores the findings in `found`.
    fn read_spare_log(
        &self,
        _paths: &Paths,
        _config: &Config,
        _found: &mut Directories,
        _log_reader: &mut LogReader,
    ) {
    }

    /// The database on the mounted volume, and how other logs on this node relate to its log.
    fn on_volume(
        &self,
        paths: &Paths,
        config: &Config,
        epoch: &Known<Epoch>,
        log_reader: &mut LogReader,
    ) -> (Contents, ComparedLogs);

    /// Saves in the spare directory what this node needs to become the spare. Runs on the voter: in the initial set-up,
    /// and before it leaves the volume.
    fn keep_identity(&self, context: StepContext<'_>) -> Result<(), Error>;

    /// Makes the first spare directory, from a state directory that is not a link yet. The services are stopped.
    fn keep_original(
        &self,
        context: StepContext<'_>,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error>;

    /// Prepares the database on the volume to run with this node as its only voter. The caller keeps the volume
    /// mounted, and has checked that the services are stopped and that this node owns the epoch.
    fn take_over(
        &self,
        context: StepContext<'_>,
        epoch: &mut Epoch,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error>;

    /// Cleans up after a takeover, once `epoch.json` lists the database as recovered.
    fn end_takeover(&self, _context: StepContext<'_>, _epoch: &Epoch) -> Result<(), Error> {
        Ok(())
    }

    /// Repairs files that a crash left half-written. Called right before the cluster manager (k8sd) starts.
    fn prepare_start(&self, _context: StepContext<'_>) {}

    /// Whether the datastore that was just started can load its data. If not, updates `epoch.json` so that the recovery
    /// is repeated.
    fn loads(
        &self,
        _context: StepContext<'_>,
        _datastore: &dyn Datastore,
        _progress: &mut Progress<'_>,
    ) -> Result<bool, Error> {
        Ok(true)
    }

    /// The files on the volume from which the peer makes its spare, with their names in the bundle. The voter runs.
    fn bundle(&self, _paths: &Paths, _config: &Config) -> Result<Vec<(String, PathBuf)>, String> {
        Ok(Vec::new())
    }

    /// Makes a database without keys in the new directory `to`, on this node's own disk. Its revisions are above
    /// `revision`, if it lets that be chosen.
    fn create_empty(&self, context: StepContext<'_>, to: &Path, revision: i64)
    -> Result<(), Error>;

    /// Removes what the volume and its record know of a database that has been taken away.
    fn forget(&self, _context: StepContext<'_>, _epoch: &mut Epoch) -> Result<(), Error> {
        Ok(())
    }

    /// Makes the spare directory from the voter's bundle. The services are stopped.
    fn make_spare(&self, context: StepContext<'_>, bundle: &Path) -> Result<(), Error>;
}
