//! The pods that use claims.

use std::collections::BTreeSet;

use http::Method;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use two_node_ha_planner::claims::Volume;

use super::api::{self, Api, ApiError};
use super::metadata::Metadata;

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct ClaimUser {
    metadata: Metadata,
    spec: Spec,
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    node_name: String,
    termination_grace_period_seconds: Option<i64>,
    tolerations: Vec<Value>,
    volumes: Vec<Source>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Source {
    name: String,
    persistent_volume_claim: Value,
    ephemeral: Option<IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    phase: String,
    container_statuses: Vec<Container>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Container {
    state: Value,
}

/// The pods that have a node and one of these volumes, and have not finished.
pub fn list<'a>(
    api: &dyn Api,
    volumes: impl Iterator<Item = &'a Volume>,
) -> Result<Vec<ClaimUser>, ApiError> {
    let claims: BTreeSet<_> = volumes.map(|volume| &volume.claim).collect();
    if claims.is_empty() {
        return Ok(Vec::new());
    }
    let mut pods: Vec<ClaimUser> = api::list(api, "/api/v1/pods")?;
    pods.retain(|pod| {
        let has_finished =
            ["Succeeded", "Failed"].contains(&&*pod.status.phase) && !pod.is_terminating();
        !pod.node().is_empty()
            && !has_finished
            && pod
                .claims()
                .any(|claim| claims.contains(&(pod.metadata.namespace.clone(), claim)))
    });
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

    fn has_controller(&self) -> bool {
        self.metadata
            .owner_references
            .iter()
            .any(|owner| owner.controller)
    }

    /// Whether nothing would create the pod again, and it is [to wait](super::pod::keep) on its node.
    pub fn is_kept(&self) -> bool {
        !self.has_controller()
            && !self.is_terminating()
            && super::pod::names_the_taint(&self.spec.tolerations)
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
        let Metadata {
            namespace,
            name,
            uid,
            ..
        } = &self.metadata;
        let grace = self
            .spec
            .termination_grace_period_seconds
            .unwrap_or(30)
            .max(1);
        let options = json!({"gracePeriodSeconds": grace, "preconditions": {"uid": uid}});
        api.change(
            Method::DELETE,
            &format!("/api/v1/namespaces/{namespace}/pods/{name}"),
            &options,
        )
    }

    fn claims(&self) -> impl Iterator<Item = String> {
        self.spec
            .volumes
            .iter()
            .filter_map(|source| match source.ephemeral {
                Some(_) => Some(format!("{}-{}", self.metadata.name, source.name)),
                None => source.persistent_volume_claim["claimName"]
                    .as_str()
                    .map(Into::into),
            })
    }
}
