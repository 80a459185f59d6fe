//! Rolls a directory back to an older snapshot, and discards all later entries.

use std::path::Path;

use super::plan::{Plan, PlanError};
use super::simulation::Simulation;
use crate::assess::leave_out_snapshot;
use crate::remedy::RepairStep;
use crate::report::{Problem, ProblemKind, Report, Verdict};
use crate::scan::{Scan, scan};

impl Plan {
    /// Plans the rollback to a snapshot, given by the name of its data file. Changes nothing. The plan has no steps if
    /// the directory already ends with this snapshot.
    pub fn to_snapshot(dir: &Path, wanted: &str) -> Result<Self, PlanError> {
        let scanned = scan(dir)?;
        let mut plan = Self::empty(&scanned, Vec::new());
        if plan.before.verdict == Verdict::NotDqlite {
            return Err(PlanError::NotDqlite);
        }
        let sound = scanned.snapshots.iter().filter(|s| s.sound().is_some());
        let Some(to) = sound.clone().find(|s| s.name.to_string() == wanted) else {
            let names: Vec<_> = sound.map(|s| s.name.to_string()).collect();
            return Err(PlanError::NoSnapshot {
                wanted: wanted.to_owned(),
                there: match names.len() {
                    0 => "it has none that is sound".to_owned(),
                    _ => format!("it has {}", names.join(", ")),
                },
            });
        };
        let to = to.name;
        let newer = scanned.snapshots.iter().filter(|s| s.name > to);
        let mut steps: Vec<RepairStep> = newer.flat_map(leave_out_snapshot).collect();
        let last = last_traced(&plan.before);
        if plan.before.verdict == Verdict::Sound && steps.is_empty() && last == to.index {
            return Ok(plan);
        }
        // Drop all segments. dqlite would renumber the open ones to follow the snapshot, and older closed ones are
        // useless without their successors.
        let closed = scanned.closed.iter().map(|s| &s.file);
        let segments = closed.chain(scanned.open.iter().map(|s| &s.file));
        steps.extend(segments.map(RepairStep::leave_out));
        // New entries reuse the discarded indexes, so they need a higher term to be distinguished from the discarded
        // ones.
        steps.push(RepairStep::Term {
            term: highest_term(&plan.before, &scanned).saturating_add(1),
        });
        let lost = (last > to.index).then_some(last);
        let detail = match lost {
            Some(last) => format!(
                "going back to it discards everything written since, index {} to {last}",
                to.index.saturating_add(1)
            ),
            None => "it holds no later writes".to_owned(),
        };
        let mut simulation = Simulation::new(dir, scanned);
        for step in &steps {
            if !simulation.apply(step, &[])? {
                return Err(PlanError::NotDqlite);
            }
        }
        plan.record(
            Problem::new(ProblemKind::GivenUp, Some(wanted), detail, lost.is_none()),
            steps,
        );
        plan.settle(simulation, lost)
    }
}

/// The highest index known to have existed.
fn last_traced(report: &Report) -> u64 {
    let newest = report.snapshots.iter().map(|snapshot| snapshot.index).max();
    let lost = match report.verdict {
        Verdict::Lossy(lost) => lost.last,
        Verdict::Sound | Verdict::Repairable | Verdict::NotDqlite => 0,
    };
    report.last_index.max(lost).max(newest.unwrap_or(0))
}

/// The highest term of all files.
fn highest_term(report: &Report, scanned: &Scan) -> u64 {
    let snapshots = scanned.snapshots.iter().map(|s| s.name.term);
    let closed = scanned.closed.iter().map(|s| &s.content);
    let segments = closed.chain(scanned.open.iter().map(|s| &s.content));
    let terms = segments.filter_map(|content| content.terms.highest);
    let metadata = report.metadata.map(|metadata| metadata.term);
    let all = snapshots.chain(terms).chain(metadata);
    all.max().unwrap_or(0).max(report.last_term)
}
