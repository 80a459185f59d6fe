//! Whether a voter accepts writes, and whether the other node is a spare that could open its data.

use two_node_ha_config::Database;
use two_node_ha_datastore::etcd::version::{self, Skew};
use two_node_ha_planner::State;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::observation::Drbd;

use crate::picture::{Node, PairStatus};

/// A node's etcd could not open the database once the other node's has run it.
pub const OLDER_ETCD: Kind =
    Kind::degraded("older-etcd", "The nodes have different versions of etcd");

/// An agent has answered, but without the version of its etcd.
pub const ETCD_VERSION_UNKNOWN: Kind = Kind::unknown(
    "etcd-version-unknown",
    "The nodes have different versions of etcd",
);

/// Pacemaker gives a node no role until its failures are forgotten.
pub const FAILED_TOO_OFTEN: Kind =
    Kind::degraded("failed-too-often", "This node could not become the voter");

const DRBD_SILENT: Kind = Kind::unknown("drbd-silent", "A node is busy");

pub(super) fn find(pair: &PairStatus) -> Vec<Condition> {
    let mut all = Vec::new();
    match pair.acting_voter() {
        Some(voter) => {
            let spare = pair.other(&voter.name);
            all.extend(check_writes(voter));
            let lack = check_spare(pair, spare).or_else(|| check_score(pair, voter, spare));
            let lack = lack.or_else(|| check_failures(pair, spare));
            all.extend(lack.map(|one| one.on(&spare.name)));
        }
        None => {
            let failed = |node: &Node| Some(check_failures(pair, node)?.on(&node.name));
            all.extend(pair.nodes.iter().filter_map(failed));
            // The databases run on without their agent, whose silence has its own condition.
            let has_role = |node: &Node| {
                pair.node_with_role() == Some(&node.name)
                    && !pair.is_away(node)
                    && node.status.is_err()
            };
            all.extend((!pair.nodes.iter().any(has_role)).then(|| {
                Kind::degraded("no-voter", "There is no voter")
                    .raise("no node is known to be the voter")
            }));
        }
    }
    all.extend(compare_etcd(pair));
    all
}

/// Stands in for whatever would be concluded from a state that could not be read.
pub(super) fn check_answer(
    drbd: &Drbd,
    node: &Node,
    kind: Kind,
    volume: &str,
) -> Option<Condition> {
    drbd.is_silent().then(|| {
        kind.raise(format!(
            "{} could not read the state of its copy of the {volume}: {}",
            node.name, drbd.summary
        ))
        .with_remedy(format!(
            "if that lasts: `uptime` and `drbdadm status` on {}",
            node.name
        ))
    })
}

fn check_writes(voter: &Node) -> Option<Condition> {
    let drbd = &voter.status.as_ref().ok()?.drbd;
    if drbd.suspended.is_none() {
        return check_answer(drbd, voter, DRBD_SILENT, "volume");
    }
    let kind = Kind::blocked("writes-suspended", "All writes are suspended");
    Some(kind.raise("all writes are suspended").on(&voter.name))
}

/// The first reason why the spare is not ready. One that is away, on standby, silent or blocked has its condition already.
fn check_spare(pair: &PairStatus, spare: &Node) -> Option<Condition> {
    let member = pair
        .cluster
        .as_ref()
        .ok()
        .and_then(|cluster| cluster.node(&spare.name));
    let state = spare.state().or_else(|| pair.busy_as(spare));
    if pair.is_away(spare)
        || member.is_some_and(|node| node.standby || node.pending)
        || state.is_none()
        || state == Some(State::Blocked)
    {
        return None;
    }
    // Without the spare's status, the voter's view of DRBD counts, and any doubt.
    let own = spare.status.as_ref().ok();
    let status = own.or(pair.here())?;
    if status.drbd.is_silent() {
        return check_answer(&own?.drbd, spare, DRBD_SILENT, "volume");
    }
    let is_doubted = status.trust.doubt.as_ref().is_some_and(|doubt| {
        own.is_none() || doubt.copy.as_ref().is_none_or(|copy| *copy == spare.name)
    });
    let not_ready = Kind::degraded("spare-not-ready", "A node is busy");
    Some(if !status.drbd.connected {
        Kind::degraded("copy-disconnected", "The volume has no replica")
            .raise("DRBD is not connected")
            .with_remedy(format!(
                "`drbdadm status {}`, on both nodes",
                pair.config.volume.resource
            ))
    } else if !status.drbd.equal {
        Kind::degraded("copy-behind", "The volume has no replica")
            .raise("its copy of the volume is not up to date yet")
    } else if is_doubted {
        Kind::degraded("copy-in-doubt", "The copies may differ")
            .raise("its copy of the volume may lack writes")
    } else if state != Some(State::SecondaryRunning) || own.is_some_and(|own| !own.settled) {
        not_ready.raise("it is not the spare yet")
    } else {
        return None;
    })
}

/// A node whose Pacemaker controller has crashed loses its attributes, and may not get them back.
fn check_score(pair: &PairStatus, voter: &Node, spare: &Node) -> Option<Condition> {
    let (cluster, resource) = (
        pair.cluster.as_ref().ok()?,
        &pair.config.pacemaker.drbd_resource,
    );
    let (voter, spare) = (cluster.node(&voter.name)?, cluster.node(&spare.name)?);
    let is_in_service =
        spare.online && !spare.standby && !spare.pending && !cluster.maintenance_mode;
    (is_in_service && voter.promotable.contains(resource) && !spare.promotable.contains(resource))
        .then(|| {
            Kind::degraded(
                "no-promotion-score",
                "Pacemaker would not promote the spare",
            )
            .raise(format!(
                "Pacemaker would not promote it: it has no attribute master-{resource}"
            ))
            .with_remedy(format!(
                "its agent mends that; if it lasts for a minute: `attrd_updater --refresh`, and `crm_resource --refresh --node {}`",
                spare.name
            ))
        })
}

fn check_failures(pair: &PairStatus, node: &Node) -> Option<Condition> {
    let (member, ids) = (
        pair.cluster.as_ref().ok()?.node(&node.name)?,
        &pair.config.pacemaker,
    );
    let resource = [&ids.drbd_resource, &ids.fs_resource, &ids.failover_resource]
        .into_iter()
        .find(|id| member.online && member.failed_too_often.contains(id))?;
    Some(
        FAILED_TOO_OFTEN
            .raise(format!(
                "{resource} has failed too often: Pacemaker has stopped trying it"
            ))
            .with_remedy("`crm_mon -1rf` has the cause; once that is gone, `two-node-ha clear`"),
    )
}

fn compare_etcd(pair: &PairStatus) -> Vec<Condition> {
    let statuses = pair
        .nodes
        .iter()
        .filter_map(|node| node.status.as_ref().ok());
    let statuses: Vec<_> = statuses.collect();
    let mut all = Vec::new();
    if let [one, other] = statuses[..] {
        all.extend(Skew::between(one, other).map(|skew| {
            let newer = &pair.other(&skew.older).name;
            OLDER_ETCD
                .raise(format!("its etcd is older than {newer}'s: {}", skew.what))
                .with_remedy(skew.remedy)
                .on(&skew.older)
        }));
    }
    if pair.config.k8s.datastore() == Database::Etcd {
        let unknown = statuses.iter().filter(|status| !version::is_known(status));
        all.extend(unknown.map(|status| {
            ETCD_VERSION_UNKNOWN
                .raise(format!("etcd on {} does not say its version", status.node))
                .with_remedy(version::remedy_for_unknown(&pair.config))
                .on(&status.node)
        }));
    }
    all
}
