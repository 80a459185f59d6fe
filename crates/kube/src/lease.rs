//! The leases by which the controller manager, the scheduler and k8sd elect their leaders.

use std::time::{Duration, SystemTime};

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::json;
use two_node_ha_config::Node;
use two_node_ha_planner::workloads::Lease;

use super::api::{self, Api, ApiError};
use super::metadata::Metadata;

pub(super) const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases";
const LEADERS: [&str; 2] = ["kube-controller-manager", "kube-scheduler"];
/// That of k8sd's controllers, from 1.32 to 1.36.
const K8SD: &str = "oy6981cu.controller-coordinator";

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct LeaseObject {
    metadata: Metadata,
    spec: LeaseSpec,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LeaseSpec {
    /// `HOSTNAME_UUID`
    holder_identity: String,
    renew_time: String,
}

/// The leases that one of the two nodes holds.
pub fn list(api: &dyn Api, here: &Node, peer: &Node) -> Result<Vec<Lease>, ApiError> {
    list_with_others(api, here, peer).map(|(leases, _)| leases)
}

/// The same, and the versions of the namespace's other leases. Each API server renews one of those every 10 s.
pub fn list_with_others(
    api: &dyn Api,
    here: &Node,
    peer: &Node,
) -> Result<(Vec<Lease>, String), ApiError> {
    let held = |LeaseObject { metadata, spec }| {
        let (host, _) = spec.holder_identity.rsplit_once('_')?;
        let holds = |node: &Node| host.eq_ignore_ascii_case(&node.hostname);
        (holds(here) || holds(peer)).then(|| Lease {
            name: metadata.name,
            version: metadata.resource_version,
            of_peer: holds(peer),
            idle_for: age(&spec.renew_time),
        })
    };
    let all: Vec<LeaseObject> = api::list(api, LEASES)?;
    let (leaders, others): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|lease| LEADERS.contains(&&*lease.metadata.name));
    let versions: Vec<_> = others
        .into_iter()
        .map(|lease| lease.metadata.resource_version)
        .collect();
    Ok((
        leaders.into_iter().filter_map(held).collect(),
        versions.join(" "),
    ))
}

/// The version of the lease of k8sd's controllers, and the versions of the namespace's other leases.
pub fn read_k8sd_versions(api: &dyn Api) -> Result<Option<(String, Vec<String>)>, ApiError> {
    let all: Vec<LeaseObject> = api::list(api, LEASES)?;
    let (mut own, others): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|lease| lease.metadata.name == K8SD);
    let version = |lease: LeaseObject| lease.metadata.resource_version;
    Ok(own
        .pop()
        .map(|own| (version(own), others.into_iter().map(version).collect())))
}

/// How far a time is from now, in either direction: the clock may have been set back. Zero if it is no time.
fn age(time: &str) -> Duration {
    humantime::parse_rfc3339(time).map_or(Duration::ZERO, |time| {
        SystemTime::now()
            .duration_since(time)
            .unwrap_or_else(|ahead| ahead.duration())
    })
}

/// Releases a lease as client-go does when a leader resigns, unless it was renewed or taken since it was read.
pub fn release(api: &dyn Api, lease: &Lease) -> Result<(), ApiError> {
    let patch = json!({
        "metadata": {"resourceVersion": lease.version},
        "spec": {"holderIdentity": "", "leaseDurationSeconds": 1},
    });
    api.change(Method::PATCH, &format!("{LEASES}/{}", lease.name), &patch)
}
