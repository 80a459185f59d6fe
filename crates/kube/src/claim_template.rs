//! What a backup keeps of a claim's object, to create it again.

use std::collections::BTreeMap;

use http::Method;
use serde_json::{Value, json};

use super::api::{self, Api, ApiError};
use super::claim::CLAIMS;
use super::metadata::text;
use super::quantity;

/// Labels, annotations and access modes of each claim, by its uid. Kubernetes' own annotations are left out.
pub fn list(api: &dyn Api) -> Result<BTreeMap<String, Value>, ApiError> {
    let reduce = |claim: Value| {
        let metadata = &claim["metadata"];
        let mut notes = metadata["annotations"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        notes.retain(|key, _| !key.contains("kubernetes.io/"));
        (
            text(&metadata["uid"]),
            json!({"labels": metadata["labels"], "annotations": notes, "accessModes": claim["spec"]["accessModes"]}),
        )
    };
    Ok(api::list(api, CLAIMS)?.into_iter().map(reduce).collect())
}

/// A claim that names its volume, so that no provisioner gives it an empty one.
pub struct NewClaim<'a> {
    /// With its namespace.
    pub name: &'a str,
    pub template: &'a Value,
    pub class: &'a str,
    pub volume: &'a str,
    pub size: u64,
}

impl NewClaim<'_> {
    pub fn create(&self, api: &dyn Api, dry_run: bool) -> Result<(), ApiError> {
        let (namespace, name) = self.name.split_once('/').unwrap_or_default();
        let claim = json!({
            "metadata": {"name": name, "labels": self.template["labels"], "annotations": self.template["annotations"]},
            "spec": {
                "accessModes": self.template["accessModes"], "storageClassName": self.class, "volumeName": self.volume,
                "resources": {"requests": {"storage": quantity::format(self.size)}},
            },
        });
        let query = if dry_run { "?dryRun=All" } else { "" };
        api.change(
            Method::POST,
            &format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims{query}"),
            &claim,
        )
    }
}
