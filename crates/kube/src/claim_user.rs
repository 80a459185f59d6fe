//! The fields of a pod that are read, and its claims.

use std::collections::BTreeMap;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use two_node_ha_planner::claims::FsGroup;
use two_node_ha_planner::images::Name;
use two_node_ha_planner::printable::printable;

use super::api::{self, Api, ApiError};
use super::metadata::{Condition, Metadata, is_ready};

pub(super) const PODS: &str = "/api/v1/pods";

/// An object of which only the presence counts.
#[derive(Clone, Serialize, Deserialize)]
struct Unread {}

/// Quantities, by the name of their resource.
pub(super) type Resources = BTreeMap<String, String>;

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClaimUser {
    pub(super) metadata: Metadata,
    pub(super) spec: Spec,
    pub(super) status: Status,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Spec {
    node_name: String,
    termination_grace_period_seconds: Option<i64>,
    volumes: Vec<Source>,
    scheduling_gates: Vec<Unread>,
    pub tolerations: Vec<Value>,
    pub node_selector: BTreeMap<String, String>,
    pub affinity: Value,
    pub priority: i64,
    pub preemption_policy: String,
    pub containers: Vec<ContainerSpec>,
    pub init_containers: Vec<ContainerSpec>,
    pub resources: Requirements,
    pub overhead: Resources,
    pub host_network: bool,
    security_context: Identity,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Identity {
    fs_group: Option<u32>,
    run_as_user: Option<u32>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerSpec {
    pub resources: Requirements,
    pub restart_policy: String,
    pub name: String,
    pub image: String,
    pub image_pull_policy: String,
    pub ports: Vec<HostPort>,
    security_context: Identity,
}

/// A container's port on its node. In a pod with `hostNetwork`, the API server fills it in for each port.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct HostPort {
    #[serde(rename = "hostPort")]
    pub number: u16,
    pub protocol: String,
    #[serde(rename = "hostIP")]
    address: String,
}

impl HostPort {
    pub(super) fn collides_with(&self, other: &Self) -> bool {
        let is_any = |port: &Self| ["", "0.0.0.0"].contains(&&*port.address);
        (self.number, &self.protocol) == (other.number, &other.protocol)
            && (is_any(self) || is_any(other) || self.address == other.address)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Requirements {
    pub requests: Resources,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Source {
    name: String,
    persistent_volume_claim: Value,
    image: Value,
    ephemeral: Option<Unread>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Status {
    phase: String,
    pub conditions: Vec<Condition>,
    init_container_statuses: Vec<Container>,
    container_statuses: Vec<Container>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct Container {
    ready: bool,
    state: Value,
}

/// All pods that have not finished, or still hold their name.
pub fn list(api: &dyn Api) -> Result<Vec<ClaimUser>, ApiError> {
    let mut pods: Vec<ClaimUser> = api::list(api, PODS)?;
    pods.retain(|pod| !pod.has_finished() || pod.is_terminating());
    Ok(pods)
}

impl ClaimUser {
    /// With its namespace.
    pub fn name(&self) -> String {
        format!("{}/{}", self.metadata.namespace, self.metadata.name)
    }

    pub fn node(&self) -> &str {
        &self.spec.node_name
    }

    pub fn is_terminating(&self) -> bool {
        self.metadata.deletion_grace_period_seconds.is_some()
    }

    /// Whether it is terminating, and its end has not been confirmed. After that, only a finalizer keeps it.
    pub fn waits_for_kubelet(&self) -> bool {
        self.metadata
            .deletion_grace_period_seconds
            .is_some_and(|grace| grace > 0)
    }

    pub fn uid(&self) -> &str {
        &self.metadata.uid
    }

    /// Whether its containers have ended for good.
    pub fn has_finished(&self) -> bool {
        ["Succeeded", "Failed"].contains(&&*self.status.phase)
    }

    pub fn is_running(&self) -> bool {
        self.status
            .container_statuses
            .iter()
            .any(|one| !one.state["running"].is_null())
            && !self.is_terminating()
    }

    pub fn waits_for_node(&self) -> bool {
        self.node().is_empty() && !self.is_terminating() && self.spec.scheduling_gates.is_empty()
    }

    pub fn is_ready(&self) -> bool {
        is_ready(&self.status.conditions) && !self.is_terminating()
    }

    pub fn has_ready_container(&self) -> bool {
        self.status.container_statuses.iter().any(|one| one.ready)
    }

    /// Its name, and why it is not ready.
    pub fn explain(&self) -> String {
        let waiting = self
            .status
            .container_statuses
            .iter()
            .find_map(|one| one.state["waiting"]["reason"].as_str());
        let unmet = self
            .status
            .conditions
            .iter()
            .filter(|one| one.status == "False")
            .find_map(|one| one.message.as_deref());
        let why = if self.is_terminating() {
            "Terminating"
        } else {
            waiting.or(unmet).unwrap_or(&self.status.phase)
        };
        printable(&format!("{} ({why})", self.name())).into()
    }

    /// In seconds.
    pub fn grace(&self) -> u64 {
        self.spec
            .termination_grace_period_seconds
            .map_or(30, i64::unsigned_abs)
    }

    /// Kind and uid of the controller that would create it again, on any node.
    pub fn replaced_by(&self) -> Option<(&str, &str)> {
        let owner = self
            .metadata
            .owner_references
            .iter()
            .find(|owner| owner.controller)?;
        (!["DaemonSet", "Node"].contains(&&*owner.kind)).then_some((&owner.kind, &owner.uid))
    }

    pub fn has_controller(&self) -> bool {
        self.metadata
            .owner_references
            .iter()
            .any(|owner| owner.controller)
    }

    /// Whether nothing would create the pod again, and it is to wait on its node.
    pub fn is_kept(&self) -> bool {
        !self.has_controller()
            && !self.is_terminating()
            && super::node::names_the_taint(&self.spec.tolerations)
    }

    /// Whether a container could not be made, as happens without the mount, and a controller would replace the pod.
    pub fn is_stranded(&self) -> bool {
        let reasons = self
            .status
            .container_statuses
            .iter()
            .map(|one| &one.state["waiting"]["reason"]);
        self.has_controller()
            && reasons
                .filter_map(Value::as_str)
                .any(|reason| reason.starts_with("CreateContainer"))
    }

    /// Deletes the pod with its grace. A grace of 0 would free its name while it may run (I13).
    pub fn end(&self, api: &dyn Api) -> Result<(), ApiError> {
        self.delete(api, self.grace().max(1))
    }

    /// Frees the name of a pod whose containers are known to be dead for good.
    pub fn remove(&self, api: &dyn Api) -> Result<(), ApiError> {
        self.delete(api, 0)
    }

    fn delete(&self, api: &dyn Api, grace: u64) -> Result<(), ApiError> {
        let Metadata {
            namespace,
            name,
            uid,
            ..
        } = &self.metadata;
        let options = json!({"gracePeriodSeconds": grace, "preconditions": {"uid": uid}});
        api.change(
            Method::DELETE,
            &format!("/api/v1/namespaces/{namespace}/pods/{name}"),
            &options,
        )
    }

    pub(super) fn list_containers(&self) -> impl Iterator<Item = &ContainerSpec> {
        self.spec
            .init_containers
            .iter()
            .chain(&self.spec.containers)
    }

    /// The images of its containers, its init containers and its image volumes. No container can have an invalid name.
    pub fn list_images(&self) -> impl Iterator<Item = Name> {
        let volumes = self
            .spec
            .volumes
            .iter()
            .filter_map(|one| one.image["reference"].as_str());
        let all = self.list_containers().map(|one| &*one.image).chain(volumes);
        all.filter_map(|image| image.to_owned().try_into().ok())
    }

    pub fn list_host_ports(&self) -> impl Iterator<Item = &HostPort> {
        let ports = self.list_containers().flat_map(|one| &one.ports);
        ports.filter(|port| port.number != 0)
    }

    pub fn has_claim(&self) -> bool {
        self.list_claims().next().is_some()
    }

    /// Why its containers wait, also its init containers.
    pub(super) fn list_waiting_reasons(&self) -> impl Iterator<Item = &str> {
        let all = self.status.init_container_statuses.iter();
        all.chain(&self.status.container_statuses)
            .filter_map(|one| one.state["waiting"]["reason"].as_str())
    }

    /// Its `fsGroup`, if it has one.
    pub(super) fn read_group(&self) -> Option<FsGroup> {
        let own = &self.spec.security_context;
        let read_user = |one: &ContainerSpec| {
            one.security_context
                .run_as_user
                .or(own.run_as_user)
                .filter(|user| *user != 0)
        };
        Some(FsGroup {
            group: own.fs_group?,
            users: self
                .spec
                .containers
                .iter()
                .map(read_user)
                .collect::<Option<_>>()
                .unwrap_or_default(),
        })
    }

    /// The full names of its claims.
    pub fn list_claims(&self) -> impl Iterator<Item = String> {
        self.select_claims(|_| true)
    }

    /// Those that it does not have read-only.
    pub(super) fn list_written_claims(&self) -> impl Iterator<Item = String> {
        self.select_claims(|source| source.persistent_volume_claim["readOnly"] != true)
    }

    fn select_claims(&self, is_meant: fn(&&Source) -> bool) -> impl Iterator<Item = String> {
        self.spec
            .volumes
            .iter()
            .filter(is_meant)
            .filter_map(|source| match source.ephemeral {
                Some(_) => Some(format!("{}-{}", self.metadata.name, source.name)),
                None => source.persistent_volume_claim["claimName"]
                    .as_str()
                    .map(Into::into),
            })
            .map(|name: String| format!("{}/{name}", self.metadata.namespace))
    }
}
