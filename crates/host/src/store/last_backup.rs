//! How this node's last backup has ended. No decision depends on it, so a record that cannot be read counts as none.

use serde::{Deserialize, Serialize};
use two_node_ha_config::Schedule;
use two_node_ha_copies::time;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;
use two_node_ha_versioned::Versioned;

use crate::store::{Error, Record};

/// The timer's random delay, and the time for a backup, in seconds.
const GRACE: u64 = 3600;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBackup {
    format: u32,
    /// Unix time of the last one that has succeeded.
    pub succeeded: Option<u64>,
    /// Why the last one has failed, if it has.
    failure: Option<String>,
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

    pub fn record(paths: &Paths, now: u64, failure: Option<&str>) -> Result<(), Error> {
        let record = Self {
            format: Self::VERSION,
            succeeded: failure.map_or(Some(now), |_| Self::of(paths).succeeded),
            failure: failure.map(|why| printable(why).into_owned()),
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
            None => format!("no backup was made since {}", time::text(overdue?)),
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
