//! The StorageClass.

use std::collections::BTreeSet;

use http::Method;
use serde_json::{Value, json};
use two_node_ha_config::{PATH, Storage};

use super::api::{self, Api, ApiError};
use super::metadata::text;

pub(super) const PROVISIONER: &str = "two-node-ha/storage";

const CLASSES: &str = "/apis/storage.k8s.io/v1/storageclasses";
pub const DEFAULT: &str = "storageclass.kubernetes.io/is-default-class";
const DEFAULT_BETA: &str = "storageclass.beta.kubernetes.io/is-default-class";
/// `storage.default_class` as it was last applied. Until that key changes, a person's annotation counts.
const APPLIED: &str = "two-node-ha/default-class";

pub(super) fn policy(deletes: bool) -> &'static str {
    if deletes { "Delete" } else { "Retain" }
}

pub struct Classes {
    /// The names of those with the policy `Delete`.
    pub deleting: BTreeSet<String>,
    /// The key of the configuration for which ours was replaced.
    pub replaced_for: Option<&'static str>,
}

/// Makes the configured class.
pub fn ensure(api: &dyn Api, storage: &Storage) -> Result<Classes, String> {
    let (name, wanted) = (&storage.class, storage.default_class.to_string());
    let (own, others): (Vec<_>, Vec<_>) = api::list(api, CLASSES)?
        .into_iter()
        .partition(|one: &Value| one["metadata"]["name"] == *name);
    let deleting = others
        .iter()
        .filter(|one| one["reclaimPolicy"] == policy(true))
        .map(|one| text(&one["metadata"]["name"]));
    let mut classes = Classes {
        deleting: deleting
            .chain(storage.deletes.then(|| name.clone()))
            .collect(),
        replaced_for: None,
    };
    let (own, path) = (
        own.first().unwrap_or(&Value::Null),
        format!("{CLASSES}/{name}"),
    );
    let mut notes = own["metadata"]["annotations"].clone();
    let is_applied = notes.get(APPLIED).unwrap_or(&notes[DEFAULT]) == &wanted;
    if !own.is_null() {
        if own["provisioner"] != PROVISIONER {
            return Err(format!(
                "the StorageClass {name} is another provisioner's; choose another storage.class in {PATH}"
            ));
        }
        if own["reclaimPolicy"] == policy(storage.deletes) && is_applied {
            if notes[APPLIED].is_null() {
                api.change(
                    Method::PATCH,
                    &path,
                    &json!({"metadata": {"annotations": {APPLIED: wanted}}}),
                )?;
            }
            return Ok(classes);
        }
        classes.replaced_for = Some(if is_applied {
            "storage.reclaim"
        } else {
            "storage.default_class"
        });
        // The policy of a class cannot be changed, and of two default classes the newer one counts. Volumes keep their policy.
        api.change(
            Method::DELETE,
            &path,
            &json!({"preconditions": {"uid": own["metadata"]["uid"]}}),
        )?;
    }
    if !is_applied {
        notes[DEFAULT] = json!(wanted);
    }
    notes[APPLIED] = json!(wanted);
    let class = json!({
        "metadata": {"name": name, "annotations": notes, "labels": own["metadata"]["labels"]},
        "provisioner": PROVISIONER,
        "reclaimPolicy": policy(storage.deletes),
        "allowVolumeExpansion": true,
    });
    api.change(Method::POST, CLASSES, &class)?;
    Ok(classes)
}

pub struct DefaultClass {
    pub name: String,
    pub is_ours: bool,
    /// Whether it is the default although one of ours is marked, too.
    pub outranks_ours: bool,
}

/// The class of a claim that names none: the newest that is marked, and of equally old ones the first by name.
pub fn find_default(api: &dyn Api) -> Result<Option<DefaultClass>, ApiError> {
    let mut marked: Vec<Value> = api::list(api, CLASSES)?;
    marked.retain(|one| {
        [DEFAULT, DEFAULT_BETA]
            .iter()
            .any(|key| one["metadata"]["annotations"][key] == "true")
    });
    let (name, is_ours) = (
        |one: &Value| text(&one["metadata"]["name"]),
        |one: &Value| one["provisioner"] == PROVISIONER,
    );
    let newest = marked.iter().max_by_key(|one| {
        (
            text(&one["metadata"]["creationTimestamp"]),
            std::cmp::Reverse(name(one)),
        )
    });
    Ok(newest.map(|one| DefaultClass {
        name: name(one),
        is_ours: is_ours(one),
        outranks_ours: !is_ours(one) && marked.iter().any(is_ours),
    }))
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world;

    use super::*;
    use crate::scripted::ScriptedApi;

    #[test]
    fn a_persons_annotation_stays_until_the_key_changes_and_a_replacement_names_its_key() {
        let apply = |notes: Value, default_class, deletes| {
            let own = json!({"metadata": {"name": "two-node-ha", "annotations": notes}, "provisioner": PROVISIONER, "reclaimPolicy": "Retain"});
            let api = ScriptedApi {
                classes: vec![own],
                ..ScriptedApi::default()
            };
            let key = ensure(
                &api,
                &Storage {
                    default_class,
                    deletes,
                    ..world::storage().unwrap()
                },
            )
            .unwrap()
            .replaced_for;
            (
                key,
                api.changes
                    .take()
                    .pop()
                    .map(|(_, body)| body["metadata"]["annotations"].clone()),
            )
        };
        let by_hand = json!({DEFAULT: "true", APPLIED: "false", "theirs": "x"});
        assert_eq!(apply(by_hand.clone(), false, false), (None, None));
        assert_eq!(
            apply(by_hand.clone(), false, true),
            (Some("storage.reclaim"), Some(by_hand))
        );
        assert_eq!(
            apply(json!({DEFAULT: "false"}), false, false),
            (None, Some(json!({APPLIED: "false"})))
        );
        assert_eq!(
            apply(json!({DEFAULT: "true", APPLIED: "true"}), false, false),
            (
                Some("storage.default_class"),
                Some(json!({DEFAULT: "false", APPLIED: "false"}))
            )
        );
    }
}
