//! PersistentVolumeClaims and their volumes.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::Path;
use std::time::SystemTime;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use two_node_ha_planner::claims::{Access, Claim, Volume, backup};

use super::api::{self, Api, ApiError};
use super::class::{PROVISIONER, policy};
use super::event::Event;
use super::metadata::{Metadata, each, text};
use super::node::STORAGE;
use super::quantity;

pub(super) const CLAIMS: &str = "/api/v1/persistentvolumeclaims";
pub const VOLUMES: &str = "/api/v1/persistentvolumes";

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Object {
    metadata: Metadata,
    spec: Value,
    status: Value,
}

fn read_size(of: &Value) -> Option<u64> {
    quantity::parse(of["storage"].as_str()?)
}

impl From<Object> for Claim {
    fn from(
        Object {
            metadata,
            spec,
            status,
        }: Object,
    ) -> Self {
        // The API server repeats a dataSource there.
        let origin = Some(&spec["dataSourceRef"])
            .filter(|one| !one.is_null())
            .unwrap_or(&spec["dataSource"]);
        let is_clone = origin["kind"] == "PersistentVolumeClaim"
            && text(&origin["apiGroup"]).is_empty()
            && origin["namespace"].is_null();
        let wishes = [
            (spec["volumeMode"] == "Block", "a block volume"),
            (!spec["selector"].is_null(), "a selector"),
            (
                !origin.is_null() && !is_clone,
                "another dataSource than a claim of its namespace",
            ),
            (
                !text(&spec["volumeAttributesClassName"]).is_empty(),
                "a VolumeAttributesClass",
            ),
        ];
        Self {
            waits: metadata.annotations.provisioner.as_deref() == Some(PROVISIONER)
                && text(&spec["volumeName"]).is_empty()
                && metadata.deletion_grace_period_seconds.is_none(),
            volume: text(&spec["volumeName"]),
            is_scratch: metadata
                .owner_references
                .iter()
                .any(|owner| owner.controller && owner.kind == "Pod"),
            is_terminating: metadata.deletion_grace_period_seconds.is_some(),
            access: Access::parse(
                metadata.annotations.owner.as_deref(),
                metadata.annotations.mode.as_deref(),
            ),
            backup: backup::Mode::parse(metadata.annotations.backup.as_deref()),
            may_be_unreplicated: metadata.annotations.unreplicated.as_deref() == Some("true"),
            source: is_clone.then(|| format!("{}/{}", metadata.namespace, text(&origin["name"]))),
            namespace: metadata.namespace,
            name: metadata.name,
            uid: metadata.uid,
            class: text(&spec["storageClassName"]),
            modes: each(&spec["accessModes"]).map(text).collect(),
            unsupported: wishes.iter().find_map(|(is, what)| is.then_some(*what)),
            wanted: read_size(&spec["resources"]["requests"]).unwrap_or(u64::MAX),
            granted: read_size(&status["capacity"]),
        }
    }
}

impl From<Object> for Volume {
    fn from(
        Object {
            metadata,
            spec,
            status,
        }: Object,
    ) -> Self {
        let terms = &spec["nodeAffinity"]["required"]["nodeSelectorTerms"];
        // Drivers for local disks have keys of their own, such as `hostname` and `topology.topolvm.io/node`.
        let names_one_host = |rule: &Value| {
            let key = text(&rule["key"]);
            (key.ends_with("name") || key.ends_with("node"))
                && rule["operator"] == "In"
                && each(&rule["values"]).count() == 1
        };
        let claim = &spec["claimRef"];
        Self {
            name: metadata.name,
            version: metadata.resource_version,
            path: spec["hostPath"]["path"].as_str().map(Into::into),
            claim_uid: text(&claim["uid"]),
            claim: (text(&claim["namespace"]), text(&claim["name"])),
            is_ours: metadata.annotations.provisioned_by.as_deref() == Some(PROVISIONER),
            is_given_up: status["phase"] == "Released"
                && spec["persistentVolumeReclaimPolicy"] == policy(true),
            host: each(&terms[0]["matchExpressions"])
                .chain(each(&terms[0]["matchFields"]))
                .find(|rule| terms[1].is_null() && names_one_host(rule))
                .map(|rule| text(&rule["values"][0])),
            size: read_size(&spec["capacity"]).unwrap_or(0),
        }
    }
}

pub fn list(api: &dyn Api) -> Result<Vec<Claim>, ApiError> {
    Ok(api::list::<Object>(api, CLAIMS)?
        .into_iter()
        .map(Into::into)
        .collect())
}

pub fn list_volumes(api: &dyn Api) -> Result<Vec<Volume>, ApiError> {
    Ok(api::list::<Object>(api, VOLUMES)?
        .into_iter()
        .map(Into::into)
        .collect())
}

pub(super) fn reference(claim: &Claim) -> Value {
    json!({
        "apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "namespace": claim.namespace, "name": claim.name, "uid": claim.uid,
    })
}

/// Makes the claim's volume. It is no `local` one: without its bind mount, that starts a container on an empty directory.
pub fn create_volume(
    api: &dyn Api,
    claim: &Claim,
    (name, size): (&str, u64),
    path: &Path,
    deletes: bool,
) -> Result<(), ApiError> {
    let label = json!({"key": STORAGE[0], "operator": "In", "values": [STORAGE[1]]});
    let volume = json!({
        "metadata": {"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": PROVISIONER}},
        "spec": {
            "accessModes": claim.modes,
            "capacity": {"storage": quantity::format(size)},
            "claimRef": reference(claim),
            "hostPath": {"path": path.to_string_lossy(), "type": "Directory"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [label]}]}},
            "persistentVolumeReclaimPolicy": policy(deletes),
            "storageClassName": claim.class,
        },
    });
    api.change(Method::POST, VOLUMES, &volume)
}

/// Says in both objects that the claim has this size.
pub fn grant(api: &dyn Api, claim: &Claim, volume: &Volume, size: u64) -> Result<(), ApiError> {
    let size = json!({"capacity": {"storage": quantity::format(size)}});
    let patch = json!({"metadata": {"resourceVersion": volume.version}, "spec": size});
    api.change(Method::PATCH, &format!("{VOLUMES}/{}", volume.name), &patch)?;
    let path = format!("{}/status", locate(claim));
    api.change(
        Method::PATCH,
        &path,
        &json!({"metadata": {"uid": claim.uid}, "status": size}),
    )
}

fn locate(claim: &Claim) -> String {
    format!(
        "/api/v1/namespaces/{}/persistentvolumeclaims/{}",
        claim.namespace, claim.name
    )
}

/// Has the controllers and the scheduler look at the claim now, and not at their next round.
pub fn touch(api: &dyn Api, claim: &Claim) -> Result<(), ApiError> {
    let now = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    api.change(Method::PATCH, &locate(claim), &json!({"metadata": {"uid": claim.uid, "annotations": {"two-node-ha/volume-changed": now}}}))
}

/// Deletes a volume, unless it has changed since it was read. A dry run only checks that.
pub fn delete_volume(api: &dyn Api, volume: &Volume, dry_run: bool) -> Result<(), ApiError> {
    let options = json!({"preconditions": {"resourceVersion": volume.version}, "dryRun": dry_run.then_some(["All"])});
    api.change(
        Method::DELETE,
        &format!("{VOLUMES}/{}", volume.name),
        &options,
    )
}

/// Gives the claim an event, unless it has one with that text.
pub fn warn(api: &dyn Api, claim: &Claim, message: &str) -> Result<(), ApiError> {
    let mut digest = DefaultHasher::new();
    message.hash(&mut digest);
    let event = Event {
        name: format!("{}.{:x}", claim.uid, digest.finish()),
        is_warning: true,
        reason: if claim.waits {
            "ProvisioningFailed"
        } else {
            "VolumeResizeFailed"
        },
        message,
    };
    event.record(api, &claim.namespace, &reference(claim))
}
