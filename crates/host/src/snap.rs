//! The snap and the units of its services. The crate `datastore` asks whether the databases answer.

pub mod arguments;
pub mod installed;
pub mod join;
pub mod members;
pub mod membership;
pub mod revision;
pub mod runs;
pub mod snapd;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use std::path::Path;
use std::time::Duration;

use crate::systemctl;
use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_node::Paths;

/// The command `k8s` or `microk8s`, without its arguments yet. /snap/bin is not in every PATH.
pub fn command(config: &Config, within: Duration) -> Call {
    Call::new("snap", within).args(["run", &config.k8s.snap])
}

/// The units of all services of the snap, in the order of their start.
pub fn gated_units(config: &Config) -> Vec<String> {
    config
        .k8s
        .services
        .iter()
        .map(|service| config.k8s.unit(service))
        .collect()
}

/// The units that write a database, in the order of their start. The datastore is the first, because everything else
/// waits for it.
pub fn datastore_units(config: &Config) -> Vec<String> {
    let k8s = &config.k8s;
    let datastore = config.k8s.distribution.datastore.service;
    let rest = k8s.datastore_services.iter().map(String::as_str);
    let all = std::iter::once(datastore).chain(rest.filter(|service| *service != datastore));
    all.map(|service| k8s.unit(service)).collect()
}

/// Has a running API server restart, whose cache may have objects that an older datastore lacks. It does not wait: the
/// datastore may be down.
pub fn empty_api_cache(runner: &dyn Runner, config: &Config) -> Result<(), String> {
    let services = config.k8s.distribution.control_plane.iter();
    let call = systemctl::prepare(["try-restart", "--no-block"], Duration::from_secs(30))
        .args(services.map(|service| config.k8s.unit(service)));
    succeed(runner, &call).map(drop)
}

/// The unit of kube-proxy, if k8sd has switched it off because Cilium does its work. A person who has disabled all services
/// means nothing of that kind.
pub fn find_replaced_proxy(paths: &Paths, config: &Config) -> Option<String> {
    let wants = paths.at(Path::new("/etc/systemd/system/multi-user.target.wants"));
    let is_enabled = |unit: &str| wants.join(unit).symlink_metadata().is_ok();
    Some(config.k8s.unit("kube-proxy"))
        .filter(|proxy| !is_enabled(proxy) && is_enabled(&config.k8s.unit("kubelet")))
}
