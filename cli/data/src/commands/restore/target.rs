//! Looks at the datastore that is to take a backup.

use std::net::Ipv4Addr;
use std::time::Duration;

use two_node_ha_backup::{Summary, objects};
use two_node_ha_config::Database;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_datastore::etcd::alarms;
use two_node_ha_datastore::etcd::client::{EtcdClient, MemberStatus, Membership as _};
use two_node_ha_datastore::etcd::snap;
use two_node_ha_datastore::failures::{DAMAGED, DOWN, NO_WRITES};
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_health::picture::PairStatus;
use two_node_ha_health::picture_of;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_host::wait;
use two_node_ha_planner::condition::Condition;
use two_node_ha_site::Site;
use two_node_ha_site::token_keys;

use super::cluster::Cluster;
use super::way::Limits;

/// Pacemaker may be trying the other node, whose agent has yet to see the datastore fail. And after a release, an agent
/// stays off the volume for 150 s.
const DIAGNOSIS: Duration = Duration::from_secs(180);
/// The largest message of gRPC, which k8s-dqlite leaves as it is.
const GRPC: u64 = 4 << 20;

pub struct Target {
    pub answers: bool,
    /// Why it cannot take the backup as it is.
    pub sickness: Option<String>,
    pub limits: Limits,
    pub cluster: Cluster,
    pub pair: PairStatus,
}

/// Fails if the datastore is silent and nobody knows why: it may just be moving.
pub fn look(site: &Site, is_given_up: bool) -> Result<Target, String> {
    let (paths, config) = (&site.paths, &site.config);
    let mut silence = String::new();
    let found = wait::until(wait::deadline(DIAGNOSIS), Duration::from_secs(2), || {
        let (summary, pair) = (read_summary(site), picture_of(site));
        let sickness = find_sickness(pair.conditions(), is_given_up)?;
        if let (Err(why), None) = (&summary, &sickness) {
            if std::mem::replace(&mut silence, why.clone()).is_empty() {
                outln!("waiting for the datastore, or for the reason of its silence");
            }
            return Ok::<_, String>(None);
        }
        Ok(Some((summary.ok(), sickness, pair)))
    })?;
    let (summary, mut sickness, pair) =
        found.ok_or_else(|| format!("the datastore: {silence}. See `two-node-ha status`"))?;
    let room = pair
        .nodes
        .iter()
        .flat_map(|node| &node.status)
        .find_map(|status| status.room);
    let limits = if config.k8s.datastore() == Database::Etcd {
        let status = match summary {
            Some(_) => {
                EtcdClient::at(paths, config, Ipv4Addr::LOCALHOST.into(), DIAGNOSIS).status()?
            }
            None => MemberStatus::default(),
        };
        // etcd lists a missing leader there, too.
        if status.alarms.iter().any(|one| one.contains("alarm:")) {
            sickness = alarms::describe(&status.alarms).map(|alarm| alarm.what);
        }
        let quota = status.quota_or(snap::quota(paths, config));
        Limits {
            request: snap::largest_request(paths, config),
            quota,
            in_use: status.size_in_use.unsigned_abs(),
            room,
        }
    } else {
        Limits {
            request: GRPC,
            quota: u64::MAX,
            in_use: room.unwrap_or_default().database,
            room,
        }
    };
    let arguments = |service| Arguments::read(&paths.at(&config.k8s.arguments_file(service)));
    Ok(Target {
        answers: summary.is_some(),
        cluster: Cluster {
            summary: summary.unwrap_or_default(),
            token_keys: token_keys::read(paths, config).unwrap_or_default(),
            kubelet: arguments("kubelet")?,
            api_server: arguments("kube-apiserver")?,
        },
        sickness,
        limits,
        pair,
    })
}

/// A datastore that merely does not start may have every write, and an empty one might not start either.
fn find_sickness(all: Vec<Condition>, is_given_up: bool) -> Result<Option<String>, String> {
    match all
        .into_iter()
        .find(|one| [DAMAGED, DOWN, NO_WRITES].iter().any(|kind| one.is(*kind)))
    {
        Some(down) if down.is(DOWN) && !is_given_up => Err(format!(
            "{down}\nIts files are not known to be damaged. To replace them all the same, add --replace"
        )),
        found => Ok(found.map(|one| one.what)),
    }
}

pub fn read_summary(site: &Site) -> Result<Summary, String> {
    let (keys, mut summary) = (
        Keys::within(&site.paths, &site.config, PATIENCE),
        Summary::default(),
    );
    for key in [objects::SYSTEM, objects::DNS, objects::API] {
        if let (Some(entry), _) = keys.get(key)? {
            summary.add(&entry);
        }
    }
    Ok(summary)
}

#[cfg(test)]
mod tests {
    use two_node_ha_health::situations::resyncing;

    use super::*;

    #[test]
    fn a_datastore_without_known_damage_is_replaced_only_on_request() {
        let why = Ok(Some("why".into()));
        assert_eq!(find_sickness(vec![DAMAGED.raise("why")], false), why);
        assert!(
            find_sickness(vec![DOWN.raise("why")], false)
                .unwrap_err()
                .ends_with("--replace")
        );
        assert_eq!(find_sickness(vec![DOWN.raise("why")], true), why);
        assert_eq!(find_sickness(resyncing().conditions(), true), Ok(None));
    }
}
