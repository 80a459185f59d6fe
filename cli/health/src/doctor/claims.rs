//! Checks that the data of applications lands on the storage, and would follow their pods.

use two_node_ha_config::{PATH, Storage};
use two_node_ha_kube::Api;
use two_node_ha_kube::claim_user::ClaimUser;
use two_node_ha_kube::class::{DEFAULT, find_default};
use two_node_ha_kube::survey::Survey;
use two_node_ha_planner::printable::printable;

use super::Finding;

/// The check of the workloads reports an API that does not answer.
pub(super) fn examine(api: &dyn Api, storage: Option<&Storage>) -> Vec<Finding> {
    let Ok(survey) = Survey::read_beside(api, Vec::new()) else {
        return Vec::new();
    };
    let of_storage = storage.map(|storage| {
        [
            check_default(api, storage),
            check_graces(&survey, storage),
            check_velero(api),
        ]
    });
    // With a storage, the agent has a condition for them.
    (storage.is_none().then(|| check_local(&survey)))
        .into_iter()
        .chain(of_storage.into_iter().flatten().flatten())
        .collect()
}

fn join_names(pods: &[&ClaimUser]) -> String {
    printable(
        &pods
            .iter()
            .map(|pod| pod.name())
            .collect::<Vec<_>>()
            .join(", "),
    )
    .into()
}

fn check_local(survey: &Survey) -> Finding {
    const CHECK: &str = "local volumes";
    match &survey.list_unreplicated(None)[..] {
        [] => Finding::good(
            CHECK,
            "tie no pod to one node, but for claims that are annotated as unreplicated",
        ),
        claims => Finding::warning(
            CHECK,
            format!(
                "the data of these claims is lost with its node: {}",
                printable(&claims.join(", "))
            ),
            "add [storage], and `two-node-ha claims import` moves them there: two-node-ha-storage(7)",
        ),
    }
}

/// Another default is no warning only if a person has chosen it.
fn check_default(api: &dyn Api, storage: &Storage) -> Option<Finding> {
    const CHECK: &str = "default class";
    let (found, own) = (find_default(api).ok()?, &storage.class);
    let annotate = |name: &str, value| {
        format!("kubectl annotate --overwrite storageclass {name} {DEFAULT}={value}")
    };
    let words = found.as_ref().map_or("is not set".into(), |one| {
        format!("is {}", printable(&one.name))
    });
    let missed = format!("{words}: a claim is NOT on the storage unless it names {own}");
    Some(match found {
        Some(one) if one.is_ours => Finding::good(CHECK, format!("{words}, on the storage")),
        Some(one) if one.outranks_ours => {
            Finding::warning(CHECK, missed, annotate(&printable(&one.name), false))
        }
        found
            if storage
                .default_class
                .unwrap_or(found.as_ref().is_none_or(|one| one.is_of_a_snap)) =>
        {
            Finding::warning(CHECK, missed, annotate(own, true))
        }
        _ => Finding::good(CHECK, missed),
    })
}

fn check_graces(survey: &Survey, storage: &Storage) -> Option<Finding> {
    let (mut pods, limit) = (
        survey.list_on_storage(storage),
        storage.stop_timeout.as_secs(),
    );
    pods.retain(|pod| pod.grace() > limit && limit > 0);
    (!pods.is_empty()).then(|| Finding::warning(
        "grace of pods",
        format!("a move kills these after {limit} s, though they ask for longer: {}", join_names(&pods)),
        format!("shorten their grace, or raise storage.stop_timeout in {PATH}; for CloudNativePG see two-node-ha-storage(7)"),
    ))
}

fn check_velero(api: &dyn Api) -> Option<Finding> {
    api.get("/apis/velero.io", &[]).ok().map(|_| {
        Finding::warning(
            "velero",
            "skips the files of all claims on the storage, and calls such a backup complete",
            "back those up by backup.repository: two-node-ha-backup(7)",
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use two_node_ha_kube::scripted::{ScriptedApi, pod};
    use two_node_ha_planner::world;

    use super::*;

    fn list_warnings(api: &ScriptedApi<'_>) -> Vec<String> {
        examine(api, world::storage().as_ref())
            .into_iter()
            .filter(|one| one.remedy.is_some())
            .map(|one| one.found)
            .collect()
    }

    fn without_velero<'a>() -> ScriptedApi<'a> {
        ScriptedApi {
            on_request: Some(&|request| request.contains("velero").then_some(404)),
            ..ScriptedApi::default()
        }
    }

    #[test]
    fn only_a_claim_whose_own_volume_names_a_host_is_local_unless_that_is_accepted() {
        let mut api = without_velero();
        for (name, key) in [
            ("reused", "hostname"),
            ("db", "kubernetes.io/hostname"),
            ("raw", "hostname"),
            ("cache", "hostname"),
            ("ours", "two-node-ha/storage"),
        ] {
            let terms = json!([{"matchExpressions": [{"key": key, "operator": "In", "values": ["haone"]}]}]);
            api.add_with_volume(
                pod(name, "haone", "StatefulSet"),
                json!({"nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}),
            );
        }
        api.claims[0]["metadata"]["uid"] = "another".into();
        api.claims[3]["metadata"]["annotations"] = json!({"two-node-ha/unreplicated": "true"});
        assert!(
            examine(&api, None)[0]
                .found
                .ends_with(": shop/db, shop/raw")
        );
    }

    #[test]
    fn a_newer_default_class_a_long_grace_and_velero_are_warnings() {
        let class = |name, provisioner, year| json!({"provisioner": provisioner, "metadata": {"name": name, "creationTimestamp": year, "annotations": {DEFAULT: "true"}}});
        let mut api = without_velero();
        api.classes = vec![class("csi-rawfile-default", "theirs", "2024")];
        assert!(list_warnings(&api)[0].contains("NOT on the storage"));
        api.classes = vec![
            class("old", "theirs", "2024"),
            class("two-node-ha", "two-node-ha/storage", "2025"),
        ];
        api.add_with_volume(
            pod("pg-1", "haone", "Cluster"),
            json!({"hostPath": {"path": "/mnt/drbd1/claims/one/data"}}),
        );
        assert_eq!(list_warnings(&api), [""; 0]);
        api.classes.push(class("raw", "theirs", "2026"));
        api.pods[0]["spec"]["terminationGracePeriodSeconds"] = 1800.into();
        api.on_request = None;
        let all = list_warnings(&api);
        assert!(
            all[0].starts_with("is raw: ")
                && all[1].ends_with(": shop/pg-1")
                && all[2].starts_with("skips"),
            "{all:?}"
        );
    }
}
