//! What the nodes' k8s snap consists of.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// The datastore of Kubernetes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum Datastore {
    /// Real etcd.
    Etcd,
    /// A stand-in over real dqlite.
    #[default]
    K8sDqlite,
}

impl Datastore {
    /// The demo's default.
    pub const OF_DEMO: Self = Self::Etcd;

    /// The name of its service in the snap, of its process, and of its directory on the volume.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::K8sDqlite => "k8s-dqlite",
        }
    }

    #[must_use]
    pub const fn unit(self) -> &'static str {
        match self {
            Self::Etcd => "snap.k8s.etcd.service",
            Self::K8sDqlite => "snap.k8s.k8s-dqlite.service",
        }
    }

    /// The unit to which a spare's API server talks.
    #[must_use]
    pub const fn unit_on_spare(self) -> &'static str {
        match self {
            Self::Etcd => crate::etcd::FORWARDER,
            Self::K8sDqlite => self.unit(),
        }
    }

    #[must_use]
    pub const fn state_directory(self) -> &'static str {
        match self {
            Self::Etcd => "/var/snap/k8s/common/var/lib/etcd/data",
            Self::K8sDqlite => "/var/snap/k8s/common/var/lib/k8s-dqlite",
        }
    }
}

impl std::fmt::Display for Datastore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// The nodes' kube-apiserver and kubectl.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum ApiServer {
    /// The lab's own.
    #[default]
    StandIn,
    /// Those of Kubernetes; needs micromamba, mamba or conda.
    Real,
}

/// One choice of each.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Snap {
    pub datastore: Datastore,
    pub api_server: ApiServer,
    /// Whether the real controller manager and scheduler run an application. The API server is then real, too.
    #[serde(default)]
    pub workloads: bool,
}
