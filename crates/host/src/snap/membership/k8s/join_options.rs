//! The options of `k8s join-cluster --file` that give a node the settings of this one.
//!
//! The snap keeps a node's own settings only as the arguments of its services, and `k8s remove-node` deletes those. An
//! API server without them could serve without its audit log, or store Secrets without their encryption.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use two_node_ha_config::{Config, Node};
use two_node_ha_node::Paths;

use super::kept_files::{self, KeptFiles};
use crate::certificates;
use crate::snap::arguments::Arguments;
use crate::snap::installed::minor;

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

/// Up to this minor version, k8sd appends a directory of this name to the option `containerd-base-dir`.
const APPENDED: (u32, &str) = (35, "k8s-containerd");

type Texts = BTreeMap<String, String>;

/// What a join is given.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinSettings {
    /// The content of the file for `k8s join-cluster --file`. It may have secrets.
    pub options: String,
    #[serde(default, skip_serializing_if = "KeptFiles::is_empty")]
    pub files: KeptFiles,
}

impl JoinSettings {
    pub fn list_files_with_addresses(&self, config: &Config) -> Vec<&PathBuf> {
        let naming = self
            .files
            .iter()
            .filter(|(_, text)| names_a_node(config, text));
        naming.map(|(file, _)| file).collect()
    }

    /// Settings that were read from a node have the directory that containerd is to get. This returns the option from
    /// which a snap of this version makes that directory.
    pub fn adapt_to(&self, version: Option<&str>) -> Result<Self, String> {
        let mut options: Value = serde_json::from_str(&self.options).unwrap_or_default();
        let Some(Value::String(base)) = options.get_mut("containerd-base-dir") else {
            return Ok(self.clone());
        };
        let Some(minor) = version.and_then(minor) else {
            return Err("containerd-base-dir depends on the snap's version, and snapd does not name that. Run this again once `snap list k8s` works".into());
        };
        if minor <= APPENDED.0 {
            let option = Path::new(base)
                .parent()
                .filter(|_| Path::new(base).ends_with(APPENDED.1));
            *base = option.map(|option| option.display().to_string()).ok_or_else(|| {
                format!(
                    "containerd is in {base}, which a join with Kubernetes 1.{minor} cannot give it; see two-node-ha-runbook(7), \
                     \"A node cannot leave or join Kubernetes\""
                )
            })?;
        }
        Ok(Self {
            options: options.to_string(),
            files: self.files.clone(),
        })
    }
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct JoinOptions {
    extra_sans: BTreeSet<String>,
    extra_node_config_files: Texts,
    #[serde(skip_serializing_if = "Option::is_none")]
    containerd_base_dir: Option<String>,
    #[serde(flatten)]
    arguments: BTreeMap<String, Texts>,
    #[serde(skip)]
    files: KeptFiles,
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
    /// For the other node: the arguments of the control plane and of the datastore, and the registry mirrors.
    pub fn for_the_peer(paths: &Paths, config: &Config) -> Result<Self, String> {
        let mut options = Self::read(paths, config, &[])?;
        let is_own = |name: &str| {
            config
                .this_node()
                .is_some_and(|me| name == me.name || name == me.hostname)
        };
        options.extra_sans.retain(|name| !is_own(name));
        let containerd = options.containerd_directory();
        let mut all = options.list_deleted(paths, config)?;
        // The others may be of this machine alone, such as the runtime for a graphics card.
        all.retain(|file| {
            file.starts_with(containerd.join("hosts.d"))
                || file.starts_with(containerd.join("conf.d"))
                || is_environment(file)
        });
        options.keep(paths, all, |file| {
            file.starts_with(containerd.join("hosts.d"))
        })?;
        Ok(options)
    }

    /// For this node: the arguments of all services, and as many of its text files as a message has room for. All files
    /// stay on its disk, too: see [`super::shield`] and [`put_files_back`].
    pub fn to_join_again(paths: &Paths, config: &Config) -> Result<Self, String> {
        let mut options = Self::read(paths, config, &OF_THE_MACHINE)?;
        let (outdated, mut all): (Vec<_>, Vec<_>) = (options.list_deleted(paths, config)?)
            .into_iter()
            .partition(|file| is_outdated(paths, config, file));
        // A join overwrites that one.
        all.sort_by_key(|file| !file.ends_with(kept_files::MAIN_FILE));
        (options.files.add(paths, all)).map_err(|error| error.to_string())?;
        options.keep(paths, outdated, |_| false)?;
        Ok(options)
    }

    fn containerd_directory(&self) -> PathBuf {
        Path::new(self.containerd_base_dir.as_deref().unwrap_or("/")).join("etc/containerd")
    }

    /// The files that a removal deletes, but for those that the options bring back.
    fn list_deleted(&self, paths: &Paths, config: &Config) -> Result<Vec<PathBuf>, String> {
        let list = |directory: &Path| {
            kept_files::list(paths, directory).map_err(|error| error.to_string())
        };
        let mut all = list(&config.k8s.arguments_file(""))?;
        all.retain(|file| !is_made_by_join(config, file));
        all.extend(list(&self.containerd_directory())?);
        Ok(all)
    }

    /// Carries the wanted ones of these files. The others are noted.
    fn keep(
        &mut self,
        paths: &Paths,
        all: Vec<PathBuf>,
        is_wanted: impl Fn(&Path) -> bool,
    ) -> Result<(), String> {
        let (wanted, mut lost): (Vec<_>, Vec<_>) =
            all.into_iter().partition(|file| is_wanted(file));
        lost.extend(
            self.files
                .add(paths, wanted)
                .map_err(|error| error.to_string())?,
        );
        self.uncarried.extend(
            lost.iter()
                .map(|file| format!("the file {}", file.display())),
        );
        Ok(())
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
        let (mut arguments, mut uncarried) = (BTreeMap::new(), BTreeSet::new());
        for service in [
            k8s.distribution.control_plane,
            &[k8s.distribution.datastore.service],
            more,
        ]
        .concat()
        {
            let file = k8s.arguments_file(service);
            let text = Arguments::read(&paths.at(&file))?;
            let all = text.list_for_double_quotes().map_err(|line| {
                format!("{}:{line}: a join cannot carry this line. Write one argument on each line, as --name=\"value\"", file.display())
            })?;
            let mut kept = Texts::new();
            for (name, value) in all {
                if OF_THE_MEMBER.iter().any(|own| name.starts_with(own)) {
                    continue;
                }
                if names_a_node(config, &value) {
                    if !WITH_ADDRESS.iter().any(|end| name.ends_with(end)) {
                        uncarried
                            .insert(format!("{service}'s {name}, which names a node's address"));
                    }
                } else if kept
                    .insert(name.into(), value.clone())
                    .is_some_and(|earlier| earlier != value)
                {
                    uncarried.insert(format!("{service}'s {name}, but for its last value"));
                }
            }
            if !kept.is_empty() {
                arguments.insert(format!("extra-node-{service}-args"), kept);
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
            containerd_base_dir: read_base_directory(paths, config),
            arguments,
            files: KeptFiles::default(),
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
        // A mirror's certificates.
        let quoted = self
            .files
            .iter()
            .flat_map(|(_, text)| text.split(['"', '\'']).skip(1).step_by(2));
        self.list_read_files()
            .chain(quoted.map(PathBuf::from))
            .filter(|file| file.is_absolute() && paths.at(file).is_file())
            .filter(|file| !is_brought(file) && !self.files.iter().any(|(kept, _)| kept == file))
            .collect()
    }

    /// The values of all arguments that may name a file to read. A log is written by the service, and a kubeconfig by the snap.
    fn list_read_files(&self) -> impl Iterator<Item = PathBuf> {
        let values = self.arguments.values().flatten();
        values
            .filter(|(name, _)| !name.contains("log-") && !name.ends_with("kubeconfig"))
            .map(|(_, value)| PathBuf::from(value))
    }

    /// The options are in JSON, which is YAML. A join takes the result of [`JoinSettings::adapt_to`].
    pub fn settings(&self) -> JoinSettings {
        JoinSettings {
            options: serde_json::json!(self).to_string(),
            files: self.files.clone(),
        }
    }
}

/// Before a node joins again: copies the administrator's files from an earlier copy of the arguments' directory.
pub fn put_files_back(
    paths: &Paths,
    config: &Config,
    copy: &Path,
) -> Result<(), kept_files::Error> {
    for kept in kept_files::list(paths, copy)? {
        let file = (config.k8s.arguments_file("")).join(kept.strip_prefix(copy).unwrap_or(&kept));
        if !is_made_by_join(config, &file) && !is_outdated(paths, config, &kept) {
            kept_files::copy_missing(paths, &kept, &file)?;
        }
    }
    Ok(())
}

/// Whether a join writes this file of the arguments' directory, by itself or from its options.
fn is_made_by_join(config: &Config, file: &Path) -> bool {
    let k8s = &config.k8s;
    let mut services = (k8s.distribution.control_plane.iter())
        .chain(&OF_THE_MACHINE)
        .chain(&["etcd", "k8s-dqlite"]);
    file.parent() == Some(&k8s.arguments_file("conf.d"))
        || services.any(|name| file == k8s.arguments_file(name))
}

/// Whether this file would give a service an address that a node is about to lose.
fn is_outdated(paths: &Paths, config: &Config, file: &Path) -> bool {
    let read = || fs::read_to_string(paths.at(file)).unwrap_or_default();
    is_environment(file) && names_a_node(config, &read())
}

/// The directory below which containerd keeps everything, unless it is the root.
pub(super) fn read_base_directory(paths: &Paths, config: &Config) -> Option<String> {
    let file = format!(
        "/var/snap/{}/common/lock/.containerd-base-dir",
        config.k8s.snap
    );
    let base = fs::read_to_string(paths.at(Path::new(&file))).ok()?;
    Some(base.trim().to_owned()).filter(|base| base.len() > 1)
}

/// Whether the snap takes a service's environment from this file.
fn is_environment(file: &Path) -> bool {
    file.to_string_lossy().ends_with("-env")
}

fn names_a_node(config: &Config, text: &str) -> bool {
    let mut addresses = config.nodes.iter().flat_map(Node::addresses);
    addresses.any(|address| has_address(text, &address.to_string()))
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
mod tests;
