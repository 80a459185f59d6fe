//! Holds k8sd back while pods start after a change of the voter.
//!
//! k8sd has to restart on both nodes then, because its database moves. From 1.36 on, each of its starts restarts Cilium on all
//! nodes, and no pod gets an address meanwhile. Neither the datastore nor the pods need k8sd.

use std::path::Path;
use std::time::{Duration, SystemTime};

use two_node_ha_config::times::K8SD_AFTER_PODS;
use two_node_ha_host::snap::revision::restarts_network;
use two_node_ha_host::wait;
use two_node_ha_kube::{Api, ApiError, lease, pod};
use two_node_ha_site::Site;

const BETWEEN: Duration = Duration::from_secs(3);
/// So many looks in a row find no pod that starts. A new leader needs that long to replace one.
const QUIET: u32 = 6;
/// A leader renews its lease every 2 s.
const RENEWED: Duration = Duration::from_secs(10);

/// Waits, but only for a limited time after the agent has allowed the services. So a later restart by snapd or by a
/// person does not wait.
pub fn wait_for_pods(site: &Site) {
    let Some(left) = find_time_left(site) else {
        return;
    };
    let (deadline, mut quiet) = (wait::deadline(left), 0);
    let Ok(api) = site.kube() else {
        return;
    };
    errln!(
        "k8sd waits up to {} s for the pods that are starting, because its start restarts Cilium",
        left.as_secs()
    );
    let since = SystemTime::now() - K8SD_AFTER_PODS;
    let _ = wait::until(deadline, BETWEEN, || {
        quiet = if is_quiet(&*api, site, since).unwrap_or(false) {
            quiet + 1
        } else {
            0
        };
        Ok::<_, ()>((quiet >= QUIET || !site.paths.token().exists()).then_some(()))
    });
}

fn find_time_left(site: &Site) -> Option<Duration> {
    let allowed = site.paths.token().metadata().ok()?.modified().ok()?;
    // In a refresh snapd may start the API server only after k8sd.
    let current = site.paths.at(&Path::new("/snap")
        .join(&site.config.k8s.snap)
        .join("current"));
    if current.symlink_metadata().ok()?.modified().ok()? > allowed {
        return None;
    }
    K8SD_AFTER_PODS
        .checked_sub(allowed.elapsed().unwrap_or_default())
        .filter(|_| restarts_network(&site.paths, &site.config))
}

/// Without both leaders, the new pods may not exist yet.
fn is_quiet(api: &dyn Api, site: &Site, since: SystemTime) -> Result<bool, ApiError> {
    let leases = lease::list(api, &site.me, &site.peer)?;
    Ok(leases
        .iter()
        .filter(|lease| lease.idle_for < RENEWED)
        .count()
        == 2
        && !pod::is_any_pending(api, since)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;
    use two_node_ha_config::{Host, parse};
    use two_node_ha_kube::scripted::ScriptedApi;
    use two_node_ha_node::Paths;

    use super::*;

    fn lay_out(root: &tempfile::TempDir) -> Site {
        let config = parse(two_node_ha_sample::FENCED, "sample", Host::Node("alpha")).unwrap();
        Site::new(Paths::rooted(root.path().into()), config).unwrap()
    }

    #[test]
    fn only_1_36_waits_and_only_soon_after_a_change_of_role() {
        let root = tempfile::tempdir().unwrap();
        let (site, meta) = (lay_out(&root), root.path().join("snap/k8s/current/meta"));
        fs::create_dir_all(&meta).unwrap();
        fs::create_dir_all(site.paths.run()).unwrap();
        for (version, age, refreshed, waits) in [
            ("v1.36.1", 0, 999, true),
            ("'v1.36.1'", 0, 999, true),
            ("v1.35.9", 0, 999, false),
            ("v1.36.1", 181, 999, false),
            ("v1.36.1", 60, 0, false),
        ] {
            let current = fs::File::open(meta.parent().unwrap()).unwrap();
            current
                .set_modified(SystemTime::now() - Duration::from_secs(refreshed))
                .unwrap();
            fs::write(
                meta.join("snap.yaml"),
                format!("name: k8s\nversion: {version}\n"),
            )
            .unwrap();
            let token = fs::File::create(site.paths.token()).unwrap();
            token
                .set_modified(SystemTime::now() - Duration::from_secs(age))
                .unwrap();
            assert_eq!(find_time_left(&site).is_some(), waits, "{version} {age}");
        }
    }

    #[test]
    fn a_new_pod_or_a_missing_leader_is_waited_for_and_a_pod_that_has_long_been_pending_is_not() {
        let site = lay_out(&tempfile::tempdir().unwrap());
        let (old, new) = ("1999-01-01T00:00:00Z", "2002-01-01T00:00:00Z");
        // A lease without a time counts as renewed just now.
        for (holder, renewed, created, wanted) in [
            ("beta_1", "", old, true),
            ("beta_1", "", new, false),
            ("beta_1", old, old, false),
            ("", "", old, false),
        ] {
            let lease = |name| json!({"metadata": {"name": name}, "spec": {"holderIdentity": holder, "renewTime": renewed}});
            let api = ScriptedApi {
                leases: ["kube-scheduler", "kube-controller-manager"]
                    .map(lease)
                    .into(),
                pods: vec![json!({"metadata": {"creationTimestamp": created}})],
                ..ScriptedApi::default()
            };
            let since = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
            assert_eq!(
                is_quiet(&api, &site, since).unwrap(),
                wanted,
                "{holder} {renewed} {created}"
            );
        }
    }
}
