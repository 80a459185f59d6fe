//! The parts that all kinds of objects have.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Metadata {
    pub name: String,
    pub namespace: String,
    pub uid: String,
    pub resource_version: String,
    pub creation_timestamp: Option<String>,
    pub deletion_grace_period_seconds: Option<u64>,
    pub owner_references: Vec<OwnerReference>,
    pub labels: BTreeMap<String, String>,
    pub annotations: OurAnnotations,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OwnerReference {
    pub kind: String,
    pub uid: String,
    pub controller: bool,
}

/// The annotation of a node whose taint is ours.
pub const MARKED: &str = "two-node-ha/out-of-service";
/// The annotation of a node that `maintenance on` or its shutdown has cordoned.
pub const CORDONED: &str = "two-node-ha/cordoned";

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct OurAnnotations {
    #[serde(rename = "two-node-ha/out-of-service")]
    pub marked: Option<String>,
    #[serde(rename = "two-node-ha/cordoned")]
    pub cordoned: Option<String>,
    #[serde(rename = "volume.kubernetes.io/storage-provisioner")]
    pub provisioner: Option<String>,
    #[serde(rename = "pv.kubernetes.io/provisioned-by")]
    pub provisioned_by: Option<String>,
    #[serde(rename = "two-node-ha/owner")]
    pub owner: Option<String>,
    #[serde(rename = "two-node-ha/mode")]
    pub mode: Option<String>,
    #[serde(rename = "two-node-ha/backup")]
    pub backup: Option<String>,
    #[serde(rename = "two-node-ha/unreplicated")]
    pub unreplicated: Option<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Condition {
    #[serde(rename = "type")]
    pub kind: String,
    pub status: String,
    pub reason: Option<String>,
    pub message: Option<String>,
}

pub(super) fn is_ready(conditions: &[Condition]) -> bool {
    conditions
        .iter()
        .any(|c| c.kind == "Ready" && c.status == "True")
}

pub(super) fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

pub(super) fn each(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
