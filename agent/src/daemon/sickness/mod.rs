//! The conditions of a datastore that is full, damaged, or ends again and again. The other node would get the same files,
//! so none of them reaches the machine, and none moves the role.

mod history;
#[cfg(test)]
mod tests;
mod writes;

use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_config::{Config, Database};
use two_node_ha_datastore::etcd::alarms::{self, ALARM, Alarms};
use two_node_ha_datastore::etcd::client::EtcdClient;
use two_node_ha_datastore::etcd::{directory, snap};
use two_node_ha_datastore::failures::{DAMAGED, DOWN, RESTORE};
use two_node_ha_datastore::room;
use two_node_ha_node::Paths;
use two_node_ha_planner::State;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::observation::{Contents, Known, Observation};
use two_node_ha_planner::plan::check_datastore;
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::control::{Room, Status};

use history::{History, Past};
use writes::WriteProbe;

#[derive(Debug, Default)]
pub(super) struct Sickness {
    alarms: Alarms,
    history: History,
    pub writes: WriteProbe,
}

/// What is read anew of etcd's files for each status: it runs on without those that it has open.
#[derive(Debug, Default)]
pub(super) struct Files {
    lacking: Option<String>,
    /// A log as it was before etcd cut it off at a record that it could not read.
    cut_log: Option<PathBuf>,
    /// During a restore, the age of the datastore's directory: earlier failures are those of the one that it replaces.
    age: Option<Duration>,
}

impl Files {
    pub fn read(paths: &Paths, config: &Config) -> Self {
        let data = paths.on_volume(config, config.k8s.datastore());
        let made = data
            .metadata()
            .and_then(|data| data.created())
            .ok()
            .filter(|_| paths.restoring().exists());
        let age = made.and_then(|made| made.elapsed().ok());
        if config.k8s.datastore() != Database::Etcd {
            return Self {
                age,
                ..Self::default()
            };
        }
        let logs = data
            .join("member/wal")
            .read_dir()
            .into_iter()
            .flatten()
            .flatten();
        Self {
            age,
            lacking: match directory::contents(&data) {
                Contents::Database => None,
                Contents::Trap(why) => Some(why),
                _ => Some(format!("{} has no database", data.display())),
            },
            // Such a file sorts right behind its log, so that of an earlier one does not count.
            cut_log: logs
                .map(|log| log.path())
                .filter(|log| log.extension().is_some_and(|end| end != "tmp"))
                .max()
                .filter(|log| log.extension().is_some_and(|end| end == "broken")),
        }
    }
}

impl Sickness {
    /// Takes note of each turn.
    pub fn note(&self, o: &Observation, state: State, config: &Config) {
        self.history.note(o, state, config);
        if state != State::PrimaryRunning {
            self.writes.forget();
        }
    }

    /// For a node that has the volume mounted.
    pub fn find(
        &self,
        paths: &Paths,
        config: &Config,
        status: &Status,
        o: &Observation,
        files: &Files,
    ) -> Vec<Condition> {
        let mut all = Vec::from_iter(status.room.and_then(|room| room::check(&room, config)));
        let Some(node) = config
            .this_node()
            .filter(|_| matches!(o.epoch, Known::Present(_)))
        else {
            return all;
        };
        if status.state != State::PrimaryRunning {
            files
                .age
                .into_iter()
                .for_each(|age| self.history.forget_older(age));
            let is_at_rest = status.doing.is_none();
            let damage = find_damage(o, config, files, is_at_rest);
            all.extend(
                damage.or_else(|| {
                    explain_stop(&self.history.read(config), config, files, status.room)
                }),
            );
            return all;
        }
        all.extend(check_running(files));
        all.extend(check_restarts(&self.history.read(config), config));
        if config.k8s.datastore() == Database::Etcd {
            let etcd = EtcdClient::new(paths, config, node, alarms::LIMIT);
            all.extend(self.alarms.check(&etcd, snap::quota(paths, config)));
        }
        match all.iter().any(|one| one.is(ALARM)) {
            true => self.writes.forget(),
            false => all.extend(self.writes.condition(config)),
        }
        all
    }
}

fn damaged_etcd(why: &str) -> Condition {
    DAMAGED
        .raise(format!("etcd's files are damaged: {}", printable(why)))
        .with_remedy(RESTORE)
}

fn check_running(files: &Files) -> Option<Condition> {
    let remedy = "etcd runs on until its next start, so at once `two-node-ha backup`, and then `two-node-ha restore FILE` with that file";
    Some(damaged_etcd(files.lacking.as_ref()?).with_remedy(remedy))
}

/// A log of dqlite counts only while no step is changing it.
fn find_damage(
    o: &Observation,
    config: &Config,
    files: &Files,
    is_at_rest: bool,
) -> Option<Condition> {
    match &o.epoch {
        Known::Present(epoch) if is_at_rest && config.k8s.datastore() != Database::Etcd => {
            let blocked = check_datastore(o, config, epoch)?;
            let remedy = format!(
                "{RESTORE}. Without that, {}",
                blocked.remedy.unwrap_or_default()
            );
            Some(
                DAMAGED
                    .raise(blocked.reasons.join("; "))
                    .with_remedy(remedy),
            )
        }
        _ => files.lacking.as_deref().map(damaged_etcd),
    }
}

fn journal(config: &Config) -> String {
    format!("`journalctl -b -u {}`", config.k8s.datastore_unit())
}

/// Why the datastore does not run, if it has been started in vain since this node was last well.
fn explain_stop(
    past: &Past,
    config: &Config,
    files: &Files,
    room: Option<Room>,
) -> Option<Condition> {
    let (datastore, failures) = (config.k8s.datastore(), &past.failures);
    let (why, cut_log) = match past.ends_at_each_start() {
        true if datastore == Database::Etcd && failures.is_damage() => {
            return Some(damaged_etcd(&failures.cause));
        }
        true => (failures.cause.as_str(), None),
        false if past.was_silent => (
            "it runs, and has not answered within k8s.ready_timeout",
            files.cut_log.as_ref(),
        ),
        false => return None,
    };
    // A power cut leaves such a file, too, and the start may only be slow.
    let or_restore = cut_log.map(|log| {
        let log = printable(&log.to_string_lossy()).into_owned();
        format!(". It has cut off a log that it could not read, {log}; if it is not just slow, `two-node-ha restore --replace FILE`")
    });
    let log = room::for_log(datastore);
    Some(match room.filter(|room| room.free < log || failures.is_lack_of_room()) {
        Some(room) => DOWN.raise(format!("{datastore} does not start, for lack of room on the volume: {why}")).with_remedy(format!(
            "{}. Then `two-node-ha clear`; see two-node-ha-runbook(7), \"The volume has little room\"",
            room::how_to_gain(&room, log + room.database, config)
        )),
        None => DOWN
            .raise(format!("{datastore} does not start: {why}"))
            .with_remedy(format!("{}; once the cause is gone, `two-node-ha clear`{}", journal(config), or_restore.unwrap_or_default())),
    })
}

fn check_restarts(past: &Past, config: &Config) -> Option<Condition> {
    let what = format!(
        "{} starts again and again: it has failed {} times within an hour, last with: {}",
        config.k8s.datastore(),
        past.restarts()?,
        past.failures.cause
    );
    Some(
        Kind::warning("datastore-restarts", "The datastore does not start")
            .raise(what)
            .with_remedy(journal(config)),
    )
}
