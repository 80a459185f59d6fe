//! Who is a member of the Kubernetes cluster, and under which address, by the snap's files.

use std::net::IpAddr;

use two_node_ha_config::Config;
use two_node_ha_dqlite::{NodeInfo, read_cluster, read_info};
use two_node_ha_node::Paths;
use two_node_ha_node::database::raft_directory;

use super::revision;

fn address(member: &NodeInfo) -> Option<IpAddr> {
    member.host_port()?.0.parse().ok()
}

fn directory(paths: &Paths, config: &Config) -> std::path::PathBuf {
    let distribution = config.k8s.distribution;
    let store = distribution
        .manager
        .as_ref()
        .unwrap_or(&distribution.datastore);
    raft_directory(
        store.database,
        &paths.state_directory(config, store.database),
    )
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
            revision::tests::node(root.path(), &[]),
            two_node_ha_planner::world::config(),
        );
        assert!(has_lost_its_settings(&paths, &config));
        std::fs::create_dir_all(paths.at(&config.k8s.arguments_file("kubelet"))).unwrap();
        assert!(!has_lost_its_settings(&paths, &config));
    }
}
