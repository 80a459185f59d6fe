//! When the certificates of this node expire: the snap's, those in its kubeconfigs, and those of the databases.

use std::collections::BTreeSet;
use std::fs;
use std::io::Read as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use two_node_ha_config::{Config, Node};
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_planner::printable::printable;
use x509_cert::der::Decode as _;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

const DAYS: u64 = 30;
/// More of a file is not read.
const LONGEST: u64 = 1 << 20;
/// So many files are named in a warning.
const NAMED: usize = 8;

/// The files that `k8s refresh-certs` renews.
const REFRESHED: [&str; 9] = [
    "admin.conf",
    "apiserver.crt",
    "apiserver-kubelet-client.crt",
    "controller.conf",
    "front-proxy-client.crt",
    "kubelet.conf",
    "kubelet.crt",
    "proxy.conf",
    "scheduler.conf",
];
/// What it always puts into the API server's certificate. Neither the host's name nor `localhost` is among them.
const BUILT_IN_NAMES: [&str; 7] = [
    "kubernetes",
    "kubernetes.default",
    "kubernetes.default.svc",
    "kubernetes.default.svc.cluster",
    "kubernetes.default.svc.cluster.local",
    "127.0.0.1",
    "::1",
];

/// Which certificates `k8s refresh-certs` is to renew.
#[derive(Debug, Clone, Copy)]
pub enum Scope {
    All,
    /// The snap has the option for this since 1.33.
    ApiServer,
}

/// A file with certificates.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiry {
    /// Unix time at which the first of them expires.
    pub at: u64,
    pub file: PathBuf,
}

/// All files with certificates, the first to expire first. The volume is not read, because that may hang: the spare
/// directories have the databases' certificates, too.
pub fn all(paths: &Paths, config: &Config) -> Vec<Expiry> {
    let k8s = &config.k8s;
    let pki = paths.at(&k8s.pki_dir);
    let mut places = vec![(pki.join("etcd"), "crt"), (pki, "crt")];
    places.extend(k8s.dqlite_databases().map(|one| (paths.spare(one), "crt")));
    let ending = k8s
        .distribution
        .kubeconfig
        .rsplit('.')
        .next()
        .unwrap_or_default();
    places.extend(k8s.kubeconfig.parent().map(|dir| (paths.at(dir), ending)));
    let mut all = Vec::new();
    for (directory, extension) in places {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            let file = entry.path();
            if file.extension().is_some_and(|end| end == extension) && file.is_file() {
                all.extend(first_expiry(&file).map(|at| Expiry { at, file }));
            }
        }
    }
    all.sort();
    all
}

/// Reads a PEM file, or a kubeconfig with PEM in Base64.
fn first_expiry(file: &Path) -> Option<u64> {
    let mut bytes = Vec::new();
    let opened = fs::File::open(file).ok()?;
    opened.take(LONGEST).read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let embedded = text.lines().filter_map(|line| {
        let (key, value) = line.split_once(':')?;
        let value = value.trim().trim_matches(['"', '\'']);
        let is_certificate = key.contains("certificate") && key.ends_with("-data");
        BASE64_STANDARD
            .decode(value)
            .ok()
            .filter(|_| is_certificate)
    });
    let mut expiries = Vec::new();
    for pem in embedded.chain([bytes.clone()]) {
        for der in CertificateDer::pem_slice_iter(&pem).map_while(Result::ok) {
            let read = x509_cert::Certificate::from_der(&der).ok();
            expiries.extend(read.map(|one| one.tbs_certificate.validity.not_after));
        }
    }
    let seconds = expiries.iter().map(|at| at.to_unix_duration().as_secs());
    seconds.min()
}

/// The command that renews this file, and its effects, if there is one that leaves the authorities alone.
pub fn renewal(file: &Path, paths: &Paths, config: &Config) -> Option<String> {
    let name = file.file_name()?.to_string_lossy();
    let pki = paths.at(&config.k8s.pki_dir);
    if config.k8s.distribution.is_microk8s() {
        let known = ["server.crt", "front-proxy-client.crt"].contains(&&*name);
        return (file.parent() == Some(&pki) && known).then(|| microk8s_renewal(&name));
    }
    REFRESHED.contains(&&*name).then(|| {
        let names = names(&pki.join(config.k8s.distribution.api_certificate));
        k8s_renewal(Scope::All, config.this_node(), &names)
    })
}

/// `microk8s refresh-certs` for one file, and its effects.
pub fn microk8s_renewal(file: &str) -> String {
    format!(
        "`microk8s refresh-certs --cert {file}`, which restarts the node's control plane and kubelet"
    )
}

/// `k8s refresh-certs` for an API server that is to have these names, and its effects. The command forgets each extra name
/// that it is not given again. It has no default lifetime; 20 years are those of a bootstrap or a join.
pub fn k8s_renewal(scope: Scope, node: Option<&Node>, names: &[String]) -> String {
    let (option, renewed) = match scope {
        Scope::All => ("", "renews nine certificates and "),
        Scope::ApiServer => (" --certificates apiserver", ""),
    };
    let mut command = format!("k8s refresh-certs --expires-in 20y{option}");
    let mut covered = BTreeSet::from(BUILT_IN_NAMES.map(str::to_owned));
    covered.extend(node.map(|node| node.address.to_string()));
    for name in names {
        let is_plain = name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || ".:-_*".contains(c));
        if is_plain && covered.insert(name.clone()) {
            let quote = if name.contains('*') { "'" } else { "" };
            command += &format!(" --extra-sans {quote}{name}{quote}");
        }
    }
    format!(
        "`{command}`, which {renewed}restarts the node's control plane, kubelet, kube-proxy and containerd"
    )
}

/// The host names and addresses for which the certificate in a PEM file is valid.
pub fn names(file: &Path) -> Vec<String> {
    CertificateDer::from_pem_file(file).map_or_else(|_| Vec::new(), |der| names_in(&der))
}

/// The host names and addresses for which a certificate is valid.
pub fn names_in(der: &CertificateDer<'_>) -> Vec<String> {
    let read = || {
        let certificate = x509_cert::Certificate::from_der(der).ok()?;
        Some(
            certificate
                .tbs_certificate
                .get::<SubjectAltName>()
                .ok()??
                .1
                .0,
        )
    };
    let text = |name: GeneralName| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(octets) => {
            let v4 = <[u8; 4]>::try_from(octets.as_bytes()).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(octets.as_bytes()).map(IpAddr::from));
            Some(address.ok()?.to_string())
        }
        _ => None,
    };
    read().into_iter().flatten().filter_map(text).collect()
}

/// The files that expire within 30 days, or have expired. `all` is sorted.
pub fn due(all: &[Expiry], now: u64) -> &[Expiry] {
    &all[..all.partition_point(|one| one.at < now.saturating_add(DAYS * 86_400))]
}

/// Names the files that are [`due`].
pub fn expiring(all: &[Expiry], now: u64) -> Option<String> {
    let (first, others) = due(all, now).split_first()?;
    let verb = if first.at <= now {
        "has expired"
    } else {
        "expires"
    };
    let mut text = format!(
        "the certificate in {} {verb} at {}",
        first.file.display(),
        clock::text(first.at)
    );
    if !others.is_empty() {
        let name = |one: &Expiry| one.file.display().to_string();
        let mut names: Vec<_> = others.iter().take(NAMED).map(name).collect();
        names.extend((others.len() > NAMED).then(|| format!("{} more", others.len() - NAMED)));
        text += &format!(", and within {DAYS} days also {}", names.join(", "));
    }
    Some(printable(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::Database;
    use two_node_ha_planner::world::etcd_config;

    use super::*;

    const EARLY: &str = include_str!("../tests/fixtures/certificates/until-2027.crt");
    const EARLY_END: u64 = 1_798_761_600;
    /// From 2050 on, X.509 writes a time in another form.
    const LATE: &str = include_str!("../tests/fixtures/certificates/until-2051.crt");
    const LATE_END: u64 = 2_556_144_000;

    fn found(files: &[(&str, &str)]) -> Vec<(u64, String)> {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        for (name, text) in files {
            let file = paths.at(Path::new(name));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let name = |one: &Expiry| one.file.file_name().unwrap().to_str().unwrap().to_owned();
        let all = all(&paths, &etcd_config());
        all.iter().map(|one| (one.at, name(one))).collect()
    }

    #[test]
    fn certificates_are_found_in_every_place_and_a_chain_ends_with_its_first() {
        let kubeconfig = format!(
            "clusters:\r\n- cluster:\r\n    certificate-authority-data: {}\r\nusers:\r\n- user:\r\n    \
             client-certificate-data: \"{}\"\r\n",
            BASE64_STANDARD.encode(LATE),
            BASE64_STANDARD.encode(EARLY)
        );
        let spare = Paths::rooted("/".into()).spare(Database::K8sd);
        let all = found(&[
            ("/etc/kubernetes/admin.conf", &kubeconfig),
            ("/etc/kubernetes/pki/ca.crt", LATE),
            ("/etc/kubernetes/pki/chain.crt", &format!("{LATE}{EARLY}")),
            (
                "/etc/kubernetes/pki/etcd/peer.crt",
                &EARLY.replace('\n', "\r\n"),
            ),
            ("/etc/kubernetes/pki/old.crt.bak", EARLY),
            ("/etc/kubernetes/pki/torn.crt", &EARLY[..200]),
            (spare.join("server.crt").to_str().unwrap(), LATE),
        ]);
        let wanted = [
            (EARLY_END, "admin.conf"),
            (EARLY_END, "chain.crt"),
            (EARLY_END, "peer.crt"),
            (LATE_END, "ca.crt"),
            (LATE_END, "server.crt"),
        ];
        assert_eq!(all, wanted.map(|(at, name)| (at, name.to_owned())));
    }

    #[test]
    fn a_renewal_repeats_once_each_name_that_the_snap_would_drop() {
        let names = [
            "kubernetes.default.svc",
            "kubernetes.default.svc.edge",
            "localhost",
            "*.a_b",
            "localhost",
            "::1",
            "a;b",
        ];
        let advice = k8s_renewal(Scope::All, None, &names.map(str::to_owned));
        assert_eq!(
            advice.split('`').nth(1).unwrap(),
            "k8s refresh-certs --expires-in 20y --extra-sans kubernetes.default.svc.edge --extra-sans localhost \
             --extra-sans '*.a_b'"
        );
    }

    #[test]
    fn the_warning_begins_thirty_days_before_and_stays_afterwards() {
        let one = |at, file: &str| Expiry {
            at,
            file: file.into(),
        };
        let all = [
            one(EARLY_END, "/a"),
            one(EARLY_END + 9, "/b"),
            one(LATE_END, "/c"),
        ];
        let month = 30 * 86_400;
        assert_eq!(expiring(&all, EARLY_END - month), None);
        assert_eq!(
            expiring(&all, EARLY_END - month + 1).unwrap(),
            "the certificate in /a expires at 2027-01-01T00:00:00Z"
        );
        assert_eq!(
            expiring(&all, EARLY_END).unwrap(),
            "the certificate in /a has expired at 2027-01-01T00:00:00Z, and within 30 days also /b"
        );
    }
}
