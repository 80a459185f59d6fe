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

    /// The contents of a state directory that is not a link yet, and whether this node is the only voter by them.
    fn original(&self, state: &Path) -> (Contents, Option<bool>);

    /// Whether a state directory that is not a link yet belongs to a member that has to be removed from its cluster first.
    fn is_own_member(&self, _state: &Path) -> bool {
        false
    }

    /// The contents of the spare directory. `original` is the state directory, if that is not a link.
    fn spare(&self, spare: &Path, original: Option<&Path>) -> Contents;

    /// Adds what the log in the spare directory shows.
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

    /// Prepares the database on the volume to run with this node as its only voter. The volume is pinned, the services
    /// are stopped, and this node owns the epoch.
    fn take_over(
        &self,
        context: StepContext<'_>,
        epoch: &mut Epoch,
        progress: &mut Progress<'_>,
    ) -> Result<(), Error>;

    /// Removes what the takeover has left, once the record has the database as done.
    fn end_takeover(&self, _context: StepContext<'_>, _epoch: &Epoch) -> Result<(), Error> {
        Ok(())
    }

    /// Restores files that a crash has torn, right before the manager's service starts.
    fn prepare_start(&self, _context: StepContext<'_>) {}

    /// Whether the datastore that was just started can load its data. If not, the record asks for another takeover.
    fn loads(
        &self,
        _context: StepContext<'_>,
        _datastore: &dyn Datastore,
        _progress: &mut Progress<'_>,
    ) -> Result<bool, Error> {
        Ok(true)
    }

    /// The files on the volume from which the peer makes its spare, with their names in the bundle. The voter runs.
    fn bundle(
        &self,
        _paths: &Paths,
        _config: &Config,
        _epoch: u64,
    ) -> Result<Vec<(String, PathBuf)>, String> {
        Ok(Vec::new())
    }

    /// Makes the spare directory from the voter's bundle. The services are stopped.
    fn make_spare(&self, context: StepContext<'_>, bundle: &Path) -> Result<(), Error>;
}
