//! What the nodes' snap consists of.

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
    /// The same in MicroK8s, in place of the k8s snap.
    Microk8s,
}

impl Datastore {
    /// The demo's default.
    pub const OF_DEMO: Self = Self::Etcd;

    /// The snap, and its command.
    #[must_use]
    pub const fn snap(self) -> &'static str {
        match self {
            Self::Etcd | Self::K8sDqlite => "k8s",
            Self::Microk8s => "microk8s",
        }
    }

    /// The unit in which a part of Kubernetes runs, such as `kube-scheduler`.
    #[must_use]
    pub fn unit_of(self, part: &str) -> String {
        match self {
            Self::Etcd | Self::K8sDqlite => format!("snap.k8s.{part}.service"),
            Self::Microk8s => "snap.microk8s.daemon-kubelite.service".to_owned(),
        }
    }

    /// The name of its process, and of its directory on the volume.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Etcd => "etcd",
            Self::K8sDqlite | Self::Microk8s => "k8s-dqlite",
        }
    }

    #[must_use]
    pub const fn unit(self) -> &'static str {
        match self {
            Self::Etcd => "snap.k8s.etcd.service",
            Self::K8sDqlite => "snap.k8s.k8s-dqlite.service",
            Self::Microk8s => "snap.microk8s.daemon-k8s-dqlite.service",
        }
    }

    /// The unit to which a spare's API server talks.
    #[must_use]
    pub const fn unit_on_spare(self) -> &'static str {
        match self {
            Self::Etcd => crate::etcd::FORWARDER,
            Self::K8sDqlite | Self::Microk8s => self.unit(),
        }
    }

    #[must_use]
    pub const fn state_directory(self) -> &'static str {
        match self {
            Self::Etcd => "/var/snap/k8s/common/var/lib/etcd/data",
            Self::K8sDqlite => "/var/snap/k8s/common/var/lib/k8s-dqlite",
            Self::Microk8s => "/var/snap/microk8s/current/var/kubernetes/backend",
        }
    }
}

impl std::fmt::Display for Datastore {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Etcd | Self::K8sDqlite => self.name(),
            Self::Microk8s => self.snap(),
        })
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

impl ApiServer {
    /// How many times as much of a node's processor a write takes as with the stand-in. Writers pause that much longer.
    #[must_use]
    pub const fn cost(self) -> u32 {
        match self {
            Self::Real => 6,
            Self::StandIn => 1,
        }
    }
}

/// The nodes' snapd.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum Snapd {
    /// The lab's own, which has a store.
    #[default]
    StandIn,
    /// Debian's, offline, with the lab's programs as a classic snap.
    Real,
}

/// How the pair comes to its first start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum Setup {
    /// From cached disks, on which the lab's configuration has been prepared.
    #[default]
    Cached,
    /// From new machines, in their first boot, with the lab's configuration.
    New,
    /// The same with the README's first configuration, which has a witness.
    Readme,
    /// From blank machines by the Ansible role, with a witness. It needs --storage, and etcd.
    Ansible,
}

/// How the nodes' Debian is set up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
pub enum Userland {
    /// Fixed addresses, a login as root, and no updates.
    #[default]
    Plain,
    /// As Ubuntu Server: netplan, unattended-upgrades, and a user with sudo.
    Ubuntu,
    /// The same with sudo-rs and Rust's coreutils.
    UbuntuRust,
}

/// One choice of each.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snap {
    pub datastore: Datastore,
    pub api_server: ApiServer,
    pub snapd: Snapd,
    /// Whether an application runs in real containers. The whole control plane is then real, too.
    #[serde(default)]
    pub workloads: bool,
    /// Whether the pair has a witness in place of its fence devices.
    #[serde(default)]
    pub witness: bool,
    /// Whether the pair has `[storage]`, with PostgreSQL on it.
    #[serde(default)]
    pub storage: bool,
    /// Whether pods have a network, with Services and DNS.
    #[serde(default)]
    pub network: bool,
    #[serde(default)]
    pub setup: Setup,
    #[serde(default)]
    pub userland: Userland,
}

impl Snap {
    /// How many times as long writers pause. dpkg and netplan need most of a node's processor.
    #[must_use]
    pub fn write_cost(self) -> u32 {
        self.api_server
            .cost()
            .max(if self.is_server() { 4 } else { 1 })
    }

    /// Whether the nodes are set up as Ubuntu Server is.
    #[must_use]
    pub const fn is_server(self) -> bool {
        !matches!(self.userland, Userland::Plain)
    }
}
