//! k8sd's record of an upgrade: first both nodes get the new snap, then k8sd upgrades its features, such as the network.

use serde::Deserialize;
use two_node_ha_planner::printable::printable;

use super::api::{Api, ApiError, list};

const UPGRADES: &str = "/apis/k8sd.io/v1alpha/upgrades";

#[derive(Deserialize)]
struct Upgrade {
    metadata: Metadata,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    #[serde(default, rename = "creationTimestamp")]
    created: String,
}

#[derive(Default, Deserialize)]
struct Status {
    #[serde(default)]
    phase: String,
}

/// The name and the phase of the newest upgrade, unless it is completed. Early revisions of the snap keep no records.
pub fn unfinished(api: &dyn Api) -> Result<Option<String>, ApiError> {
    all(api).map(newest_unfinished)
}

/// The same for the newest upgrade that k8sd is still at. It has given up one that has failed.
pub fn in_progress(api: &dyn Api) -> Result<Option<String>, ApiError> {
    let mut all = all(api)?;
    all.retain(|one| !matches!(&*one.status.phase, "Completed" | "Failed"));
    Ok(newest_unfinished(all))
}

fn all(api: &dyn Api) -> Result<Vec<Upgrade>, ApiError> {
    match list(api, UPGRADES) {
        Err(error) if error.status == Some(404) => Ok(Vec::new()),
        all => all,
    }
}

fn newest_unfinished(all: Vec<Upgrade>) -> Option<String> {
    let newest = all.iter().max_by_key(|one| &one.metadata.created)?;
    let text = format!(
        "{} is in the phase {:?}",
        newest.metadata.name, newest.status.phase
    );
    (newest.status.phase != "Completed").then(|| printable(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_newest_upgrade_counts_and_only_until_it_is_completed() {
        let after = |old: &str, new: &str| {
            let one = |year, phase| json!({"metadata": {"name": year, "creationTimestamp": year}, "status": {"phase": phase}});
            newest_unfinished(
                serde_json::from_value(json!([one("2027", new), one("2026", old)])).unwrap(),
            )
        };
        assert_eq!(after("Failed", "Completed"), None);
        for phase in ["FeatureUpgrade", "Failed"] {
            assert!(after("Completed", phase).unwrap().contains(phase));
        }
    }
}
