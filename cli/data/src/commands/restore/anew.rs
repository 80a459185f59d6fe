//! Replaces the datastore by an empty one. Pacemaker stops the voter's role for that, and keeps the volume mounted.

use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_config::{Config, Database};
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_node::FAILOVER_UNIT;
use two_node_ha_node::clock;
use two_node_ha_planner::observation::{Mount, Request};
use two_node_ha_procedures::tasks::{HERE, Nodes, THERE, Task};
use two_node_ha_procedures::until_both::until_both;
use two_node_ha_site::Site;

const WITHIN: Duration = Duration::from_secs(600);

/// Fails unless both nodes have the same copy of the volume: otherwise the other one may have a sound datastore (I15).
pub fn check_pair(pair: &PairStatus) -> Result<(), String> {
    if pair
        .cluster
        .as_ref()
        .map_err(ToString::to_string)?
        .maintenance_mode
    {
        return Err(
            "Pacemaker would not start an empty datastore: `two-node-ha maintenance off`".into(),
        );
    }
    let mut statuses = pair.nodes.iter().map(|node| node.status.as_ref());
    match statuses.all(|status| status.is_ok_and(|status| status.drbd.equal && status.trust.doubt.is_none())) {
        true => Ok(()),
        false => Err("the datastore is replaced only while both nodes run, and have the same copy of the volume. See `two-node-ha status`".into()),
    }
}

/// What follows, because only the revisions of etcd can be made to go on.
pub fn afterwards(config: &Config) -> Option<&'static str> {
    (config.k8s.datastore() != Database::Etcd).then_some(
        "An empty k8s-dqlite counts its revisions from 1, and a pod that watches the API (DNS, the network, operators) may \
         see no change until it starts again: afterwards each container with a service account's token restarts. Reboot any workers yourself.",
    )
}

/// The API is off on both nodes. `revision` is the backup's.
pub fn replace(site: &Site, nodes: &Nodes<'_>, revision: i64) -> Result<(), String> {
    let role = site.config.pacemaker.failover_resource.as_str();
    outln!("stopping the datastore");
    let stop = [
        "crm_resource",
        "--resource",
        role,
        "--meta",
        "--set-parameter",
        "target-role",
        "--parameter-value",
        "Stopped",
    ];
    nodes.run(HERE, &stop, WITHIN)?;
    empty(site, nodes, revision).and(allow_start(site))?;
    outln!("starting the empty datastore");
    until_both(site, WITHIN, PairStatus::has_spare_for_datastore).map_err(|why| why.to_string())
}

/// Lets Pacemaker start the role again. Whatever the volume has by then, the API stays off.
pub fn allow_start(site: &Site) -> Result<(), String> {
    let call = || {
        Call::new("crm_resource", WITHIN)
            .args(["--resource", &site.config.pacemaker.failover_resource])
    };
    succeed(&site.runner, &call().args(["--cleanup"]))?;
    succeed(
        &site.runner,
        &call().args(["--meta", "--delete-parameter", "target-role"]),
    )
    .map(drop)
}

fn empty(site: &Site, nodes: &Nodes<'_>, revision: i64) -> Result<(), String> {
    // Pacemaker would first wait for a start that cannot succeed.
    for node in [HERE, THERE] {
        nodes.run(node, &["systemctl", "stop", FAILOVER_UNIT], WITHIN)?;
    }
    nodes.run(
        HERE,
        &["crm_resource", "--wait", "--timeout", "10min"],
        WITHIN,
    )?;
    until_both(site, WITHIN, |pair| {
        is_volume_idle(pair) && check_pair(pair).is_ok()
    })
    .map_err(|why| why.to_string())?;
    let node = if site.agent().status().map_err(|why| why.to_string())?.mount == Mount::ReadWrite {
        HERE
    } else {
        THERE
    };
    nodes.empty_caches(node, &site.config)?;
    // Above whatever a client has seen, also after an earlier restore of the same backup.
    let above = revision
        .saturating_add(1_000_000_000)
        .max(clock::now() as i64 * 100_000);
    let kept = nodes.text(node, &Task::EmptyDatastore(above))?;
    if !kept.is_empty() {
        outln!(
            "its files are kept in {kept} on {}",
            [&site.me, &site.peer][node].name
        );
    }
    Ok(())
}

fn is_volume_idle(pair: &PairStatus) -> bool {
    let mut statuses = pair.nodes.iter().flat_map(|node| &node.status);
    statuses.any(|one| {
        one.mount == Mount::ReadWrite && one.request == Request::None && !one.services.may_write()
    })
}

/// The spare's services have run on, and remember the old revisions.
pub fn restart_watchers(site: &Site, nodes: &Nodes<'_>) -> Result<(), String> {
    until_both(site, WITHIN, PairStatus::has_spare_for_datastore).map_err(|why| why.to_string())?;
    let k8s = &site.config.k8s;
    let services = k8s
        .distribution
        .services
        .iter()
        .filter(|name| !name.ends_with("containerd"));
    let units: Vec<_> = services.map(|name| k8s.unit(name)).collect();
    let words: Vec<_> = ["systemctl", "try-restart"]
        .into_iter()
        .chain(units.iter().map(String::as_str))
        .collect();
    let is_voter = picture_of(site)
        .voter()
        .ok_or("the voter has stopped again")?
        .here;
    nodes.run(if is_voter { THERE } else { HERE }, &words, WITHIN)?;
    until_both(site, WITHIN, PairStatus::has_spare_for_datastore).map_err(|why| why.to_string())
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::{healthy, resyncing};

    use super::*;

    #[test]
    fn nothing_is_replaced_while_the_copies_differ_or_pacemaker_stands_by() {
        let mut pair = healthy();
        assert_eq!(check_pair(&pair), Ok(()));
        assert!(check_pair(&resyncing()).unwrap_err().contains("same copy"));
        pair.cluster.as_mut().unwrap().maintenance_mode = true;
        assert!(check_pair(&pair).unwrap_err().contains("maintenance off"));
    }
}
