//! Verifies what a takeover has not verified of the datastore: the newest snapshot, the entries that it covers, and the
//! content of all segments before the last closed one. That is nearly all of the data.
//!
//! dqlite reads this data when it starts, checks the same checksums, and exits without a loss if one is wrong
//! (`UvSnapshotLoad`, `uvSegmentLoadAll`; tried with real dqlite in `tests/against-dqlite`). So it is verified while
//! dqlite loads it. Loading takes several times as long, so this delays nobody. Damage is repaired by a second recovery
//! in the same epoch, which verifies everything first.

use std::time::{Duration, Instant};

use two_node_ha_dqlite::{Verdict, assess, scan_beside};
use two_node_ha_host::store::Record;
use two_node_ha_host::systemd::UnitState;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;

use super::verify::{PART, describe_problems, find_damaged_tail};
use crate::effect::{Error, Progress, StepContext};
use crate::probe::Datastore;

const DATABASE: Database = Database::K8sDqlite;

/// How long a running datastore may take to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);
/// How often the unit's state is read. systemd leaves a failed unit down for some 100 ms before it restarts it.
const INTERVAL: Duration = Duration::from_millis(30);

impl StepContext<'_> {
    /// Whether the datastore can load its data. It has just been started on the volume. If it cannot, the record is
    /// changed so that the database is recovered once more.
    pub(super) fn can_be_loaded(
        &self,
        datastore: &dyn Datastore,
        progress: &mut Progress<'_>,
    ) -> Result<bool, Error> {
        // A datastore that answers has loaded its data.
        if datastore.read(ANSWER_LIMIT).is_ok() {
            return Ok(true);
        }
        progress(&format!("verifying the files that {DATABASE} loads"));
        let raft = raft_directory(DATABASE, &self.paths.on_volume(self.config, DATABASE));
        let began = Instant::now();
        let interrupt = self.interrupt;
        let report = match scan_beside(&raft, &|| interrupt.is_set()) {
            Ok(scan) => assess(&PART.of(scan)),
            // The data may still be sound, and the confirmation of the voter waits for the datastore anyway.
            Err(error) => {
                tracing::info!(
                    database = DATABASE.name(),
                    "the files that {DATABASE} loads are not verified: {error}"
                );
                return Ok(true);
            }
        };
        match report.verdict {
            Verdict::Sound | Verdict::NotDqlite => {
                tracing::info!(
                    database = DATABASE.name(),
                    ms = began.elapsed().as_millis() as u64,
                    "the files that {DATABASE} loads are sound"
                );
                Ok(true)
            }
            Verdict::Repairable | Verdict::Lossy(_)
                if !self.datastore_ends(datastore, progress) =>
            {
                Ok(true)
            }
            Verdict::Repairable | Verdict::Lossy(_) => {
                tracing::warn!(
                    database = DATABASE.name(),
                    "{DATABASE} cannot load {}: {}. It is stopped and recovered once more",
                    raft.display(),
                    describe_problems(&report)
                );
                self.schedule_recovery(DATABASE)?;
                Ok(false)
            }
        }
    }

    /// Has the stopped datastore recovered once more, which verifies and repairs it, if its gate refuses its log. Returns
    /// whether that is so.
    pub fn recover_if_refused(&self) -> Result<bool, Error> {
        let Some(why) = find_damaged_tail(DATABASE, &self.paths.on_volume(self.config, DATABASE))
        else {
            return Ok(false);
        };
        tracing::warn!(
            database = DATABASE.name(),
            "{why}. It is recovered once more"
        );
        self.schedule_recovery(DATABASE).map(|()| true)
    }

    /// Whether the datastore exits before it answers. It loads some damaged data without an error.
    fn datastore_ends(&self, datastore: &dyn Datastore, progress: &mut Progress<'_>) -> bool {
        let unit = [self.config.k8s.datastore_unit()];
        let until = Instant::now() + self.config.k8s.ready_timeout;
        while Instant::now() < until && !self.interrupt.is_set() {
            match self.systemd.states(&unit) {
                Ok(states) if states.get(&unit[0]) != Some(&UnitState::Active) => return true,
                Ok(_) | Err(_) => {}
            }
            if datastore.read(ANSWER_LIMIT).is_ok() {
                return false;
            }
            progress(&format!(
                "{DATABASE} is loading damaged files: waiting until it answers or exits"
            ));
            std::thread::sleep(INTERVAL);
        }
        false
    }

    /// Changes the record so that the database is recovered once more.
    fn schedule_recovery(&self, database: Database) -> Result<(), Error> {
        let _pin = self.pin_volume()?;
        let mut epoch = self.own_epoch()?;
        self.remove_recovered(database, &epoch)?;
        epoch.mark_pending(database);
        epoch.write(&self.paths.epoch(self.config))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
