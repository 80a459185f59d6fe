//! What is wrong with the nodes and the resources, by the status of Pacemaker.

use two_node_ha_config::{Config, FloatingAddress};
use two_node_ha_pacemaker::Status;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_quorum::pause::{MAINTENANCE, raise_maintenance};

use super::fencing::is_about_device;
use crate::picture::{Node, PairStatus};
use crate::quorum::started_alone;
use crate::silence::NoCluster;

/// The remedy for a node on which Pacemaker is not running. It says to wait for the peer, because a voter may still be
/// running here, and a Pacemaker that starts without quorum would stop it.
pub const START: &str = "once the other node is on: systemctl start corosync pacemaker. Alone, Pacemaker would \
                         stop a voter that runs here; `journalctl -u corosync -u pacemaker` says why they ended";

pub(super) fn find(pair: &PairStatus) -> Vec<Condition> {
    let status = match &pair.cluster {
        Ok(status) => status,
        Err(NoCluster::Stopped(_)) if is_paused(pair.me()) => return vec![raise_maintenance()],
        Err(why) => return vec![explain_silence(why)],
    };
    let mut all = find_absent_nodes(pair, status);
    all.extend(find_maintenance(status));
    all.extend(find_failures(&pair.config, status));
    // Without a voter no address runs.
    if pair.voter().is_some() {
        all.extend(find_addresses_down(status));
    }
    all
}

/// Whether `maintenance on` has stopped the node's Corosync and Pacemaker. Its agent says that.
fn is_paused(node: &Node) -> bool {
    let status = node.status.as_ref();
    status.is_ok_and(|status| status.conditions.iter().any(|one| one.is(MAINTENANCE)))
}

fn explain_silence(why: &NoCluster) -> Condition {
    let what = format!("Pacemaker has not answered: {why}");
    match why {
        NoCluster::Stopped(_) => Kind::unknown("pacemaker-stopped", "Pacemaker does not answer")
            .raise(what)
            .with_remedy(START),
        NoCluster::Silent(_) => Kind::unknown("pacemaker-silent", "Pacemaker does not answer")
            .raise(what)
            .with_remedy(
                "run this again; `systemctl status corosync pacemaker` shows whether they run",
            ),
    }
}

fn find_absent_nodes(pair: &PairStatus, status: &Status) -> Vec<Condition> {
    let config = &pair.config;
    let names = config.nodes.iter().map(|node| node.name.as_str());
    let mut all = Vec::new();
    let has_joined = |name| {
        status
            .node(name)
            .is_some_and(|node| node.online && !node.pending)
    };
    for away in names.filter(|name| !has_joined(*name)) {
        if pair
            .nodes
            .iter()
            .any(|node| node.name == away && is_paused(node))
        {
            continue;
        }
        if started_alone(status) && !pair.is_outvoted() {
            all.push(
                Kind::degraded("started-alone", "A node has started alone")
                    .raise(format!(
                        "the cluster waits for both nodes after a start, and has no quorum: until {away} joins, \
                         nothing is started, and nobody is the voter"
                    ))
                    .with_remedy(format!("switch {away} on. If that is not possible: `two-node-ha alone`, here")),
            );
        }
        all.push(
            Kind::degraded("node-away", "A node is not in the cluster")
                .raise("it is not in the cluster")
                .with_remedy(format!(
                    "if it is up: systemctl start corosync pacemaker, on {away}. Both need the same \
                     /etc/corosync/authkey, and UDP port {} open. If it is gone for good, set a new machine up as {away}, \
                     and type on the voter: `two-node-ha replace {away}`",
                    config.corosync.port
                ))
                .on(away),
        );
    }
    all
}

fn find_maintenance(status: &Status) -> Vec<Condition> {
    let whole = status.maintenance_mode.then(raise_maintenance);
    let nodes = status.nodes.iter().filter(|node| node.standby).map(|node| {
        Kind::degraded("standby", "A node is to be taken down for maintenance")
            .raise("it is on standby: nothing runs there, and it takes nothing over")
            .with_remedy(format!("two-node-ha maintenance off {}", node.name))
            .on(&node.name)
    });
    whole.into_iter().chain(nodes).collect()
}

fn find_failures(config: &Config, status: &Status) -> Vec<Condition> {
    let devices = &config.fencing.devices;
    let failures = status.failures.iter();
    failures
        .filter(|failure| {
            !devices
                .iter()
                .any(|device| is_about_device(failure, device))
        })
        .map(|failure| {
            Kind::warning("operation-failed", "This node could not become the voter")
                .raise(failure.describe())
                .with_remedy("`two-node-ha clear`, once the cause is gone: see `journalctl -u two-node-ha-k8s-failover -u pacemaker` on that node. For a resource of your own: `crm_resource --cleanup`")
                .on(&failure.node)
        })
        .collect()
}

fn find_addresses_down(status: &Status) -> Vec<Condition> {
    let resources = status.resources.iter();
    resources
        .filter(|resource| !resource.active || resource.failed)
        .filter_map(|resource| FloatingAddress::of_resource(&resource.id))
        .map(|ip| {
            Kind::warning("address-down", "A floating address is down")
                .raise(format!("the address {ip} is on neither node"))
                .with_remedy("`crm_mon -1rf`; once the cause is gone, `two-node-ha clear`")
        })
        .collect()
}
