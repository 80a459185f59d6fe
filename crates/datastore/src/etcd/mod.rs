//! etcd: one member, whose data directory is on the volume. The voter runs it with its own arguments and certificates,
//! and etcd recovers from a crash by itself. The spare runs no member.

pub mod alarms;
pub mod client;
mod compaction;
pub mod directory;
mod empty;
pub mod environment;
pub mod members;
pub mod snap;
pub mod version;

use std::path::Path;

use two_node_ha_config::{Config, Database};
use two_node_ha_disk::link;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::{Contents, Known};
use two_node_ha_planner::record::Epoch;

use super::engine::Engine;
use super::logs::{ComparedLogs, LogReader};
use crate::effect::{Error, Progress, StepContext, files};
use directory::Mark;

/// I6: a spare's link leads to a regular file with this text. The founder's arguments would found an empty cluster in
/// any directory. In a file etcd can create nothing, even as root, and on any file system.
const PLACEHOLDER: &str = "etcd runs only on the voter, on the volume. This file keeps it from founding an empty cluster here.\n\
                           See two-node-ha(8), ETCD.\n";

/// The engine of etcd.
pub(super) struct Etcd;

impl Engine for Etcd {
    fn contents(&self, directory: &Path) -> Contents {
        directory::contents(directory)
    }

    fn original(&self, state: &Path) -> (Contents, Option<bool>) {
        match (directory::contents(state), Mark::of(state)) {
            (Contents::Missing, _) => (Contents::NoMember, None),
            (contents, Ok(mark)) => (contents, mark.map(|mark| mark == Mark::Only)),
            (_, Err(error)) => (
                Contents::Trap(format!("reading {}: {error}", state.display())),
                None,
            ),
        }
    }

    fn is_own_member(&self, state: &Path) -> bool {
        directory::is_own_member(state)
    }

    fn spare(&self, spare: &Path, original: Option<&Path>) -> Contents {
        // This node has joined again, and the directory of its former member has to make room.
        if original.is_some_and(|state| link::kept_name(state).exists()) {
            return Contents::Former;
        }
        match spare.symlink_metadata() {
            Ok(meta) if meta.is_file() => Contents::Waiting,
            // Unlike a missing identity of dqlite, this keeps no node from taking over.
            _ => Contents::Trap(format!(
                "the placeholder {} is missing, or is not a file",
                spare.display()
            )),
        }
    }

    fn on_volume(
        &self,
        paths: &Paths,
        config: &Config,
        _: &Known<Epoch>,
        _: &mut LogReader,
    ) -> (Contents, ComparedLogs) {
        (
            directory::contents(&paths.on_volume(config, Database::Etcd)),
            ComparedLogs::default(),
        )
    }

    fn keep_identity(&self, context: StepContext<'_>) -> Result<(), Error> {
        create_placeholder(context)
    }

    fn keep_original(&self, context: StepContext<'_>, _: &mut Progress<'_>) -> Result<(), Error> {
        create_placeholder(context)
    }

    fn take_over(
        &self,
        context: StepContext<'_>,
        _: &mut Epoch,
        _: &mut Progress<'_>,
    ) -> Result<(), Error> {
        match directory::contents(&context.paths.on_volume(context.config, Database::Etcd)) {
            Contents::Database => Ok(()),
            found => Err(Error::guard(format!(
                "the volume has no database of etcd ({found:?})"
            ))),
        }
    }

    fn create_empty(
        &self,
        context: StepContext<'_>,
        to: &Path,
        revision: i64,
    ) -> Result<(), Error> {
        empty::create(context, to, revision)
    }

    fn make_spare(&self, context: StepContext<'_>, _: &Path) -> Result<(), Error> {
        create_placeholder(context)
    }
}

fn create_placeholder(context: StepContext<'_>) -> Result<(), Error> {
    let spare = context.paths.spare(Database::Etcd);
    match spare.symlink_metadata() {
        Ok(meta) if meta.is_file() => return Ok(()),
        Ok(meta) if meta.is_dir() => context.quarantine(&spare, Database::Etcd)?,
        _ => {}
    }
    files::private_directory(&context.paths.spares())?;
    files::write(&spare, PLACEHOLDER.as_bytes())
}
