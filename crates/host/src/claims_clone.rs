//! The directory on the storage in which a backup has its clone of the claims. It shares their blocks, so it grows by
//! what the pods overwrite or delete.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use two_node_ha_command::{Call, Error, Runner};
use two_node_ha_disk::effects;
use two_node_ha_disk::space::free_and_total;

/// For the storage that is mounted here.
#[derive(Debug, Clone, Copy)]
pub struct ClaimsClone<'a>(pub &'a Path);

impl ClaimsClone<'_> {
    /// The agent deletes whatever has this name, so it is none that a person would choose.
    pub fn path(self) -> PathBuf {
        self.0.join(".two-node-ha-clone")
    }

    pub fn discarded(self) -> PathBuf {
        self.0.join(".two-node-ha-clone.old")
    }

    /// The free bytes beyond those that a clone has to leave.
    pub fn measure_room(self) -> io::Result<u64> {
        free_and_total(self.0).map(|(free, total)| free.saturating_sub(total / 32))
    }

    /// It loses its name before any file, so that a backup cannot take a part of it for the whole.
    pub fn discard(self) -> io::Result<()> {
        match effects::rename(&self.path(), &self.discarded()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            done => done,
        }
    }

    /// Deletes what is discarded, for a moment.
    pub fn sweep(self, runner: &dyn Runner) -> io::Result<()> {
        sweep(&self.discarded(), runner)
    }
}

/// Deletes a tree on the storage, or as much of it as delays no release. That would kill a process that did this itself.
pub fn sweep(tree: &Path, runner: &dyn Runner) -> io::Result<()> {
    let call = Call::new("rm", Duration::from_secs(2))
        .args(["-rf", "--one-file-system", "--"])
        .args([tree]);
    match runner.run(&call) {
        Ok(output) if !output.success() => Err(io::Error::other(output.failure(&call))),
        Ok(_) | Err(Error::Deadline { .. }) => Ok(()),
        Err(error) => Err(io::Error::other(two_node_ha_command::describe_error(
            &error,
        ))),
    }
}
