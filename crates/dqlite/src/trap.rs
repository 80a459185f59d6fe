//! State directories on which dqlite must not be started.

use thiserror::Error;

use crate::directory::Directory;

/// Why dqlite must not be started on a directory: it would do harm or fail.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum StartHazard {
    /// The directory has no identity. go-dqlite would create one with the bootstrap id, and create a new, empty
    /// cluster.
    #[error(
        "there is neither info.yaml nor cluster.yaml: dqlite would found a new, empty cluster \
         here"
    )]
    NoIdentity,
    /// The directory has the bootstrap node's id, but no raft state. dqlite would create a new, empty cluster with one
    /// voter, and overwrite `cluster.yaml`.
    #[error(
        "info.yaml has the founder's id {id} but there is no raft state: dqlite would found a \
         new, empty cluster under the old one's name"
    )]
    EmptyBootstrap {
        /// The bootstrap node's id.
        id: u64,
    },
    /// The directory has segments or snapshots, but no metadata with a term.
    #[error(
        "there are segments or snapshots but neither metadata1 nor metadata2 holds a term: part \
         of the directory is missing"
    )]
    NoMetadata,
    /// The directory has `info.yaml`, but no `cluster.yaml`. go-dqlite refuses to start.
    #[error("there is info.yaml but no cluster.yaml: dqlite refuses to start")]
    NoCluster,
    /// The directory has `cluster.yaml`, but no `info.yaml`. go-dqlite refuses to start.
    #[error("there is cluster.yaml but no info.yaml: dqlite refuses to start")]
    NoInfo,
    /// The bootstrap node has a `join` file, which marks an unfinished join. go-dqlite refuses to start.
    #[error("there is a leftover `join` beside the founder's id {id}: dqlite refuses to start")]
    BootstrapJoins {
        /// The bootstrap node's id.
        id: u64,
    },
    /// The directory has raft state and the marker of an unfinished join. dqlite would join a cluster again that it may
    /// already be in. A node that crashed during its first join looks the same, and also has to join again from
    /// scratch.
    #[error("there is a leftover `join` beside raft state: dqlite would join a second time")]
    JoinsAgain,
}

/// Finds the worst reason not to start dqlite on a directory; `None` if there is none.
///
/// A node that is about to join for the first time (own id, `join`, no raft state) is valid.
#[must_use]
pub fn identity_trap(directory: &Directory) -> Option<StartHazard> {
    let raft = directory.has_raft_state();
    match (&directory.info, &directory.cluster) {
        (Some(info), _) if info.is_bootstrap() && !raft => {
            Some(StartHazard::EmptyBootstrap { id: info.id })
        }
        _ if directory.has_data() && !raft => Some(StartHazard::NoMetadata),
        (None, None) => Some(StartHazard::NoIdentity),
        (Some(_), None) => Some(StartHazard::NoCluster),
        (None, Some(_)) => Some(StartHazard::NoInfo),
        (Some(info), Some(_)) if directory.join && info.is_bootstrap() => {
            Some(StartHazard::BootstrapJoins { id: info.id })
        }
        (Some(_), Some(_)) if directory.join && raft => Some(StartHazard::JoinsAgain),
        (Some(_), Some(_)) => None,
    }
}
