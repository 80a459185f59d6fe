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

pub fn program(paths: &Paths, config: &Config) -> PathBuf {
    paths.at(&PathBuf::from(format!(
        "/snap/{}/current/bin/etcd",
        config.k8s.snap
    )))
}

/// The size of the database at which etcd refuses writes.
pub fn quota(paths: &Paths, config: &Config) -> u64 {
    limit(paths, config, "quota-backend-bytes").unwrap_or(2 << 30)
}

/// The largest request that etcd takes.
pub fn largest_request(paths: &Paths, config: &Config) -> u64 {
    limit(paths, config, "max-request-bytes").unwrap_or(3 << 19)
}

/// A limit from the arguments, or from the variables beside them. 0 means the default, and less means none.
fn limit(paths: &Paths, config: &Config, name: &str) -> Option<u64> {
    let from_variable = || {
        let text =
            std::fs::read_to_string(paths.at(&config.k8s.arguments_file("etcd-env"))).ok()?;
        let start = format!("ETCD_{}=", name.to_uppercase().replace('-', "_"));
        let mut lines = text
            .lines()
            .rev()
            .map(|line| line.trim().trim_start_matches("export "));
        Some(
            lines
                .find_map(|line| line.strip_prefix(&start))?
                .trim_matches(['"', '\''])
                .to_owned(),
        )
    };
    let limit: i64 = argument(paths, config, name)
        .ok()
        .or_else(from_variable)?
        .parse()
        .ok()?;
    (limit != 0).then(|| limit.try_into().unwrap_or(u64::MAX))
}

/// What to type to raise such a limit.
pub fn how_to_raise(config: &Config, name: &str, bytes: u64) -> String {
    format!(
        "on both nodes `echo --{name}={} >>{}`, then on the voter `snap restart {}.etcd`",
        bytes.next_multiple_of(1 << 20),
        config.k8s.arguments_file("etcd").display(),
        config.k8s.snap
    )
}
