//! Looks at the datastore that is to take a backup.

use std::net::Ipv4Addr;
use std::time::Duration;

use two_node_ha_backup::{Summary, objects};
use two_node_ha_config::Database;
use two_node_ha_datastore::PATIENCE;
use two_node_ha_datastore::etcd::alarms::ALARM;
use two_node_ha_datastore::etcd::client::{EtcdClient, MemberStatus, Membership as _};
use two_node_ha_datastore::etcd::snap;
use two_node_ha_datastore::failures::{DAMAGED, DOWN, NO_WRITES};
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_host::wait;

use super::cluster::Cluster;
use super::way::Limits;
use crate::health::picture::PairStatus;
use crate::health::picture_of;
use crate::site::Site;

/// Pacemaker may be trying the other node, whose agent has yet to see the datastore fail.
const DIAGNOSIS: Duration = Duration::from_secs(60);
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

/// Fails if the datastore is silent and nobody knows why: it may just be moving. `has_begun`: a restore was interrupted.
pub fn look(site: &Site, has_begun: bool) -> Result<Target, String> {
    let (paths, config) = (&site.paths, &site.config);
    let mut silence = String::new();
    let found = wait::until(wait::deadline(DIAGNOSIS), Duration::from_secs(2), || {
        let (summary, pair) = (read_summary(site), picture_of(site));
        let sickness = find_sickness(&pair);
        if let (Err(why), None) = (&summary, &sickness) {
            if std::mem::replace(&mut silence, why.clone()).is_empty() {
                outln!("waiting for the datastore, or for the reason of its silence");
            }
            return Ok::<_, String>(None);
        }
        Ok(Some((summary.ok(), sickness, pair)))
    })?;
    let (summary, sickness, pair) = match found {
        Some(found) => found,
        None if has_begun => (
            None,
            Some("the datastore of the interrupted restore does not answer".into()),
            picture_of(site),
        ),
        None => {
            return Err(format!(
                "the datastore: {silence}. See `two-node-ha status`"
            ));
        }
    };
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
            kubelet: arguments("kubelet")?,
            api_server: arguments("kube-apiserver")?,
        },
        sickness,
        limits,
        pair,
    })
}

fn find_sickness(pair: &PairStatus) -> Option<String> {
    let mut all = pair.conditions().into_iter();
    all.find(|one| {
        [DAMAGED, DOWN, ALARM, NO_WRITES]
            .iter()
            .any(|kind| one.is(*kind))
    })
    .map(|one| one.what)
}

fn read_summary(site: &Site) -> Result<Summary, String> {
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
