//! Prepares a directory without data: that of a spare, which has no log, or that of an empty database.

use std::io;
use std::path::Path;

use two_node_ha_disk::atomic;

use crate::configuration::Server;
use crate::encode::{encode_batch, encode_configuration};
use crate::entry::EntryType;
use crate::metadata::{FORMAT, Metadata};

/// Writes raft metadata with term 1, so that dqlite waits for a leader instead of bootstrapping a cluster. `dir` must
/// contain the node's identity files and none of raft's files.
///
/// A spare has no log: raft sends it entries only once it becomes a stand-by or a voter. Without a log, the node with
/// the bootstrap id would create a new cluster. dqlite tries that at each start, and only a term in the metadata
/// prevents it (`uvBootstrap` in `uv.c` returns `RAFT_CANTBOOTSTRAP`, which `maybeBootstrap` in `server.c` accepts).
/// Term 1 without a vote is safe, because no leader has a lower term.
///
/// # Errors
/// After an error there is either no metadata or a complete file.
pub fn prepare_spare(dir: &Path) -> io::Result<()> {
    let metadata = Metadata {
        version: 1,
        term: 1,
        voted_for: 0,
    };
    atomic::replace(&dir.join("metadata1"), &metadata.encode())
}

/// Writes what `uvBootstrap` writes: term 1, and one entry with these members.
///
/// # Errors
/// If a file cannot be written.
pub fn begin_log(dir: &Path, members: &[Server]) -> io::Result<()> {
    prepare_spare(dir)?;
    let entry = encode_batch(&[(1, EntryType::Change, &encode_configuration(members))]);
    atomic::replace(
        &dir.join(format!("{0:016}-{0:016}", 1)),
        &[&FORMAT.to_le_bytes()[..], &entry].concat(),
    )
}
