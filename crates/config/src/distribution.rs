//! Describes a Kubernetes distribution: its snap, services and databases.

use std::ops::RangeInclusive;

use crate::database::Database;

/// One distribution with one kind of datastore. The keys of `[k8s]` override the snap's name, the services, and the
/// directories and ports of the databases.
#[derive(Debug, PartialEq, Eq)]
pub struct Distribution {
    /// The name of the snap.
    pub snap: &'static str,
    /// The supported snap tracks, as Kubernetes minor versions: `31..=35` means 1.31 to 1.35.
    pub tracks: RangeInclusive<u32>,
    /// The suffix after `1.N` in the name of a stable channel.
    channel_suffix: &'static str,
    /// The gated services, in the order of their start.
    pub services: &'static [&'static str],
    /// The service that clients of Kubernetes talk to.
    pub api_server: &'static str,
    /// The services that act on the datastore's contents, and are off during a restore.
    pub control_plane: &'static [&'static str],
    /// The database that the API servers write to.
    pub datastore: Store,
    /// The database of the cluster manager (k8sd), if the distribution has one.
    pub manager: Option<Store>,
}

/// One database of a distribution.
#[derive(Debug, PartialEq, Eq)]
pub struct Store {
    /// The database's name in records and messages.
    pub database: Database,
    /// The snap's service that holds the database open.
    pub service: &'static str,
    /// The usual state directory, below `/var/snap/SNAP`.
    pub directory: &'static str,
    /// The configuration key that sets the state directory.
    pub directory_key: &'static str,
    /// The configuration key that sets the port to which the peer connects.
    pub port_key: &'static str,
    /// The socket in the state directory on which the service answers, if it has one.
    pub socket: Option<&'static str>,
}

const CONTROL_PLANE: &[&str] = &[
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
];

const K8SD: Store = Store {
    database: Database::K8sd,
    service: "k8sd",
    directory: "common/var/lib/k8sd/state",
    directory_key: "k8s.k8sd_dir",
    port_key: "k8s.k8sd_port",
    socket: Some("control.socket"),
};

impl Distribution {
    /// Canonical Kubernetes with k8s-dqlite.
    pub const K8S_DQLITE: &Self = &Self {
        snap: "k8s",
        tracks: 31..=35,
        channel_suffix: "-classic/stable",
        services: &[
            "k8sd",
            "containerd",
            "k8s-dqlite",
            "kube-apiserver",
            "kubelet",
            "kube-controller-manager",
            "kube-proxy",
            "kube-scheduler",
        ],
        api_server: "kube-apiserver",
        control_plane: CONTROL_PLANE,
        datastore: Store {
            database: Database::K8sDqlite,
            service: "k8s-dqlite",
            directory: "common/var/lib/k8s-dqlite",
            directory_key: "k8s.k8s_dqlite_dir",
            port_key: "k8s.k8s_dqlite_port",
            socket: Some("k8s-dqlite.sock"),
        },
        manager: Some(K8SD),
    };

    /// Canonical Kubernetes with the etcd that the snap manages. Only tracks with etcd 3.6 are listed: a sole etcd 3.7
    /// member upgrades the database's version within seconds, and a node with 3.6 could not take it over any more.
    pub const K8S_ETCD: &Self = &Self {
        snap: "k8s",
        tracks: 32..=36,
        channel_suffix: "-classic/stable",
        services: &[
            "k8sd",
            "containerd",
            "etcd",
            "kube-apiserver",
            "kubelet",
            "kube-controller-manager",
            "kube-proxy",
            "kube-scheduler",
        ],
        api_server: "kube-apiserver",
        control_plane: CONTROL_PLANE,
        datastore: Store {
            database: Database::Etcd,
            service: "etcd",
            directory: "common/var/lib/etcd/data",
            directory_key: "k8s.etcd_dir",
            port_key: "k8s.etcd_port",
            socket: None,
        },
        manager: Some(K8SD),
    };

    /// All distributions, for code that has to work without a configuration.
    pub const ALL: &[&Self] = &[Self::K8S_DQLITE, Self::K8S_ETCD];

    /// The distribution for a value of `k8s.datastore`. The default is k8s-dqlite, for files that predate the key.
    #[must_use]
    pub fn with_datastore(name: Option<&str>) -> &'static Self {
        let mut all = Self::ALL.iter().copied();
        all.find(|one| Some(one.datastore.database.name()) == name)
            .unwrap_or(Self::K8S_DQLITE)
    }

    /// The databases in recovery order. The cluster manager (k8sd) comes first because its checks are stricter: if they
    /// fail, the datastore is still untouched.
    pub fn stores(&self) -> impl DoubleEndedIterator<Item = &Store> + Clone {
        self.manager.iter().chain([&self.datastore])
    }

    /// The services that write a database, the datastore first.
    pub fn writers(&self) -> impl Iterator<Item = &'static str> {
        self.stores().rev().map(|store| store.service)
    }

    /// The stable channel of the newest supported track.
    #[must_use]
    pub fn newest_channel(&self) -> String {
        self.channel(*self.tracks.end())
    }

    /// The stable channel of a minor version of Kubernetes.
    #[must_use]
    pub fn channel(&self, minor: u32) -> String {
        format!("1.{minor}{}", self.channel_suffix)
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::{Host, PATH, parse};

    #[test]
    fn the_defaults_of_the_keys_are_the_values_of_the_distribution() {
        let text = r#"
            node = [{ name = "haone", address = "192.0.2.1" }, { name = "hatwo", address = "192.0.2.2" }]
            volume.backing_file = "/opt/drbd0-backstore"
            fencing.mode = "constraint"
        "#;
        for distribution in super::Distribution::ALL {
            let text = format!(
                "{text}k8s.datastore = \"{}\"",
                distribution.datastore.database
            );
            let k8s = parse(&text, PATH, Host::Any).unwrap().k8s;
            assert_eq!(k8s.distribution, *distribution);
            assert_eq!(k8s.snap, distribution.snap);
            assert_eq!(k8s.services, distribution.services);
            assert!(distribution.writers().eq(&k8s.datastore_services));
            for store in distribution.stores() {
                let usual = Path::new("/var/snap/k8s").join(store.directory);
                assert_eq!(k8s.directory(store.database), usual);
            }
        }
    }
}
