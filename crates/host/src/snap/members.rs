//! Who is a member of the Kubernetes cluster, and under which address, by the snap's files.

use std::net::IpAddr;

use two_node_ha_config::{Config, Database};
use two_node_ha_dqlite::{NodeInfo, read_cluster, read_info};
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;

use super::revision;

fn address(member: &NodeInfo) -> Option<IpAddr> {
    member.host_port()?.0.parse().ok()
}

/// The database that has the list of members.
fn database(config: &Config) -> Database {
    let distribution = config.k8s.distribution;
    distribution
        .manager
        .as_ref()
        .unwrap_or(&distribution.datastore)
        .database
}

fn directory(paths: &Paths, config: &Config) -> std::path::PathBuf {
    let database = database(config);
    raft_directory(database, &paths.state_directory(config, database))
}

/// The certificate that all members share.
pub fn certificate(paths: &Paths, config: &Config) -> Option<String> {
    std::fs::read_to_string(
        paths
            .state_directory(config, database(config))
            .join("cluster.crt"),
    )
    .ok()
}

/// Fails unless each of dqlite's databases lists one member. dqlite rewrites these lists twice a minute.
pub fn require_only_one(paths: &Paths, config: &Config) -> Result<(), String> {
    config.k8s.dqlite_databases().try_for_each(|database| {
        let raft = raft_directory(database, &paths.state_directory(config, database));
        let all = read_cluster(&raft)
            .map_err(|error| error.to_string())?
            .unwrap_or_default();
        if all.len() == 1 {
            return Ok(());
        }
        let all: Vec<_> = all.iter().map(|member| &*member.address).collect();
        Err(format!("{database} has the members [{}]", all.join(", ")))
    })
}

/// `None` if this node is no member.
pub fn own_address(paths: &Paths, config: &Config) -> Option<IpAddr> {
    address(&read_info(&directory(paths, config)).ok()??)
}

/// The addresses of all members that this node knows of.
pub fn addresses(paths: &Paths, config: &Config) -> Vec<IpAddr> {
    let all = read_cluster(&directory(paths, config)).ok().flatten();
    all.iter().flatten().filter_map(address).collect()
}

/// Whether k8sd has deleted the arguments of all services, as it does when the node is removed or its join has failed.
pub fn has_lost_its_settings(paths: &Paths, config: &Config) -> bool {
    config.k8s.distribution.manager.is_some()
        && revision::installed(paths, config).is_some()
        && !paths.at(&config.k8s.arguments_file("")).exists()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spare_whose_join_has_failed_is_no_member() {
        let root = tempfile::tempdir().unwrap();
        let (paths, config) = (
            crate::snap::testing::node(root.path(), &[]),
            two_node_ha_planner::world::config(),
        );
        assert!(has_lost_its_settings(&paths, &config));
        std::fs::create_dir_all(paths.at(&config.k8s.arguments_file("kubelet"))).unwrap();
        assert!(!has_lost_its_settings(&paths, &config));
    }
}
