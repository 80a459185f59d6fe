//! Reads the table `[k8s]`, whose defaults depend on the distribution.

use std::time::Duration;

use crate::distribution::Distribution;
use crate::names;
use crate::reader::{Fault, Reader, Section};
use crate::schema::K8s;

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
        kubectl_path: r
            .path(s, "kubectl_path", names::anything)
            .unwrap_or_default(),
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
            "k8s.kubectl_path",
            &mut k8s.kubectl_path,
            distribution.kubectl,
        ),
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
