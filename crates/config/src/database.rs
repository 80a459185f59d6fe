//! The databases that can fail over between the nodes.

use serde::{Deserialize, Serialize};

/// A database whose voter runs on the volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Database {
    /// The Kubernetes datastore on dqlite.
    #[serde(rename = "k8s-dqlite")]
    K8sDqlite,
    /// k8sd's own database, which lists the members of the cluster.
    #[serde(rename = "k8sd")]
    K8sd,
    /// The Kubernetes datastore on etcd.
    #[serde(rename = "etcd")]
    Etcd,
}

impl Database {
    /// Every database that a record or a message can name. A node's [`Distribution`](crate::Distribution) says which of
    /// them it has.
    pub const ALL: [Self; 3] = [Self::K8sd, Self::K8sDqlite, Self::Etcd];

    /// The dqlite-based databases.
    pub const DQLITE: [Self; 2] = [Self::K8sd, Self::K8sDqlite];

    /// Whether the database is dqlite-based.
    #[must_use]
    pub fn is_dqlite(self) -> bool {
        Self::DQLITE.contains(&self)
    }

    /// The database's name in records and messages. It also names the database's directory on the volume and its spare
    /// directory. The service may have a different name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::K8sDqlite => "k8s-dqlite",
            Self::K8sd => "k8sd",
            Self::Etcd => "etcd",
        }
    }

    /// The subdirectory of the state directory that holds raft's files, if they are in one.
    #[must_use]
    pub fn raft_below(self) -> Option<&'static str> {
        match self {
            Self::K8sDqlite | Self::Etcd => None,
            Self::K8sd => Some("database"),
        }
    }
}

impl std::fmt::Display for Database {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name())
    }
}
