//! One side of a split brain: a node's own state, as it is reported to the other node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use two_node_ha_config::Distribution;
use two_node_ha_dqlite::Fingerprints;

use super::generation::Generation;
use crate::Database;
use crate::observation::{Known, Mount, Role};
use crate::record::{Resolution, VolumeOwner};

/// One side of a split brain.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Side {
    /// The node's name.
    pub node: String,
    /// DRBD's role on the node.
    pub role: Role,
    /// The state of the node's copy.
    pub disk: Disk,
    /// The state of the node's connection.
    pub link: Link,
    /// DRBD's state in words.
    pub summary: String,
    /// The generation identifiers, or why they are not known.
    pub generation: Result<Generation, String>,
    /// A value that changes with every write: the boot, and DRBD's write counter since the disk was attached. The
    /// generation identifiers are not enough, because further writes on a disconnected node do not change them.
    pub writes: Option<String>,
    /// The file system at the mount point.
    pub mount: Mount,
    /// Whether the failover unit holds the role on the node.
    pub held: bool,
    /// The state of Pacemaker on the node.
    pub cluster: Cluster,
    /// The owner of the databases on the node's copy, as read or as last seen.
    pub volume: Option<VolumeOwner>,
    /// The highest epoch that the node knows.
    pub highest_epoch: u64,
    /// The log of each database on the node's copy.
    pub logs: BTreeMap<Database, Log>,
    /// The file names of the node's evidence that is not resolved.
    pub evidence: Vec<String>,
    /// The resolution that the node has recorded.
    pub resolution: Known<Resolution>,
}

/// The state of a copy, reduced to what a decision needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Disk {
    /// Complete and, as far as the node knows, current.
    UpToDate,
    /// Complete, but known or suspected to be older.
    Consistent,
    /// Half overwritten by a resync that has not ended.
    Inconsistent,
    /// No copy can be read.
    None,
}

/// The state of a connection, reduced to what a decision needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Link {
    /// The resource is not up.
    Down,
    /// Disconnected, and not trying to connect.
    StandAlone,
    /// Trying to connect, or about to be connected.
    Connecting,
    /// Connected. Both copies are equal, or about to be found equal.
    Connected,
    /// Connected, and one copy is being overwritten.
    Resyncing,
}

/// The state of Pacemaker on a node.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cluster {
    /// Pacemaker does not run.
    Absent,
    /// Pacemaker runs, or may run, and does not answer for this reason.
    Silent(String),
    /// Pacemaker runs.
    Here {
        /// The node that our constraint keeps from being promoted.
        // The serialised name must stay, because agents of the previous version use it.
        #[serde(rename = "barred")]
        banned: Option<String>,
    },
}

/// A database's log.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Log {
    /// The last entries, each as a checksum.
    Read(Fingerprints),
    /// The log cannot be read, for this reason.
    Unknown(String),
}

impl Side {
    /// Whether DRBD is still primary, the volume mounted, or the role held on this node.
    #[must_use]
    pub fn is_in_use(&self) -> bool {
        self.held || self.mount != Mount::None || self.role == Role::Primary
    }

    /// The resolution that this node has recorded.
    #[must_use]
    pub fn noted(&self) -> Option<&Resolution> {
        match &self.resolution {
            Known::Present(resolution) => Some(resolution),
            Known::Absent | Known::Unreadable(_) => None,
        }
    }

    /// Whether the cluster of this node has the constraint against `node`.
    #[must_use]
    pub fn bans(&self, node: &str) -> bool {
        matches!(&self.cluster, Cluster::Here { banned: Some(banned) } if banned == node)
    }
}

impl Side {
    /// All databases of the cluster, including those missing from a side's report.
    pub fn databases(sides: &[&Self]) -> impl Iterator<Item = Database> + use<> {
        let names = |database| sides.iter().any(|side| side.logs.contains_key(&database));
        let distribution = match (
            names(Database::Etcd),
            names(Database::K8sDqlite),
            names(Database::K8sd),
        ) {
            (true, ..) => Distribution::K8S_ETCD,
            (false, true, false) => Distribution::MICROK8S,
            _ => Distribution::K8S_DQLITE,
        };
        distribution.stores().map(|store| store.database)
    }
}
