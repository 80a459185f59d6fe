//! Describes a Kubernetes distribution: its snap, services and databases.

use std::ops::RangeInclusive;

use crate::database::Database;

/// One distribution with one kind of datastore. The keys of `[k8s]` override most of its names, paths and ports.
#[derive(Debug, PartialEq, Eq)]
pub struct Distribution {
    /// The product's name.
    pub title: &'static str,
    /// The name of the snap and of its command, and the value of `k8s.distribution`.
    pub snap: &'static str,
    /// The command that shows the nodes of the cluster.
    pub members: &'static str,
    /// The command by which a node joins a cluster.
    pub join: &'static str,
    /// Whether a node that has joined nobody runs a cluster of its own. A removal then leaves its directories alone, and
    /// the join replaces them.
    pub begins_alone: bool,
    /// Whether one process runs the control plane and the kubelet, and ends when it loses a lease.
    pub has_kubelite: bool,
    /// Whether the snap's wrapper sleeps before it starts the datastore.
    pub pauses_datastore: bool,
    /// Whether the snap gives the datastore's files to a group.
    pub shares_files: bool,
    /// The supported snap tracks, as Kubernetes minor versions: `31..=35` means 1.31 to 1.35.
    pub tracks: RangeInclusive<u32>,
    /// The suffix after `1.N` in the name of a stable channel.
    channel_suffix: &'static str,
    /// The gated services, in the order of their start.
    pub services: &'static [&'static str],
    /// The services that end with 0 on purpose. A gate would restart them without end.
    pub idle_services: &'static [&'static str],
    /// The directory with the services' arguments, below `/var/snap/SNAP`.
    pub arguments: &'static str,
    /// The usual `k8s.kubeconfig`.
    pub kubeconfig: &'static str,
    /// The usual `k8s.pki_dir`.
    pub pki: &'static str,
    /// The API server's certificate in that directory.
    pub api_certificate: &'static str,
    /// The TCP ports that only this distribution uses, and that no key changes.
    pub ports: &'static [(u16, &'static str)],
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
    /// If the state directory belongs to a revision of the snap: the link outside the revisions that follows the node's
    /// role, below `/var/snap/SNAP`. The state directory is then a constant link to it.
    pub role_link: Option<&'static str>,
    /// The usual port to which the peer connects.
    pub port: u16,
    /// The configuration key that sets the state directory.
    pub directory_key: &'static str,
    /// The configuration key that sets the port to which the peer connects.
    pub port_key: &'static str,
    /// The socket in the state directory on which the service answers, if it has one.
    pub socket: Option<&'static str>,
}

const K8SD: Store = Store {
    database: Database::K8sd,
    service: "k8sd",
    directory: "common/var/lib/k8sd/state",
    role_link: None,
    port: 6400,
    directory_key: "k8s.k8sd_dir",
    port_key: "k8s.k8sd_port",
    socket: Some("control.socket"),
};

impl Distribution {
    /// Canonical Kubernetes with k8s-dqlite.
    pub const K8S_DQLITE: &Self = &Self::K8S;

    const K8S: Self = Self {
        title: "Canonical Kubernetes",
        snap: "k8s",
        members: "k8s status",
        join: "k8s join-cluster",
        begins_alone: false,
        has_kubelite: false,
        pauses_datastore: false,
        shares_files: false,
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
        idle_services: &[],
        arguments: "common/args",
        kubeconfig: "/etc/kubernetes/admin.conf",
        pki: "/etc/kubernetes/pki",
        api_certificate: "apiserver.crt",
        ports: &[(6443, "kube-apiserver")],
        api_server: "kube-apiserver",
        control_plane: &[
            "kube-apiserver",
            "kube-controller-manager",
            "kube-scheduler",
        ],
        datastore: Store {
            database: Database::K8sDqlite,
            service: "k8s-dqlite",
            directory: "common/var/lib/k8s-dqlite",
            role_link: None,
            port: 9000,
            directory_key: "k8s.k8s_dqlite_dir",
            port_key: "k8s.k8s_dqlite_port",
            socket: Some("k8s-dqlite.sock"),
        },
        manager: Some(K8SD),
    };

    /// Canonical Kubernetes with the etcd that the snap manages. Only tracks with etcd 3.6 are listed: a sole etcd 3.7
    /// member upgrades the database's version within seconds, and a node with 3.6 could not take it over any more.
    pub const K8S_ETCD: &Self = &Self {
        tracks: 32..=36,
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
        datastore: Store {
            database: Database::Etcd,
            service: "etcd",
            directory: "common/var/lib/etcd/data",
            role_link: None,
            port: 2379,
            directory_key: "k8s.etcd_dir",
            port_key: "k8s.etcd_port",
            socket: None,
        },
        ..Self::K8S
    };

    /// MicroK8s, with its k8s-dqlite. It has no cluster manager, and its API server, controllers and kubelet are one
    /// process.
    pub const MICROK8S: &Self = &Self {
        title: "MicroK8s",
        snap: "microk8s",
        // `microk8s status` leaves a spare out.
        members: "microk8s kubectl get nodes",
        join: "microk8s join",
        begins_alone: true,
        has_kubelite: true,
        pauses_datastore: true,
        shares_files: true,
        tracks: 28..=36,
        channel_suffix: "/stable",
        services: &[
            "daemon-containerd",
            "daemon-k8s-dqlite",
            "daemon-kubelite",
            "daemon-cluster-agent",
            "daemon-apiserver-kicker",
        ],
        idle_services: &["daemon-apiserver-proxy", "daemon-etcd", "daemon-flanneld"],
        arguments: "current/args",
        kubeconfig: "/var/snap/microk8s/current/credentials/client.config",
        pki: "/var/snap/microk8s/current/certs",
        api_certificate: "server.crt",
        ports: &[(16443, "kube-apiserver"), (25000, "cluster-agent")],
        api_server: "daemon-kubelite",
        control_plane: &["daemon-kubelite"],
        datastore: Store {
            database: Database::K8sDqlite,
            service: "daemon-k8s-dqlite",
            directory: "current/var/kubernetes/backend",
            role_link: Some("common/two-node-ha/k8s-dqlite"),
            port: 19001,
            directory_key: "k8s.k8s_dqlite_dir",
            port_key: "k8s.k8s_dqlite_port",
            socket: Some("kine.sock:12379"),
        },
        manager: None,
    };

    /// All distributions, for code that has to work without a configuration.
    pub const ALL: &[&Self] = &[Self::K8S_DQLITE, Self::K8S_ETCD, Self::MICROK8S];

    /// The distribution for the values of `k8s.distribution` and `k8s.datastore`. The default is the k8s snap with
    /// k8s-dqlite, for files that predate the keys.
    #[must_use]
    pub fn named(snap: Option<&str>, datastore: Option<&str>) -> &'static Self {
        match (snap, datastore) {
            (Some("microk8s"), _) => Self::MICROK8S,
            (_, Some("etcd")) => Self::K8S_ETCD,
            _ => Self::K8S_DQLITE,
        }
    }

    /// The services of the kubelet and of its container runtime.
    #[must_use]
    pub fn name_node_services(&self) -> [&'static str; 2] {
        match self.has_kubelite {
            true => ["daemon-kubelite", "daemon-containerd"],
            false => ["kubelet", "containerd"],
        }
    }

    /// Whether this is MicroK8s.
    #[must_use]
    pub fn is_microk8s(&self) -> bool {
        self.snap == Self::MICROK8S.snap
    }

    /// What sets it apart from the default, and the line of the table `[k8s]` that chooses it.
    #[must_use]
    pub fn setting(&self) -> (&'static str, String) {
        let datastore = self.datastore.database.name();
        match self.is_microk8s() {
            true => (self.title, format!("distribution = \"{}\"", self.snap)),
            false => (datastore, format!("datastore = \"{datastore}\"")),
        }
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
            let text = format!("{text}k8s.{}", distribution.setting().1);
            let k8s = parse(&text, PATH, Host::Any).unwrap().k8s;
            assert_eq!(k8s.distribution, *distribution);
            assert_eq!(k8s.snap, distribution.snap);
            assert_eq!(k8s.services, distribution.services);
            assert_eq!(
                [&k8s.kubeconfig, &k8s.pki_dir].map(|path| path.to_str().unwrap()),
                [distribution.kubeconfig, distribution.pki]
            );
            assert!(distribution.writers().eq(&k8s.datastore_services));
            for store in distribution.stores() {
                let usual = Path::new("/var/snap")
                    .join(distribution.snap)
                    .join(store.directory);
                assert_eq!(k8s.directory(store.database), usual);
                assert_eq!(k8s.port(store.database), store.port);
            }
        }
    }
}
