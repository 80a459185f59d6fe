//! Applies a recovery plan. It is crash-safe: after every step, dqlite can start with the complete log.

use std::fs::{self, File, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use thiserror::Error;
use two_node_ha_disk::{FileError, io_error};
use two_node_ha_disk::{atomic, effects, remove_file_if_there};

use super::configuration::{MembershipError, encode_members};
use super::plan::{Closing, Plan};
use crate::configuration::Server;
use crate::encode::encode_batch;
use crate::entry::EntryType;
use crate::metadata::FORMAT;
use crate::remedy::closed_name;
use crate::report::Position;

/// The file that a running dqlite (1.16.5 and later) and `raft_recover` lock.
const LOCK_FILE: &str = "dqlite-lock";

/// Statistics of a recovery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RecoveryStats {
    /// Number of open segments that were closed.
    pub closed: usize,
    /// Number of open segments without entries that were removed.
    pub removed: usize,
    /// The added entry; `None` if the log already ended with this configuration.
    pub added: Option<Position>,
}

/// Why a recovery was not completed. The log is unchanged or already has the new entry, and planning and applying again
/// completes it.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// An operation on a file failed.
    #[error("{0}. Nothing of the log is lost: fix that and run the recovery again")]
    Io(#[from] FileError),
    /// The new members are invalid. Nothing was changed.
    #[error(transparent)]
    Membership(#[from] MembershipError),
    /// A node or another recovery holds dqlite's lock. Nothing was changed.
    #[error(
        "another process holds the lock {}: a node is running there, or another recovery. Stop it first",
        .0.display()
    )]
    Running(PathBuf),
    /// The directory has changed since the plan was made.
    #[error(
        "{} has changed since it was checked: stop whatever writes to it, and run the recovery again",
        .0.display()
    )]
    Changed(PathBuf),
}

/// Applies a plan and makes `configuration` the raft membership. The caller must ensure that nothing else uses the
/// directory: dqlite's lock detects neither a dqlite before 1.16.5 nor one that starts meanwhile.
pub fn apply(plan: &Plan, configuration: &[Server]) -> Result<RecoveryStats, ApplyError> {
    let dir = plan.directory.as_path();
    let content = segment(plan.term, &encode_members(configuration)?);
    let _lock = lock(&dir.join(LOCK_FILE))?;
    let neighbour = dir.join(plan.neighbour);
    let neighbour = fs::metadata(&neighbour).map_err(io_error("look at", &neighbour))?;
    let mut applied = RecoveryStats::default();
    for closing in &plan.closings {
        match closing {
            Closing::Close {
                file,
                size,
                keep,
                to,
            } => {
                close(dir, &dir.join(file), *size, *keep, &dir.join(to))?;
                applied.closed += 1;
            }
            Closing::Remove { file, size } => {
                let path = dir.join(file);
                let meta = fs::metadata(&path).map_err(io_error("look at", &path))?;
                unchanged(&path, &meta, *size)?;
                effects::remove_file(&path).map_err(io_error("remove the unused", &path))?;
                applied.removed += 1;
            }
        }
    }
    for file in &plan.leftovers {
        let path = dir.join(file);
        remove_file_if_there(&path).map_err(io_error("remove the leftover", &path))?;
    }
    if plan.is_done(configuration) {
        // An interrupted recovery may have created the last segment without syncing the directory.
        effects::sync_directory(dir).map_err(io_error("sync", dir))?;
        return Ok(applied);
    }
    let index = plan.last.index.saturating_add(1);
    let path = dir.join(closed_name(index, 1));
    let made =
        atomic::create_like(&path, &content, &neighbour).map_err(io_error("write", &path))?;
    if !made {
        return Err(ApplyError::Changed(path));
    }
    applied.added = Some(Position {
        term: plan.term,
        index,
    });
    Ok(applied)
}

/// Encodes a closed segment with one entry as `uvWriteClosedSegment` does, except for the term.
fn segment(term: u64, configuration: &[u8]) -> Vec<u8> {
    let mut content = FORMAT.to_le_bytes().to_vec();
    content.extend(encode_batch(&[(term, EntryType::Change, configuration)]));
    content
}

/// Turns an open segment into a closed one (`UvFsTruncateAndRenameFile`).
///
/// If the power fails between truncating and renaming, the segment is still an open one with all its entries. Each new
/// name is made durable before the next segment is renamed. Otherwise a power cut could keep only the second of two new
/// names, and that segment would lie beyond the end of the log.
fn close(dir: &Path, path: &Path, size: u64, keep: u64, to: &Path) -> Result<(), ApplyError> {
    let file = File::options()
        .read(true)
        .write(true)
        .open(path)
        .map_err(io_error("open", path))?;
    let meta = file.metadata().map_err(io_error("look at", path))?;
    unchanged(path, &meta, size)?;
    if keep != size {
        effects::set_size(&file, keep).map_err(io_error("cut off", path))?;
    }
    // The file is synced even if nothing is cut off, because its writer may have been killed before the data was
    // durable.
    effects::sync(&file).map_err(io_error("sync", path))?;
    match effects::rename_new(path, to) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            return Err(ApplyError::Changed(to.to_owned()));
        }
        renamed => renamed.map_err(io_error("close", path))?,
    }
    Ok(effects::sync_directory(dir).map_err(io_error("sync", dir))?)
}

fn unchanged(path: &Path, meta: &Metadata, size: u64) -> Result<(), ApplyError> {
    if meta.is_file() && meta.len() == size {
        Ok(())
    } else {
        Err(ApplyError::Changed(path.to_owned()))
    }
}

/// Takes dqlite's lock until the recovery is done. If the lock file is missing, no node that uses it has ever run here.
fn lock(path: &Path) -> Result<Option<Flock<File>>, ApplyError> {
    let file = match File::options().read(true).write(true).open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(io_error("open", path))?,
    };
    match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(Some(lock)),
        Err((_, Errno::EWOULDBLOCK)) => Err(ApplyError::Running(path.to_owned())),
        Err((_, errno)) => Err(io_error("lock", path)(errno.into()).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Role;

    /// Compares the segment of a recovery for two members with the bytes that libdqlite writes.
    /// `tests/recovered_starts.rs` compares it with libdqlite itself.
    #[test]
    fn the_new_segment_is_that_of_libdqlite_byte_for_byte() {
        let members = [(1, 1, Role::Spare), (2, 2, Role::Voter)].map(|(id, host, role)| Server {
            id,
            address: format!("10.0.0.1{host}:9000"),
            role,
        });
        let content = segment(7, &encode_members(&members).unwrap());
        let mut expected: Vec<u8> = Vec::new();
        // Format
        expected.extend([1, 0, 0, 0, 0, 0, 0, 0]);
        // Checksums of header and data
        expected.extend([0; 8]);
        // One entry: term 7, type CHANGE, 64 bytes
        expected.extend([1, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend([7, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend([3, 0, 0, 0, 64, 0, 0, 0]);
        // Encoding and two members, each with id, address and role
        expected.push(1);
        expected.extend([2, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend([1, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend(b"10.0.0.11:9000\0");
        expected.push(2);
        expected.extend([2, 0, 0, 0, 0, 0, 0, 0]);
        expected.extend(b"10.0.0.12:9000\0");
        expected.push(1);
        expected.extend([0; 7]);
        let sum = |range: std::ops::Range<usize>| crate::crc32(&content[range]).to_le_bytes();
        expected[8..12].copy_from_slice(&sum(16..40));
        expected[12..16].copy_from_slice(&sum(40..104));
        assert_eq!(content.len(), 104);
        assert_eq!(content, expected);
    }
}
