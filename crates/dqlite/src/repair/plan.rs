//! Decides on the steps of a repair and their order.

use std::path::Path;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::simulation::Simulation;
use super::source::{Source, SourceLog};
use crate::assess::assess;
use crate::index_range::IndexRange;
use crate::name::SnapshotName;
use crate::remedy::RepairStep;
use crate::report::{Problem, Report, Verdict};
use crate::scan::{Scan, scan};
use crate::scan_error::ScanError;

/// A step, and the problem that it solves.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Planned {
    /// The step.
    #[serde(flatten)]
    pub step: RepairStep,
    /// Index of the problem in [`Plan::problems`].
    pub problem: usize,
}

/// The plan of a repair.
#[derive(Debug, Clone)]
pub struct Plan {
    /// The report on the current directory.
    pub before: Report,
    /// The report on the repaired directory, which is sound.
    pub after: Report,
    /// The steps in order; empty if there is no problem.
    pub steps: Vec<Planned>,
    /// The problems in the order in which they are solved. Some appear only after others have been solved.
    pub problems: Vec<Problem>,
    /// The entries that the repair loses. This is a lower bound: damage may hide further entries.
    pub lost: Option<IndexRange>,
    /// The other directories that were examined.
    pub sources: Vec<Source>,
    /// The part of the directory that is repaired.
    pub scope: Scope,
    /// The level of evidence that a remedy needs.
    trust: RepairTrust,
}

/// The level of evidence that a repair requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairTrust {
    /// Accept only remedies that content and checksums prove correct.
    Shown,
    /// Also accept unproven remedies ([`crate::Offer`]), such as placing an open segment in a gap of matching length.
    Offered,
}

/// The part of a directory that is repaired.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// All files.
    Whole,
    /// Only raft's own files. The files with the node's identity are about to be replaced, so their content does not
    /// matter.
    WithoutIdentity,
}

impl Scope {
    /// Restricts a scan to this part.
    #[must_use]
    pub fn of(self, scan: Scan) -> Scan {
        match self {
            Self::Whole => scan,
            Self::WithoutIdentity => scan.without_identity(),
        }
    }
}

/// Why there is no plan.
#[derive(Debug, Error)]
pub enum PlanError {
    /// A directory cannot be read.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// The directory is not dqlite's.
    #[error("it is not a dqlite directory")]
    NotDqlite,
    /// No remedy is known for this problem.
    #[error("no change within the directory can repair this: {}", .0.detail)]
    NoRemedy(Box<Problem>),
    /// The whole log would be lost. A member without a log would wait for a leader that does not exist.
    #[error(
        "no entry of the log and no snapshot can be kept, so that there is nothing to repair: \
         restore a backup, or have this node join again ({})", .0.detail
    )]
    NothingLeft(Box<Problem>),
    /// There is no such sound snapshot.
    #[error("there is no sound snapshot {wanted} in it to go back to; {there}")]
    NoSnapshot {
        /// The requested snapshot.
        wanted: String,
        /// The existing snapshots, as text.
        there: String,
    },
    /// Planning does not terminate, because the steps keep causing new problems.
    #[error("after {steps} steps there still is a problem: {}", problem.detail)]
    NoEnd {
        /// Number of steps so far.
        steps: usize,
        /// The next problem.
        problem: Box<Problem>,
    },
}

impl Plan {
    /// Plans the repair with the smallest loss, without changing anything. Data in `sources` is used, in their order,
    /// if it is proven to belong to the same log.
    #[cfg(any(test, feature = "testing"))]
    pub fn of(dir: &Path, sources: &[&Path]) -> Result<Self, PlanError> {
        Self::of_part(Scope::Whole, dir, sources)
    }

    /// Plans the repair of a part of the directory, like [`Self::of`].
    pub fn of_part(scope: Scope, dir: &Path, sources: &[&Path]) -> Result<Self, PlanError> {
        Self::trusting(RepairTrust::Shown, scope, dir, sources)
    }

    /// Like [`Self::of_part`]; `trust` decides whether unproven repairs are allowed.
    pub fn trusting(
        trust: RepairTrust,
        scope: Scope,
        dir: &Path,
        sources: &[&Path],
    ) -> Result<Self, PlanError> {
        let scanned = scope.of(scan(dir)?);
        let before = assess(&scanned);
        let sources = sources
            .iter()
            .map(|source| Source::read(source, dir, (&scanned, &before)))
            .collect::<Result<Vec<_>, _>>()?;
        let mut plan = Self::empty(&scanned, sources);
        (plan.scope, plan.trust) = (scope, trust);
        plan.settle(Simulation::new(dir, scanned), None)
    }

    /// Plans a repair from an existing scan, like [`Self::of`].
    #[cfg(any(test, feature = "testing"))]
    pub fn of_scan(dir: &Path, scanned: Scan, sources: Vec<Source>) -> Result<Self, PlanError> {
        Self::empty(&scanned, sources).settle(Simulation::new(dir, scanned), None)
    }

    /// A plan without any steps.
    pub(super) fn empty(scanned: &Scan, sources: Vec<Source>) -> Self {
        let report = assess(scanned);
        Self {
            before: report.clone(),
            after: report,
            steps: Vec::new(),
            problems: Vec::new(),
            lost: None,
            sources,
            scope: Scope::Whole,
            trust: RepairTrust::Shown,
        }
    }

    /// Adds steps until no problem is left. `given_up` is the last index that the steps so far lose.
    pub(super) fn settle(
        mut self,
        mut simulation: Simulation<'_>,
        mut given_up: Option<u64>,
    ) -> Result<Self, PlanError> {
        // Guard against an endless loop. Each step fixes or removes a file, so a few steps per file are enough.
        let scan = &simulation.scan;
        let files = scan.closed.len() + scan.open.len() + scan.snapshots.len();
        let most = self.steps.len() + 4 * files + 32;
        self.after = assess(scan);
        while self.after.verdict != Verdict::Sound {
            if self.after.verdict == Verdict::NotDqlite {
                return Err(PlanError::NotDqlite);
            }
            let next = self.next_attempt(&simulation)?;
            if self.steps.len() > most {
                return Err(PlanError::NoEnd {
                    steps: self.steps.len(),
                    problem: Box::new(next.problem),
                });
            }
            if next.loses && assess(&next.simulation.scan).last_index == 0 {
                return Err(PlanError::NothingLeft(Box::new(next.problem)));
            }
            if next.loses {
                let last = next.problem.lost.map_or(0, |lost| lost.last);
                given_up = given_up.max(Some(last));
            }
            self.record(next.problem, next.steps);
            simulation = next.simulation;
            self.after = assess(&simulation.scan);
        }
        self.lost = given_up.map(|last| {
            let first = self.after.last_index.saturating_add(1);
            let last = match self.before.verdict {
                Verdict::Lossy(lost) => last.max(lost.last),
                _ => last,
            };
            IndexRange {
                first,
                last: last.max(first),
            }
        });
        Ok(self)
    }

    /// Adds a problem with its steps.
    pub(super) fn record(&mut self, problem: Problem, steps: Vec<RepairStep>) {
        let number = self.problems.len();
        self.problems.push(problem);
        self.steps.extend(steps.into_iter().map(|step| Planned {
            step,
            problem: number,
        }));
    }

    /// Finds the next problem to solve, with its steps.
    fn next_attempt<'a>(&self, simulation: &Simulation<'a>) -> Result<Attempt<'a>, PlanError> {
        let problems = &self.after.problems;
        for problem in problems.iter().filter(|problem| problem.lossless) {
            if let Some(next) =
                self.try_steps(simulation, problem, problem.remedy.clone(), false)?
            {
                return Ok(next);
            }
        }
        for problem in problems {
            if let Some(next) = self.restore_entries(simulation, problem)? {
                return Ok(next);
            }
        }
        if let Some(next) = self.restore_snapshot(simulation)? {
            return Ok(next);
        }
        if let Some(next) = self.accept_offer(simulation)? {
            return Ok(next);
        }
        for problem in problems.iter().filter(|problem| !problem.lossless) {
            if let Some(next) = self.try_steps(simulation, problem, problem.remedy.clone(), true)? {
                return Ok(next);
            }
        }
        // Problems with a loss are reported first, because the others can be solved by hand.
        let hopeless = problems.iter().find(|problem| !problem.lossless);
        match hopeless.or(problems.first()) {
            Some(problem) => Err(PlanError::NoRemedy(Box::new(problem.clone()))),
            None => Err(PlanError::NotDqlite),
        }
    }

    /// Simulates some steps. Returns `None` if there are none, or one of them cannot be applied.
    fn try_steps<'a>(
        &self,
        simulation: &Simulation<'a>,
        problem: &Problem,
        steps: Vec<RepairStep>,
        loses: bool,
    ) -> Result<Option<Attempt<'a>>, PlanError> {
        if steps.is_empty() {
            return Ok(None);
        }
        let mut simulation = simulation.clone();
        for step in &steps {
            if !simulation.apply(step, &self.sources)? {
                return Ok(None);
            }
        }
        Ok(Some(Attempt {
            problem: problem.clone(),
            steps,
            loses,
            simulation,
        }))
    }

    /// Restores the missing entries from the first source that has them and reduces the loss.
    fn restore_entries<'a>(
        &self,
        simulation: &Simulation<'a>,
        problem: &Problem,
    ) -> Result<Option<Attempt<'a>>, PlanError> {
        let Some(missing) = &problem.missing else {
            return Ok(None);
        };
        for (number, source) in self.sources.iter().enumerate() {
            let Some(range) = source.find_entries(missing.range, missing.at_least) else {
                continue;
            };
            let mut steps = missing.steps.clone();
            steps.push(RepairStep::Entries {
                source: number,
                range,
            });
            if let Some(next) = self.try_steps(simulation, problem, steps, false)? {
                if self.is_better(&assess(&next.simulation.scan)) {
                    return Ok(Some(next));
                }
            }
        }
        Ok(None)
    }

    /// Applies an unproven remedy, if the plan's trust level allows it.
    fn accept_offer<'a>(
        &self,
        simulation: &Simulation<'a>,
    ) -> Result<Option<Attempt<'a>>, PlanError> {
        if self.trust != RepairTrust::Offered {
            return Ok(None);
        }
        for problem in &self.after.problems {
            let Some(offer) = &problem.offer else {
                continue;
            };
            if let Some(mut next) =
                self.try_steps(simulation, problem, offer.steps.clone(), false)?
            {
                if self.is_better(&assess(&next.simulation.scan)) {
                    next.problem.detail.clone_from(&offer.evidence);
                    return Ok(Some(next));
                }
            }
        }
        Ok(None)
    }

    /// Restores a snapshot from a source, if that reduces the loss.
    fn restore_snapshot<'a>(
        &self,
        simulation: &Simulation<'a>,
    ) -> Result<Option<Attempt<'a>>, PlanError> {
        let Verdict::Lossy(lost) = self.after.verdict else {
            return Ok(None);
        };
        let Some(problem) = self.after.problems.iter().find(|problem| !problem.lossless) else {
            return Ok(None);
        };
        for (number, source) in self.sources.iter().enumerate() {
            let SourceLog::Same { same } = source.log else {
                continue;
            };
            let sound = source.scan.snapshots.iter().rev();
            for snapshot in sound.filter(|snapshot| snapshot.sound().is_some()) {
                // A snapshot beyond the compared entries may belong to a diverged log.
                if snapshot.name.index > same.last.min(lost.last) {
                    continue;
                }
                let mut steps = unsound_snapshots(&simulation.scan, snapshot.name);
                steps.push(RepairStep::Snapshot {
                    source: number,
                    file: snapshot.name.to_string(),
                });
                if let Some(next) = self.try_steps(simulation, problem, steps, false)? {
                    if self.is_better(&assess(&next.simulation.scan)) {
                        return Ok(Some(next));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Whether this result loses less than the current state.
    fn is_better(&self, report: &Report) -> bool {
        match (report.verdict, self.after.verdict) {
            (Verdict::Sound | Verdict::Repairable, _) => true,
            (Verdict::Lossy(one), Verdict::Lossy(other)) => one.first > other.first,
            _ => false,
        }
    }
}

/// Steps that leave out all damaged snapshots, and any snapshot of this name.
fn unsound_snapshots(scan: &Scan, name: SnapshotName) -> Vec<RepairStep> {
    let unsound = scan.snapshots.iter().filter(|snapshot| {
        snapshot.name == name || snapshot.is_candidate() && snapshot.sound().is_none()
    });
    unsound
        .flat_map(crate::assess::leave_out_snapshot)
        .collect()
}

/// Steps that solve a problem, and their simulated result.
struct Attempt<'a> {
    problem: Problem,
    steps: Vec<RepairStep>,
    /// Whether the steps lose something.
    loses: bool,
    simulation: Simulation<'a>,
}
