//! Verifies a database on the volume before it is taken over: everything that dqlite would load, with all checksums.
//!
//! Damage without loss is repaired as by `raft repair`, and only from files in the directory itself: another copy may
//! end earlier, and nothing would show that. Damage with loss is left to a person, who may know of a better copy.

use std::path::{Path, PathBuf};
use std::time::Instant;

use two_node_ha_config::RepairPolicy;
use two_node_ha_dqlite::repair::{Plan, PlanError, Scope};
use two_node_ha_dqlite::{Report, ScanError, Verdict, assess, scan_loaded, scan_tail};
use two_node_ha_host::store::takeover_copy;
use two_node_ha_node::database::raft_directory;
use two_node_ha_planner::Database;

use super::damage;
use crate::effect::{Error, Progress, StepContext};
use crate::raft_repair;

/// The identity is not verified, because the takeover replaces it right afterwards.
pub(super) const PART: Scope = Scope::WithoutIdentity;

/// How much of a database is read before it is taken over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    /// Everything that dqlite would load.
    Whole,
    /// The end of the log: the part whose damage dqlite would drop silently.
    Tail,
}

impl Depth {
    /// Only the first recovery of the datastore leaves most of the data to `load_check`, which verifies it while the
    /// agent waits for the datastore. k8sd is not waited for, and after a failed or interrupted attempt everything is
    /// read.
    pub(super) fn of(database: Database, first: bool) -> Self {
        match database {
            Database::K8sDqlite if first => Self::Tail,
            _ => Self::Whole,
        }
    }
}

/// Damage at the end of a log, which dqlite would cut off without a word. A log that cannot be read is left to dqlite.
pub fn find_damaged_tail(database: Database, state: &Path) -> Option<String> {
    let raft = raft_directory(database, state);
    let report = assess(&PART.of(scan_tail(&raft).ok()?));
    matches!(report.verdict, Verdict::Repairable | Verdict::Lossy(_)).then(|| {
        format!(
            "{database} is damaged, see `two-node-ha raft verify {}`: {}",
            raft.display(),
            describe_problems(&report)
        )
    })
}

impl StepContext<'_> {
    /// Reads a database on the volume as `raft verify` does, and repairs what can be repaired without loss. Returns the
    /// damage that is left to a person.
    pub(super) fn verify(
        &self,
        database: Database,
        depth: Depth,
        progress: &mut Progress<'_>,
    ) -> Result<Option<String>, Error> {
        let raft = raft_directory(database, &self.paths.on_volume(self.config, database));
        progress(&format!("verifying {database} on the volume"));
        let began = Instant::now();
        let interrupt = self.interrupt;
        let scan = match depth {
            Depth::Whole => scan_loaded(&raft, &|| interrupt.is_set()),
            Depth::Tail => scan_tail(&raft),
        };
        let report = match scan {
            Ok(scan) => assess(&PART.of(scan)),
            Err(_) if self.interrupt.is_set() => {
                let path = raft.clone();
                return Err(two_node_ha_disk::Error::Interrupted { path }.into());
            }
            Err(error) => return unreadable(error).map(Some),
        };
        match report.verdict {
            Verdict::Sound | Verdict::NotDqlite => {
                tracing::info!(
                    database = database.name(),
                    last_index = report.last_index,
                    last_term = report.last_term,
                    ms = began.elapsed().as_millis() as u64,
                    "{} on the volume is sound",
                    match depth {
                        Depth::Whole => database.to_string(),
                        Depth::Tail => format!("the end of the log of {database}"),
                    }
                );
                let record = self.paths.found_damaged(database);
                damage::forget(&record).map_err(Error::io("removing", &record))?;
                Ok(None)
            }
            Verdict::Repairable | Verdict::Lossy(_) => self.repair(database, &raft, progress),
        }
    }

    fn repair(
        &self,
        database: Database,
        raft: &Path,
        progress: &mut Progress<'_>,
    ) -> Result<Option<String>, Error> {
        let dir = raft_repair::place(raft)?;
        let _lock = raft_repair::lock(&dir)?;
        raft_repair::clear_up(&dir)?;
        let plan = match Plan::of_part(PART, &dir, &[]) {
            Ok(plan) => plan,
            Err(PlanError::Scan(error)) => return unreadable(error).map(Some),
            Err(error) => {
                let found = error.to_string();
                return Ok(Some(self.describe_damage(database, raft, &found)));
            }
        };
        if let Some(lost) = plan.lost {
            let found = format!("at least {lost} lost: {}", describe_problems(&plan.before));
            return Ok(Some(self.describe_damage(database, raft, &found)));
        }
        if self.config.agent.repair == RepairPolicy::Never {
            return Ok(Some(format!(
                "{}: {}; nothing of it is lost, and agent.repair = \"never\" leaves it to you",
                raft.display(),
                describe_problems(&plan.before)
            )));
        }
        progress(&format!(
            "repairing {database} on the volume; nothing is lost"
        ));
        self.require_services_stopped()?;
        let done = raft_repair::repair(&dir, &plan, self.interrupt, &mut |_| {})?;
        tracing::warn!(
            database = database.name(),
            problems = plan.problems.len(),
            last_index = done.report.last_index,
            last_term = done.report.last_term,
            original = %done.original().display(),
            undo = %format!("two-node-ha raft undo --yes {}", done.aside.display()),
            "{database} on the volume was damaged and has been repaired, and nothing of it is lost: {}. The \
             original is in {}; once k8s is stopped, `two-node-ha raft undo --yes {}` puts it back",
            describe_problems(&plan.before),
            done.original().display(),
            done.aside.display()
        );
        Ok(None)
    }

    /// Describes damage with loss: where it is, what was found, and which other copies may have the missing data.
    fn describe_damage(&self, database: Database, raft: &Path, found: &str) -> String {
        let elsewhere = self.other_copies(database);
        let elsewhere: Vec<_> = elsewhere.iter().map(|p| p.display().to_string()).collect();
        let elsewhere = match &elsewhere[..] {
            [] => String::new(),
            some => format!("; the missing entries may be in {}", some.join(", ")),
        };
        format!("{}: {found}{elsewhere}", raft.display())
    }

    /// Other copies of the database on this node that may have the missing data.
    fn other_copies(&self, database: Database) -> Vec<PathBuf> {
        let (paths, config) = (self.paths, self.config);
        let copies = takeover_copy::all(paths, config).unwrap_or_default();
        let copies = copies
            .into_iter()
            .rev()
            .map(|(epoch, _)| takeover_copy::copy(paths, config, epoch, database));
        [self.paths.spare(database)]
            .into_iter()
            .chain(copies)
            .map(|state| raft_directory(database, &state))
            .filter(|raft| two_node_ha_dqlite::inspect(raft).is_ok_and(|found| found.has_data()))
            .collect()
    }

    /// Records damage, so that this node reports it, and verifies the database again only once its files have changed.
    /// The database has to be put back first, because the record is valid for the files as they are now.
    pub(super) fn record_damage(&self, database: Database, found: String) -> Error {
        tracing::error!(
            database = database.name(),
            "{database} on the volume is not taken over: {found}"
        );
        let raft = raft_directory(database, &self.paths.on_volume(self.config, database));
        match damage::note(&self.paths.found_damaged(database), &raft, &found) {
            // The next observation includes the record, and the planner decides by it.
            Ok(()) => Error::guard(found),
            Err(unwritten) => {
                tracing::warn!("the findings for {database} cannot be recorded: {unwritten}");
                Error::local(found)
            }
        }
    }
}

/// The outcome of a failed scan: an I/O error fails the step. A format that is not supported, and files that keep
/// changing, are damage that is left to a person.
fn unreadable(error: ScanError) -> Result<String, Error> {
    match error {
        ScanError::Io(error) => Err(Error::io("reading", &error.path)(error.source)),
        ScanError::Next(_) | ScanError::Unsettled(_) => Ok(error.to_string()),
    }
}

/// Describes the problems of each file.
pub(super) fn describe_problems(report: &Report) -> String {
    let words: Vec<_> = report
        .problems
        .iter()
        .map(|problem| match &problem.file {
            Some(file) => format!("{file}: {}", problem.detail),
            None => problem.detail.clone(),
        })
        .collect();
    words.join("; ")
}

#[cfg(test)]
pub(super) mod tests;
