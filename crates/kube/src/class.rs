//! The StorageClass.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::time::SystemTime;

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

/// The local classes that the k8s snap and MicroK8s' add-on mark as the default by themselves.
const OF_THE_SNAPS: [&str; 2] = ["csi-rawfile-default", "microk8s-hostpath"];

fn is_marked(class: &Value) -> bool {
    let notes = &class["metadata"]["annotations"];
    notes[DEFAULT] == "true" || notes[DEFAULT_BETA] == "true"
}

fn is_of_a_snap(class: &Value) -> bool {
    OF_THE_SNAPS.contains(&&*text(&class["metadata"]["name"]))
}

/// Of the marked classes, Kubernetes takes the newest, and of equally old ones the first by name.
fn rank(class: &Value) -> (String, Reverse<String>) {
    let metadata = &class["metadata"];
    (
        text(&metadata["creationTimestamp"]),
        Reverse(text(&metadata["name"])),
    )
}

pub(super) fn policy(deletes: bool) -> &'static str {
    if deletes { "Delete" } else { "Retain" }
}

pub struct Classes {
    /// The names of those with the policy `Delete`.
    pub deleting: BTreeSet<String>,
    /// The key of the configuration for which ours was replaced.
    pub replaced_for: Option<&'static str>,
}

/// Makes the configured class. It outranks the snap's by being newer: Helm would undo a change of that class.
pub fn ensure(api: &dyn Api, storage: &Storage) -> Result<Classes, String> {
    let name = &storage.class;
    let (own, others): (Vec<_>, Vec<_>) = api::list(api, CLASSES)?
        .into_iter()
        .partition(|one: &Value| one["metadata"]["name"] == *name);
    let (snaps, chosen): (Vec<_>, Vec<_>) =
        (others.iter().filter(|one| is_marked(one))).partition(|one| is_of_a_snap(one));
    let wanted = storage
        .default_class
        .unwrap_or(chosen.is_empty())
        .to_string();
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
    // A class from the future would outrank the replacement, too.
    let now = humantime::format_rfc3339_seconds(SystemTime::now()).to_string();
    let is_outranked = is_marked(own)
        && chosen.iter().all(|one| rank(one) < rank(own))
        && snaps
            .iter()
            .any(|one| rank(one) > rank(own) && rank(one).0 < now);
    if !own.is_null() {
        if own["provisioner"] != PROVISIONER {
            return Err(format!(
                "the StorageClass {name} is another provisioner's; choose another storage.class in {PATH}"
            ));
        }
        let has_policy = own["reclaimPolicy"] == policy(storage.deletes);
        if has_policy && is_applied && !is_outranked {
            if notes[APPLIED].is_null() {
                api.change(
                    Method::PATCH,
                    &path,
                    &json!({"metadata": {"annotations": {APPLIED: wanted}}}),
                )?;
            }
            return Ok(classes);
        }
        classes.replaced_for = Some(if is_applied && !has_policy {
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

/// The names of the other provisioners' classes.
pub fn list_foreign(api: &dyn Api) -> Result<Vec<String>, ApiError> {
    let all: Vec<Value> = api::list(api, CLASSES)?;
    let foreign = all.iter().filter(|one| one["provisioner"] != PROVISIONER);
    Ok(foreign.map(|one| text(&one["metadata"]["name"])).collect())
}

/// Makes ours an ordinary class, so that no new claim waits for a provisioner that is gone. It stays, because Kubernetes
/// lets a claim that names it grow only while it exists.
pub fn resign_default(api: &dyn Api) -> Result<(), ApiError> {
    let mut ours: Vec<Value> = api::list(api, CLASSES)?;
    ours.retain(|one| one["provisioner"] == PROVISIONER && is_marked(one));
    let patch = json!({"metadata": {"annotations": {DEFAULT: "false", DEFAULT_BETA: null, APPLIED: "false"}}});
    ours.iter().try_for_each(|one| {
        let path = format!("{CLASSES}/{}", text(&one["metadata"]["name"]));
        api.change(Method::PATCH, &path, &patch)
    })
}

pub struct DefaultClass {
    pub name: String,
    pub is_ours: bool,
    /// Whether the snap has marked it, and no person.
    pub is_of_a_snap: bool,
    /// Whether it is the default although one of ours is marked, too.
    pub outranks_ours: bool,
}

/// The class of a claim that names none.
pub fn find_default(api: &dyn Api) -> Result<Option<DefaultClass>, ApiError> {
    let mut marked: Vec<Value> = api::list(api, CLASSES)?;
    marked.retain(is_marked);
    let is_ours = |one: &Value| one["provisioner"] == PROVISIONER;
    Ok(marked
        .iter()
        .max_by_key(|one| rank(one))
        .map(|one| DefaultClass {
            name: text(&one["metadata"]["name"]),
            is_ours: is_ours(one),
            is_of_a_snap: is_of_a_snap(one),
            outranks_ours: !is_ours(one) && marked.iter().any(is_ours),
        }))
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::world;

    use super::*;
    use crate::scripted::ScriptedApi;

    #[test]
    fn ours_is_the_default_beside_the_snaps_class_but_not_beside_one_that_a_person_has_chosen() {
        // The mark of the class that is made anew, if one is.
        let apply = |applied: &str, others: &[(&str, &str)]| {
            let class = |name, year, mark| {
                json!({"provisioner": PROVISIONER, "reclaimPolicy": "Retain",
                "metadata": {"name": name, "creationTimestamp": year, "annotations": {DEFAULT: mark, APPLIED: mark}}})
            };
            let others = others
                .iter()
                .map(|(name, year)| class(*name, *year, "true"));
            let classes = others
                .chain([class("two-node-ha", "2020", applied)])
                .collect();
            let api = ScriptedApi {
                classes,
                ..ScriptedApi::default()
            };
            ensure(&api, &world::storage().unwrap()).unwrap();
            let changes = api.changes.take();
            assert!(
                changes
                    .iter()
                    .all(|(request, _)| !request.contains("rawfile"))
            );
            changes.last().map_or("stays".into(), |(_, body)| {
                text(&body["metadata"]["annotations"][DEFAULT])
            })
        };
        let snaps = |year| [("csi-rawfile-default", year)];
        assert_eq!(apply("false", &snaps("2019")), "true");
        assert_eq!(
            ["2019", "2020", "2021", "9999"].map(|year| apply("true", &snaps(year))),
            ["stays", "true", "true", "stays"]
        );
        assert_eq!(
            apply("true", &[("nfs", "2019"), ("microk8s-hostpath", "2018")]),
            "false"
        );
        assert_eq!(apply("false", &[("nfs", "2021")]), "stays");
    }

    #[test]
    fn only_our_class_resigns_as_the_default() {
        let class = |name, provisioner| json!({"provisioner": provisioner, "metadata": {"name": name, "annotations": {DEFAULT: "true"}}});
        let api = ScriptedApi {
            classes: vec![class("nfs", "nfs"), class("ours", PROVISIONER)],
            ..ScriptedApi::default()
        };
        resign_default(&api).unwrap();
        let [(request, patch)] = &api.changes.take()[..] else {
            panic!()
        };
        assert!(request.ends_with("/ours") && !is_marked(patch));
    }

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
                    default_class: Some(default_class),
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
