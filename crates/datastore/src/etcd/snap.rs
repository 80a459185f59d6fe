//! How the snap has set etcd up on this node. k8sd writes the arguments when the node founds or joins a cluster.

use std::path::PathBuf;

use two_node_ha_config::{Config, Distribution};
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::Paths;

pub fn arguments_file(paths: &Paths, config: &Config) -> PathBuf {
    paths.at(&config
        .k8s
        .arguments_file(Distribution::K8S_ETCD.datastore.service))
}

/// Whether this node's cluster has etcd as its datastore.
pub fn is_set_up(paths: &Paths, config: &Config) -> bool {
    Arguments::read(&arguments_file(paths, config))
        .is_ok_and(|arguments| arguments.get("data-dir").is_some())
}

/// The value of one of etcd's arguments.
pub fn argument(paths: &Paths, config: &Config, name: &str) -> Result<String, String> {
    let file = arguments_file(paths, config);
    let value = Arguments::read(&file)?.get(name).map(str::to_owned);
    value.ok_or_else(|| format!("{} has no --{name}", file.display()))
}

/// The URLs at which another member reaches this node's etcd.
pub fn peer_urls(paths: &Paths, config: &Config) -> Result<Vec<String>, String> {
    let urls = argument(paths, config, "initial-advertise-peer-urls")?;
    Ok(urls.split(',').map(str::to_owned).collect())
}
