//! The StorageClass.

use std::collections::BTreeSet;

use http::Method;
use serde::Deserialize;
use serde_json::json;
use two_node_ha_config::{PATH, Storage};

use super::api::{self, Api};
use super::metadata::Metadata;

pub(super) const PROVISIONER: &str = "two-node-ha/storage";

const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses";

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Class {
    metadata: Metadata,
    provisioner: String,
    reclaim_policy: String,
}

pub(super) fn policy(deletes: bool) -> &'static str {
    if deletes { "Delete" } else { "Retain" }
}

/// Makes the configured class. Returns the names of all classes with the policy `Delete`.
pub fn ensure(api: &dyn Api, storage: &Storage) -> Result<BTreeSet<String>, String> {
    let name = &storage.class;
    let (own, others): (Vec<Class>, Vec<_>) = api::list(api, CLASSES)?
        .into_iter()
        .partition(|one: &Class| one.metadata.name == *name);
    let deleting = others
        .into_iter()
        .filter(|one| one.reclaim_policy == policy(true))
        .map(|one| one.metadata.name);
    let deleting = deleting
        .chain(storage.deletes.then(|| name.clone()))
        .collect();
    let is_default = storage.default_class.to_string();
    if let Some(own) = own.first() {
        if own.provisioner != PROVISIONER {
            return Err(format!(
                "the StorageClass {name} is another provisioner's; choose another storage.class in {PATH}"
            ));
        }
        if own.reclaim_policy == policy(storage.deletes)
            && own.metadata.annotations.default_class.as_ref() == Some(&is_default)
        {
            return Ok(deleting);
        }
        // The policy of a class cannot be changed. Its volumes keep their own.
        api.change(
            Method::DELETE,
            &format!("{CLASSES}/{name}"),
            &json!({"preconditions": {"uid": own.metadata.uid}}),
        )?;
    }
    let class = json!({
        "metadata": {"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": is_default}},
        "provisioner": PROVISIONER,
        "reclaimPolicy": policy(storage.deletes),
        "allowVolumeExpansion": true,
    });
    api.change(Method::POST, CLASSES, &class)?;
    Ok(deleting)
}
