//! How the last backup has ended: this node's own, or the pair's to the repository.
//! No decision depends on it, so a record that cannot be read counts as none.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use two_node_ha_config::{Config, Schedule};
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;
use two_node_ha_protocol::control::LastBackups;
use two_node_ha_versioned::Versioned;

use crate::store::{Error, Record};

/// The timer's random delay, and the time for a backup, in seconds.
const GRACE: u64 = 3600;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBackup {
    pub format: u32,
    /// Unix time of the last one that has succeeded.
    pub succeeded: Option<u64>,
    /// Why the last one has failed, if it has.
    pub failure: Option<String>,
    /// The node that has begun one, until that ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begun_by: Option<String>,
    /// Unix time at which a part of the repository was last read back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified: Option<u64>,
    /// The volumes of the claims that the last one has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub volumes: BTreeSet<String>,
}

/// For the status. The volume is looked at only if `has_volume`.
pub fn summarize(paths: &Paths, config: &Config, has_volume: bool) -> Option<LastBackups> {
    let sent = if has_volume && config.backup.repository.is_some() {
        LastBackup::read_sent(paths, config)
    } else {
        LastBackup::default()
    };
    Some(LastBackups {
        file: LastBackup::of(paths)
            .succeeded
            .filter(|_| config.backup.makes_files()),
        repository: sent.succeeded,
        verified: sent.verified,
    })
    .filter(|all| *all != LastBackups::default())
}

impl Versioned for LastBackup {
    const VERSION: u32 = 1;
}

impl Record for LastBackup {}

impl LastBackup {
    pub fn of(paths: &Paths) -> Self {
        let read = Self::read(&paths.last_backup());
        read.ok().flatten().unwrap_or_default()
    }

    /// That of the repository.
    pub fn read_sent(paths: &Paths, config: &Config) -> Self {
        Self {
            format: Self::VERSION,
            ..Self::read(&paths.last_sent_backup(config))
                .ok()
                .flatten()
                .unwrap_or_default()
        }
    }

    /// The same as [`Self::condition`] for that of the repository. One that was begun and has no process has failed.
    pub fn check_sent(
        paths: &Paths,
        config: &Config,
        configured: Option<u64>,
        now: u64,
    ) -> Option<Condition> {
        config.backup.repository.as_ref()?;
        let is_running = || crate::lock::is_held(&paths.backup_lock()).unwrap_or(false);
        let (was_running, mut last) = (is_running(), Self::read_sent(paths, config));
        if !was_running && !is_running() {
            last.note_interruption();
        }
        let what = last
            .condition(config.backup.schedule, configured, now)?
            .what;
        Some(
            Kind::warning("repository-backup-failed", "A backup has failed")
                .raise(format!("to the repository, {}", printable(&what)))
                .with_remedy("once the cause is gone, on the voter: `two-node-ha backup`"),
        )
    }

    /// Takes a backup that has not ended for a failed one.
    pub fn note_interruption(&mut self) {
        if let Some(node) = self.begun_by.take() {
            self.failure = Some(format!("it was interrupted on {node}"));
        }
    }

    pub fn record(paths: &Paths, now: u64, failure: Option<&str>) -> Result<(), Error> {
        let record = Self {
            format: Self::VERSION,
            succeeded: failure.map_or(Some(now), |_| Self::of(paths).succeeded),
            failure: failure.map(|why| printable(why).into_owned()),
            ..Self::default()
        };
        record.write(&paths.last_backup())
    }

    /// Warns if the last backup has failed, or if two in a row were missed. Before the first one, the time counts
    /// from when the schedule was `configured`.
    pub fn condition(
        &self,
        schedule: Schedule,
        configured: Option<u64>,
        now: u64,
    ) -> Option<Condition> {
        let allowed = 2 * schedule.period()?.as_secs() + GRACE;
        let overdue = self
            .succeeded
            .or(configured)
            .filter(|then| now.saturating_sub(*then) > allowed);
        let what = match &self.failure {
            Some(why) => format!("the last backup has failed: {why}"),
            None => format!("no backup was made since {}", clock::text(overdue?)),
        };
        Some(Kind::warning("backup-failed", "A backup has failed").raise(what))
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_sample::contract::fixtures;

    use super::*;

    #[test]
    fn a_failed_or_overdue_backup_is_a_warning_while_there_is_a_schedule() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().into());
        std::fs::create_dir_all(paths.state()).unwrap();
        let warning = |schedule, now| {
            Some(
                LastBackup::of(&paths)
                    .condition(schedule, Some(0), now)?
                    .what,
            )
        };
        assert_eq!(warning(Schedule::Daily, 49 * 3600), None);
        assert!(warning(Schedule::Daily, 50 * 3600).is_some());
        LastBackup::record(&paths, 1000, None).unwrap();
        assert_eq!(warning(Schedule::Hourly, 1000 + 3 * 3600), None);
        let late = warning(Schedule::Hourly, 1001 + 3 * 3600).unwrap();
        assert!(late.contains("since 1970-01-01T00:16:40Z"), "{late}");

        LastBackup::record(&paths, 2000, Some("no space")).unwrap();
        assert!(warning(Schedule::Daily, 2000).unwrap().contains("no space"));
        assert_eq!(warning(Schedule::Off, 2000), None);
        let text = std::fs::read_to_string(paths.last_backup()).unwrap();
        fixtures(env!("CARGO_MANIFEST_DIR")).assert_current(1, "backup.json", &text);
        LastBackup::record(&paths, 3000, None).unwrap();
        assert_eq!(warning(Schedule::Daily, 3000), None);
    }
}
