//! Observes this node. Nothing here changes anything.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use two_node_ha_config::Config;
use two_node_ha_datastore::logs::LogReader;
use two_node_ha_datastore::{directories, engine};
use two_node_ha_disk::immutable;
use two_node_ha_drbd as drbd;
use two_node_ha_host::mounts;
use two_node_ha_host::snap::{datastore_units, gated_units};
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::UnitState;
use two_node_ha_node::Paths;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Directories, Known, Mount, MountPoint, Services};
use two_node_ha_planner::record::{Epoch, Resolution};

use super::volume::VolumeView;

/// The state of the mount point, given what is mounted on it.
pub fn mount_point(paths: &Paths, config: &Config, mount: &Mount) -> MountPoint {
    if *mount != Mount::None {
        return MountPoint::Covered;
    }
    let path = paths.mount_point(config);
    let empty = std::fs::read_dir(&path).map(|mut entries| entries.next().is_none());
    match empty {
        Err(_) => MountPoint::Missing,
        // Pacemaker may have mounted the volume since `mount` was read.
        Ok(false) if mounts::of_volume(paths, config).is_ok_and(|now| now != Mount::None) => {
            MountPoint::Covered
        }
        Ok(false) => MountPoint::HoldsFiles,
        // A file system without the immutable flag counts as protected. Otherwise the planner would retry forever.
        Ok(true) => match immutable::get(&path) {
            Ok(Some(false)) => MountPoint::Open,
            Ok(Some(true) | None) | Err(_) => MountPoint::Protected,
        },
    }
}

/// The content of the mounted volume.
pub fn volume(paths: &Paths, config: &Config, log_reader: &mut LogReader) -> VolumeView {
    let epoch = match Epoch::read(&paths.epoch(config)) {
        Ok(Some(epoch)) => Known::Present(epoch),
        Ok(None) => Known::Absent,
        Err(error) => Known::Unreadable(error.to_string()),
    };
    let mut databases = BTreeMap::new();
    let mut logs = BTreeMap::new();
    for database in config.k8s.databases() {
        let (contents, beside) = engine(database).on_volume(paths, config, &epoch, log_reader);
        databases.insert(database, contents);
        logs.insert(database, beside);
    }
    VolumeView {
        epoch,
        databases,
        logs,
    }
}

/// The resolution of a split brain that this node has recorded.
pub fn resolution(paths: &Paths) -> Known<Resolution> {
    match Resolution::read(&paths.resolution()) {
        Ok(Some(resolution)) => Known::Present(resolution),
        Ok(None) => Known::Absent,
        Err(error) => Known::Unreadable(error.to_string()),
    }
}

/// Whether DRBD has reported a split brain that nobody has resolved.
pub fn split_brain_reported(paths: &Paths) -> bool {
    // The newest evidence is read first: one is enough, and each is large.
    let all = two_node_ha_evidence::list(&paths.evidence()).unwrap_or_default();
    all.iter()
        .rev()
        .filter_map(|path| two_node_ha_evidence::read(path).ok())
        .any(|e| e.handler == drbd::Handler::SplitBrain && e.resolved.is_none())
}

/// The directories of both databases, given what is on the volume.
pub fn databases(
    paths: &Paths,
    config: &Config,
    on_volume: &VolumeView,
    log_reader: &mut LogReader,
) -> BTreeMap<Database, Directories> {
    let look = |database: Database| {
        let mut found = directories(paths, config, database, false);
        if let Some(holds) = on_volume.databases.get(&database) {
            found.volume = holds.clone();
        }
        engine(database).read_spare_log(paths, config, &mut found, log_reader);
        if let Some(logs) = on_volume.logs.get(&database) {
            found.volume_log = logs.log.clone();
            found.own = logs.own.clone();
            found.fetched = logs.fetched.clone();
        }
        (database, found)
    };
    config.k8s.databases().map(look).collect()
}

/// The state of the services, reduced to what decisions need.
pub fn services(config: &Config, states: &HashMap<String, UnitState>) -> Services {
    let state = |unit: &String| states.get(unit).copied().unwrap_or(UnitState::NotThere);
    let runs = |unit: &String| match state(unit) {
        UnitState::NotThere | UnitState::Stopped | UnitState::Failed => false,
        UnitState::Active | UnitState::Changing => true,
    };
    let writers = datastore_units(config);
    if state(&config.k8s.unit(config.k8s.distribution.datastore.service)) == UnitState::Active {
        Services::Running
    } else if writers.iter().any(runs) {
        Services::Partly
    } else if gated_units(config).iter().any(runs) {
        Services::Others
    } else {
        Services::Stopped
    }
}

/// The names of all services except the datastore.
pub fn beside_the_datastore(config: &Config) -> impl Iterator<Item = &String> {
    let all = config.k8s.services.iter();
    let datastore = config.k8s.distribution.datastore.service;
    all.chain(&config.k8s.datastore_services)
        .filter(move |service| *service != datastore)
}

/// The services, other than the datastore, that should be running but are not. A cleanly stopped service counts only if
/// it writes a database; any other is assumed to have been stopped on purpose.
pub fn down(config: &Config, states: &HashMap<String, UnitState>) -> BTreeSet<String> {
    let k8s = &config.k8s;
    beside_the_datastore(config)
        .filter(|service| {
            let state = states.get(&k8s.unit(service)).copied();
            match state.unwrap_or(UnitState::NotThere) {
                UnitState::Active | UnitState::Changing => false,
                UnitState::Failed => true,
                UnitState::Stopped | UnitState::NotThere => {
                    k8s.datastore_services.contains(service)
                }
            }
        })
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests;
