//! The options of `k8s join-cluster --file` that give a node the settings of this one.
//!
//! The snap keeps a node's own settings only as the arguments of its services, and `k8s remove-node` deletes those. An
//! API server without them could serve without its audit log, or store Secrets without their encryption.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Serialize;
use two_node_ha_config::{Config, Node};
use two_node_ha_node::Paths;

use crate::certificates;
use crate::snap::arguments::Arguments;

/// The services whose arguments may differ from machine to machine.
const OF_THE_MACHINE: [&str; 3] = ["kubelet", "kube-proxy", "containerd"];
/// The beginnings of the arguments that the snap makes for one membership.
const OF_THE_MEMBER: [&str; 4] = [
    "--initial-",
    "--name",
    "--etcd-servers",
    "--force-new-cluster",
];
/// The snap makes this file of `conf.d` itself, with the node's address.
const WEBHOOK: &str = "auth-token-webhook.conf";

/// The ends of the arguments into which the snap puts a node's address.
const WITH_ADDRESS: [&str; 4] = ["address", "--node-ip", "-client-urls", "-peer-urls"];
const AUTHORITIES: [&str; 3] = ["ca", "client-ca", "front-proxy-ca"];
/// With the authorities, the certificates and keys that a join makes.
const OF_A_JOIN: [&str; 10] = [
    "apiserver",
    "apiserver-etcd-client",
    "apiserver-kubelet-client",
    "front-proxy-client",
    "kubelet",
    "serviceaccount",
    "etcd/ca",
    "etcd/client",
    "etcd/peer",
    "etcd/server",
];

type Texts = BTreeMap<String, String>;

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct JoinOptions {
    extra_sans: BTreeSet<String>,
    extra_node_config_files: Texts,
    #[serde(skip_serializing_if = "Option::is_none")]
    containerd_base_dir: Option<String>,
    #[serde(flatten)]
    arguments: BTreeMap<String, Texts>,
    /// The settings that these options cannot express, without their values, which may be secret.
    #[serde(skip)]
    pub uncarried: Vec<String>,
}

/// The certificates of the authorities that have no key here. k8sd then cannot make a node's certificates.
pub fn external_authorities(paths: &Paths, config: &Config) -> Vec<String> {
    let all = AUTHORITIES
        .iter()
        .map(|name| config.k8s.pki_dir.join(format!("{name}.crt")));
    all.filter(|file| paths.at(file).exists() && !paths.at(&file.with_extension("key")).exists())
        .map(|file| file.display().to_string())
        .collect()
}

impl JoinOptions {
    /// For the other node: the arguments of the control plane and of the datastore.
    pub fn for_the_peer(paths: &Paths, config: &Config) -> Result<Self, String> {
        let mut options = Self::read(paths, config, &[])?;
        let is_own = |name: &str| {
            config
                .this_node()
                .is_some_and(|me| name == me.name || name == me.hostname)
        };
        options.extra_sans.retain(|name| !is_own(name));
        Ok(options)
    }

    /// For this node: those of all services.
    pub fn to_join_again(paths: &Paths, config: &Config) -> Result<Self, String> {
        let file = format!(
            "/var/snap/{}/common/lock/.containerd-base-dir",
            config.k8s.snap
        );
        let base = fs::read_to_string(paths.at(Path::new(&file))).unwrap_or_default();
        Ok(Self {
            containerd_base_dir: Some(base.trim().to_owned()).filter(|base| base.len() > 1),
            ..Self::read(paths, config, &OF_THE_MACHINE)?
        })
    }

    /// What names an address of a node is left to the snap.
    fn read(paths: &Paths, config: &Config, more: &[&str]) -> Result<Self, String> {
        let k8s = &config.k8s;
        let addresses: Vec<_> = config
            .nodes
            .iter()
            .flat_map(Node::addresses)
            .map(|one| one.to_string())
            .collect();
        let names_a_node = |text: &str| addresses.iter().any(|address| has_address(text, address));
        let (mut arguments, mut uncarried) = (BTreeMap::new(), BTreeSet::new());
        for service in [
            k8s.distribution.control_plane,
            &[k8s.distribution.datastore.service],
            more,
        ]
        .concat()
        {
            let file = Arguments::read(&paths.at(&k8s.arguments_file(service)))?;
            let mut kept = Texts::new();
            for (name, value) in file.all() {
                if OF_THE_MEMBER.iter().any(|own| name.starts_with(own)) {
                    continue;
                }
                if names_a_node(value) {
                    if !WITH_ADDRESS.iter().any(|end| name.ends_with(end)) {
                        uncarried
                            .insert(format!("{service}'s {name}, which names a node's address"));
                    }
                } else if kept
                    .insert(name.into(), value.into())
                    .is_some_and(|earlier| earlier != value)
                {
                    uncarried.insert(format!("{service}'s {name}, but for its last value"));
                }
            }
            if !kept.is_empty() {
                arguments.insert(format!("extra-node-{service}-args"), kept);
            }
        }
        for entry in paths
            .at(&k8s.arguments_file(""))
            .read_dir()
            .into_iter()
            .flatten()
            .flatten()
        {
            let name = entry.file_name().to_string_lossy().into_owned();
            if name.ends_with("-env") {
                uncarried.insert(format!("the file {}", k8s.arguments_file(&name).display()));
            }
        }
        let mut extra_sans = BTreeSet::from_iter(certificates::names(
            &paths.at(&k8s.pki_dir).join("apiserver.crt"),
        ));
        extra_sans.retain(|name| !addresses.contains(name));
        extra_sans.extend(config.addresses.iter().map(|one| one.ip.to_string()));
        Ok(Self {
            extra_sans,
            extra_node_config_files: files(&paths.at(&k8s.arguments_file("conf.d")))?,
            containerd_base_dir: None,
            arguments,
            uncarried: uncarried.into_iter().collect(),
        })
    }

    /// The files of this node that the arguments name, and that no join brings along.
    pub fn other_files(&self, paths: &Paths, config: &Config) -> Vec<PathBuf> {
        let is_brought = |file: &Path| {
            let mut made = AUTHORITIES.iter().chain(&OF_A_JOIN);
            file.parent() == Some(&config.k8s.arguments_file("conf.d"))
                || made.any(|name| file.with_extension("") == config.k8s.pki_dir.join(name))
        };
        let values = self.arguments.values().flatten();
        // A log is written by the service, and a kubeconfig by the snap.
        let read =
            values.filter(|(name, _)| !name.contains("log-") && !name.ends_with("kubeconfig"));
        read.map(|(_, value)| PathBuf::from(value))
            .filter(|file| file.is_absolute() && paths.at(file).is_file())
            .filter(|file| !is_brought(file))
            .collect()
    }

    /// As JSON, which is YAML.
    pub fn text(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// Whether the text has this address, and not only one that begins or ends like it.
fn has_address(text: &str, address: &str) -> bool {
    let is_part = |c: char| c.is_ascii_hexdigit() || c == '.';
    text.match_indices(address).any(|(at, _)| {
        !text[..at].ends_with(is_part) && !text[at + address.len()..].starts_with(is_part)
    })
}

fn files(directory: &Path) -> Result<Texts, String> {
    let mut all = Texts::new();
    for entry in directory.read_dir().into_iter().flatten().flatten() {
        let (path, name) = (
            entry.path(),
            entry.file_name().to_string_lossy().into_owned(),
        );
        if path.is_file() && name != WEBHOOK {
            let text = fs::read_to_string(&path);
            all.insert(
                name,
                text.map_err(|error| format!("reading {}: {error}", path.display()))?,
            );
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use two_node_ha_config::FloatingAddress;
    use two_node_ha_planner::world::etcd_config;

    use super::*;

    #[test]
    fn a_join_gets_what_the_administrator_has_set_and_nothing_of_the_old_membership() {
        let root = tempfile::tempdir().unwrap();
        let (paths, mut config) = (Paths::rooted(root.path().into()), etcd_config());
        config.nodes[0].address = [192, 0, 2, 1].into();
        config.addresses.push(FloatingAddress {
            ip: "2001:db8::100".parse().unwrap(),
            prefix: 64,
            nic: None,
        });
        let arguments = |name| config.k8s.arguments_file(name);
        for (file, text) in [
            (
                arguments("kube-apiserver"),
                "--advertise-address=\"192.0.2.1\"\n--oidc-issuer-url=https://192.0.2.10\n--profiling\n\
                 --encryption-provider-config=/etc/keys.yaml\n--audit-log-path=/var/log/audit\n",
            ),
            (
                arguments("etcd"),
                "--initial-cluster-state=new\n--name=haone\n--listen-peer-urls=https://192.0.2.1:2380\n",
            ),
            (arguments("kubelet"), "--max-pods 250\n"),
            (arguments("conf.d/policy.yaml"), "rules: []\n"),
            (
                arguments("conf.d/auth-token-webhook.conf"),
                "server: 192.0.2.1\n",
            ),
            ("/etc/keys.yaml".into(), ""),
            ("/var/log/audit".into(), ""),
            (
                config.k8s.pki_dir.join("apiserver.crt"),
                include_str!("../../../../tests/fixtures/certificates/with-names.crt"),
            ),
        ] {
            fs::create_dir_all(paths.at(&file).parent().unwrap()).unwrap();
            fs::write(paths.at(&file), text).unwrap();
        }
        let mut wanted = json!({
            "extra-sans": ["2001:db8::100", "2001:db8::7", "k8s.example.org"],
            "extra-node-config-files": {"policy.yaml": "rules: []\n"},
            "extra-node-kube-apiserver-args": {
                "--audit-log-path": "/var/log/audit",
                "--encryption-provider-config": "/etc/keys.yaml",
                "--oidc-issuer-url": "https://192.0.2.10",
                "--profiling": "true",
            },
        });
        let read = |options: &JoinOptions| serde_json::from_str::<Value>(&options.text()).unwrap();
        let peers = JoinOptions::for_the_peer(&paths, &config).unwrap();
        assert_eq!(read(&peers), wanted);
        assert_eq!(
            peers.other_files(&paths, &config),
            [Path::new("/etc/keys.yaml")]
        );
        wanted["extra-node-kubelet-args"] = json!({"--max-pods": "250"});
        wanted["extra-sans"] = json!(["2001:db8::100", "2001:db8::7", "haone", "k8s.example.org"]);
        assert_eq!(
            read(&JoinOptions::to_join_again(&paths, &config).unwrap()),
            wanted
        );
    }

    #[test]
    fn what_a_join_neither_carries_nor_brings_is_named() {
        let root = tempfile::tempdir().unwrap();
        let (paths, config) = (Paths::rooted(root.path().into()), etcd_config());
        let (arguments, pki) = (|name| config.k8s.arguments_file(name), &config.k8s.pki_dir);
        let server = "--advertise-address=10.0.0.1\n--oidc-issuer-url=https://10.0.0.1\n--service-account-key-file=/old\n\
                      --service-account-key-file=/etc/kubernetes/pki/serviceaccount.key\n\
                      --encryption-provider-config=/etc/kubernetes/pki/keys.yaml\n";
        for (file, text) in [
            (arguments("kube-apiserver"), server),
            (arguments("containerd-env"), "HTTPS_PROXY=hunter2"),
            (pki.join("serviceaccount.key"), ""),
            (pki.join("keys.yaml"), ""),
        ] {
            fs::create_dir_all(paths.at(&file).parent().unwrap()).unwrap();
            fs::write(paths.at(&file), text).unwrap();
        }
        let options = JoinOptions::to_join_again(&paths, &config).unwrap();
        assert_eq!(
            options.other_files(&paths, &config),
            [pki.join("keys.yaml")]
        );
        assert_eq!(
            options.uncarried,
            [
                "kube-apiserver's --oidc-issuer-url, which names a node's address",
                "kube-apiserver's --service-account-key-file, but for its last value",
                "the file /var/snap/k8s/common/args/containerd-env",
            ]
        );
    }
}
