//! Resolves the symlinks that replace the databases' state directories.

pub mod revision;

use two_node_ha_config::{Config, Database};
use two_node_ha_disk::link;
use two_node_ha_node::Paths;
use two_node_ha_planner::observation::LinkTarget;

/// Classifies a database's state directory by its link target.
pub fn leads(paths: &Paths, config: &Config, database: Database) -> LinkTarget {
    let found = match revision::Backend::of(paths, config, database) {
        Some(backend) => backend.in_force(),
        None => link::inspect(&paths.state_directory(config, database)),
    };
    match found {
        Ok(link::PathKind::Missing) => LinkTarget::Nowhere,
        Ok(link::PathKind::Directory) => LinkTarget::Directory,
        Ok(link::PathKind::Foreign) => LinkTarget::Elsewhere("it is not a directory".into()),
        Ok(link::PathKind::Link(to)) if to == paths.on_volume(config, database) => {
            LinkTarget::ToVolume
        }
        Ok(link::PathKind::Link(to)) if to == paths.spare(database) => LinkTarget::ToSpare,
        Ok(link::PathKind::Link(to)) => LinkTarget::Elsewhere(to.display().to_string()),
        Err(error) => LinkTarget::Elsewhere(error.to_string()),
    }
}

/// Whether the forwarder stands in for etcd on this node. It does on a spare, even after `k8s remove-node` has deleted
/// the links of both state directories.
pub fn forwards(paths: &Paths, config: &Config) -> bool {
    config.k8s.datastore() == Database::Etcd
        && match leads(paths, config, Database::Etcd) {
            LinkTarget::ToSpare => true,
            LinkTarget::Nowhere => leads(paths, config, Database::K8sd) == LinkTarget::Directory,
            _ => false,
        }
}

/// Whether a state directory was ever replaced by a link.
pub fn have_moved(paths: &Paths, config: &Config) -> bool {
    let has = |database| {
        matches!(
            leads(paths, config, database),
            LinkTarget::ToVolume | LinkTarget::ToSpare
        )
    };
    config.k8s.databases().any(has)
}
