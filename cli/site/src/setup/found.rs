//! Finds out what this node runs, where the configuration does not say it.

use std::path::Path;

use two_node_ha_config::{Config, Distribution};
use two_node_ha_datastore::etcd;
use two_node_ha_node::Paths;

/// The distribution of this node, if it is not the default and the configuration lacks the key for it.
pub fn unnamed(paths: &Paths, config: &Config) -> Option<&'static Distribution> {
    let k8s = &config.k8s;
    if k8s.distribution != Distribution::K8S_DQLITE {
        return None;
    }
    let has = |snap: &str| {
        paths
            .at(&Path::new("/snap").join(snap).join("current"))
            .exists()
    };
    if !k8s.distribution_given
        && has(Distribution::MICROK8S.snap)
        && !has(Distribution::K8S_DQLITE.snap)
    {
        return Some(Distribution::MICROK8S);
    }
    (!k8s.datastore_given && etcd::snap::is_set_up(paths, config)).then_some(Distribution::K8S_ETCD)
}
