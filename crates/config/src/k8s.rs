//! The table `[k8s]`, whose defaults depend on the distribution.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::database::Database;
use crate::distribution::Distribution;
use crate::names;
use crate::reader::{Fault, Reader, Section};

/// `[k8s]`: the snap and its services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct K8s {
    /// The distribution and its datastore.
    pub distribution: &'static Distribution,
    /// Whether the file has the key `distribution`.
    pub distribution_given: bool,
    /// Whether the file has the key `datastore`.
    pub datastore_given: bool,
    /// Snap name. Default `k8s`. Units are `snap.<snap>.<service>.service`.
    pub snap: String,
    /// The channel of the snap, which is only checked against the supported tracks. Default `1.35-classic/stable`.
    pub snap_channel: String,
    /// All services of the snap, in the order of their start. Default: k8sd, containerd, k8s-dqlite, kube-apiserver,
    /// kubelet, kube-controller-manager, kube-proxy, kube-scheduler.
    pub services: Vec<String>,
    /// The services that write a database. These services are gated, and stopped before every change of the role.
    /// Default `k8s-dqlite`, `k8sd`.
    pub datastore_services: Vec<String>,
    /// State directory of k8s-dqlite. Default `/var/snap/k8s/common/var/lib/k8s-dqlite`.
    pub k8s_dqlite_dir: PathBuf,
    /// State directory of k8sd. Default `/var/snap/k8s/common/var/lib/k8sd/state`.
    pub k8sd_dir: PathBuf,
    /// kubectl's configuration for this node's API server. Default `/etc/kubernetes/admin.conf`.
    pub kubeconfig: PathBuf,
    /// dqlite port of k8s-dqlite. Default 9000.
    pub k8s_dqlite_port: u16,
    /// Port of k8sd. Default 6400.
    pub k8sd_port: u16,
    /// Data directory of etcd.
    pub etcd_dir: PathBuf,
    /// Port of etcd's clients.
    pub etcd_port: u16,
    /// The directory of the cluster's certificates.
    pub pki_dir: PathBuf,
    /// How long a started voter may take until its databases answer. Default 90 s.
    pub ready_timeout: Duration,
}

impl K8s {
    /// The databases that fail over, in the order of their recovery.
    pub fn databases(&self) -> impl Iterator<Item = Database> + Clone + use<> {
        self.distribution.stores().map(|store| store.database)
    }

    /// The dqlite-based databases. Only these have logs to compare, to fetch and to repair.
    pub fn dqlite_databases(&self) -> impl Iterator<Item = Database> + Clone + use<> {
        self.databases().filter(|database| database.is_dqlite())
    }

    /// The database that the API servers write to.
    #[must_use]
    pub fn datastore(&self) -> Database {
        self.distribution.datastore.database
    }

    /// The units that may start a container or hold a leader's lease: all but the databases and a separate API server.
    #[must_use]
    pub fn list_pod_units(&self) -> Vec<String> {
        let is_api_server = |service: &str| {
            service == self.distribution.api_server && !self.distribution.has_kubelite
        };
        let services = self
            .services
            .iter()
            .filter(|one| !self.datastore_services.contains(one) && !is_api_server(one));
        services.map(|service| self.unit(service)).collect()
    }

    /// The systemd unit of the datastore.
    #[must_use]
    pub fn datastore_unit(&self) -> String {
        self.unit(self.distribution.datastore.service)
    }

    /// The units of the datastore and of the API server.
    #[must_use]
    pub fn serving_units(&self) -> [String; 2] {
        [
            self.datastore_unit(),
            self.unit(self.distribution.api_server),
        ]
    }

    /// The file with the arguments of one of the snap's services.
    #[must_use]
    pub fn arguments_file(&self, service: &str) -> PathBuf {
        self.data().join(self.distribution.arguments).join(service)
    }

    /// The path that such an argument names, in which the snap replaces its variables for its data.
    #[must_use]
    pub fn expand(&self, path: &str) -> PathBuf {
        let [current, common] = ["current", "common"].map(|name| self.data().join(name));
        path.replace("${SNAP_COMMON}", "$SNAP_COMMON")
            .replace("$SNAP_COMMON", &common.to_string_lossy())
            .replace("${SNAP_DATA}", "$SNAP_DATA")
            .replace("$SNAP_DATA", &current.to_string_lossy())
            .into()
    }

    /// The directory with the snap's data: `common`, and one directory for each revision.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        Path::new("/var/snap").join(&self.snap)
    }

    /// The link that leads a database to the volume or to the spare's directory. It is the state directory itself,
    /// unless that belongs to a revision of the snap.
    #[must_use]
    pub fn role_link(&self, database: Database) -> PathBuf {
        let mut stores = self.distribution.stores();
        let store = stores.find(|store| store.database == database);
        match store.and_then(|store| store.role_link) {
            Some(link) => self.data().join(link),
            None => self.directory(database).to_owned(),
        }
    }

    /// The state directory of a database.
    #[must_use]
    pub fn directory(&self, database: Database) -> &Path {
        match database {
            Database::K8sDqlite => &self.k8s_dqlite_dir,
            Database::K8sd => &self.k8sd_dir,
            Database::Etcd => &self.etcd_dir,
        }
    }

    /// The port of a database that the other node connects to.
    #[must_use]
    pub fn port(&self, database: Database) -> u16 {
        match database {
            Database::K8sDqlite => self.k8s_dqlite_port,
            Database::K8sd => self.k8sd_port,
            Database::Etcd => self.etcd_port,
        }
    }

    /// The systemd unit of one of the snap's services.
    #[must_use]
    pub fn unit(&self, service: &str) -> String {
        format!("snap.{}.{service}.service", self.snap)
    }
}

/// The keys that cannot be set for MicroK8s: it has neither k8sd nor this etcd, and its scripts know one place for the
/// database.
const NOT_FOR_MICROK8S: [&str; 5] = [
    "k8s.k8s_dqlite_dir",
    "k8s.k8sd_dir",
    "k8s.k8sd_port",
    "k8s.etcd_dir",
    "k8s.etcd_port",
];

pub(crate) fn read(r: &mut Reader<'_>, s: &Section<'_>) -> K8s {
    let datastore = r.choice(s, "datastore");
    let distribution = Distribution::named(r.choice(s, "distribution"), datastore);
    let mut services = |name, key, usual: Vec<&str>| {
        let read = r.texts(s, name, names::service).unwrap_or_default();
        match r.given(key, 0) {
            true => read,
            false => usual.into_iter().map(str::to_owned).collect(),
        }
    };
    let (second, hour) = (Duration::from_secs(1), Duration::from_secs(3600));
    let mut k8s = K8s {
        distribution,
        services: services("services", "k8s.services", distribution.services.to_vec()),
        datastore_services: services(
            "datastore_services",
            "k8s.datastore_services",
            distribution.writers().collect(),
        ),
        distribution_given: r.given("k8s.distribution", 0),
        datastore_given: r.given("k8s.datastore", 0),
        snap: r.text(s, "snap", names::snap).unwrap_or_default(),
        snap_channel: r
            .text(s, "snap_channel", names::snap_channel)
            .unwrap_or_default(),
        k8s_dqlite_dir: r
            .path(s, "k8s_dqlite_dir", names::anything)
            .unwrap_or_default(),
        k8sd_dir: r.path(s, "k8sd_dir", names::anything).unwrap_or_default(),
        etcd_dir: r.path(s, "etcd_dir", names::anything).unwrap_or_default(),
        kubeconfig: r.path(s, "kubeconfig", names::anything).unwrap_or_default(),
        pki_dir: r.path(s, "pki_dir", names::anything).unwrap_or_default(),
        k8s_dqlite_port: r.port(s, "k8s_dqlite_port").unwrap_or_default(),
        k8sd_port: r.port(s, "k8sd_port").unwrap_or_default(),
        etcd_port: r.port(s, "etcd_port").unwrap_or_default(),
        ready_timeout: r
            .duration(s, "ready_timeout", second, hour)
            .unwrap_or_default(),
    };
    if distribution.is_microk8s() {
        refuse_for_microk8s(r, &k8s, datastore);
        take_defaults(r, &mut k8s);
    }
    k8s
}

fn refuse_for_microk8s(r: &mut Reader<'_>, k8s: &K8s, datastore: Option<&str>) {
    let mut keys = NOT_FOR_MICROK8S.to_vec();
    keys.extend((datastore == Some("etcd")).then_some("k8s.datastore"));
    keys.extend((k8s.snap != k8s.distribution.snap).then_some("k8s.snap"));
    for key in keys {
        if r.given(key, 0) && r.usable(&[key]) {
            let fault = Fault::from(format!("`{key}` does not fit distribution = \"microk8s\""))
                .public("it does not fit MicroK8s")
                .help("remove this line: MicroK8s is supported with its own k8s-dqlite, in the usual place");
            r.error_at(key, 0, fault);
        }
    }
}

/// Replaces the defaults in the table of keys, which are those of the k8s snap.
fn take_defaults(r: &Reader<'_>, k8s: &mut K8s) {
    let distribution = k8s.distribution;
    distribution.snap.clone_into(&mut k8s.snap);
    k8s.k8s_dqlite_dir = k8s.data().join(distribution.datastore.directory);
    for (key, path, usual) in [
        (
            "k8s.kubeconfig",
            &mut k8s.kubeconfig,
            distribution.kubeconfig,
        ),
        ("k8s.pki_dir", &mut k8s.pki_dir, distribution.pki),
    ] {
        if !r.given(key, 0) {
            *path = usual.into();
        }
    }
    if !r.given("k8s.k8s_dqlite_port", 0) {
        k8s.k8s_dqlite_port = distribution.datastore.port;
    }
    if !r.given("k8s.snap_channel", 0) {
        k8s.snap_channel = distribution.newest_channel();
    }
}
