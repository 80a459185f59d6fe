//! Why a backup or a restore has failed.

use std::io;

use two_node_ha_versioned::Unreadable;

/// The side that has failed. The caller names the file.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The datastore has not answered, or not as it should.
    #[error("the datastore: {0}")]
    Datastore(String),
    /// The file cannot be written.
    #[error("{0}")]
    Writing(#[source] io::Error),
    /// The file does not begin as a backup does.
    #[error("it is not a file of `two-node-ha backup` or `etcdctl snapshot save`: {0}")]
    Foreign(String),
    /// The file is a backup, and some of it is missing or changed.
    #[error("it is damaged or incomplete: {0}")]
    Damaged(String),
    /// The file has nothing to restore.
    #[error("it has no key of Kubernetes, so a restore of it would delete every object")]
    Empty,
    /// The namespace cannot be restored.
    #[error("that namespace: {0}")]
    Namespace(&'static str),
    /// The file is packed, and cannot be unpacked here.
    #[error("it is packed: {0}. Unpack it yourself")]
    Packed(String),
    /// The file is from a newer version.
    #[error("it {0}")]
    Newer(Unreadable),
}

pub(crate) fn damaged(why: impl ToString) -> Error {
    Error::Damaged(why.to_string())
}
