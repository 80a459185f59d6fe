//! `two-node-ha raft repair DIR` and `two-node-ha raft undo FOLDER`.

use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use serde::Serialize;
use two_node_ha_command::Interrupt;
use two_node_ha_datastore::raft_repair::{self, Error, Leftover, Repaired};
use two_node_ha_disk::FileError;
use two_node_ha_dqlite::repair::{Plan, PlanError, Planned, RepairTrust, Scope, SourceLog};
use two_node_ha_dqlite::{IndexRange, Position, Problem, ProblemKind, RepairStep, Verdict};
use two_node_ha_node::Paths;
use two_node_ha_site::config_file::{Selection, choose};
use two_node_ha_site::{exit, output};

use super::given_up;
use super::shown::{self, complain};
use super::sources::{self, Found};

/// Arguments of `raft repair`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The state directory
    dir: PathBuf,
    /// Another directory, or an archive of one (.tar, .tar.gz), that may have what is missing; may be
    /// given several times
    #[arg(long, value_name = "OTHER")]
    source: Vec<PathBuf>,
    /// Only say what would be done
    #[arg(long)]
    dry_run: bool,
    /// Apply the offered repair; it loses nothing if its assumption is true
    #[arg(long)]
    offered: bool,
    /// Give up the entries that no source has
    #[arg(long)]
    allow_loss: bool,
    /// Do it
    #[arg(long)]
    yes: bool,
    /// Print one JSON object for a program
    #[arg(long)]
    json: bool,
}

/// Arguments of `raft undo`.
#[derive(Debug, Clone, clap::Args)]
pub struct Undo {
    /// The folder that the repair has left beside the directory
    folder: PathBuf,
    /// Do it
    #[arg(long)]
    yes: bool,
}

/// The JSON about a repair.
#[derive(Serialize)]
struct RepairReport<'a> {
    directory: &'a Path,
    before: Verdict,
    after: Verdict,
    last_index: u64,
    last_term: u64,
    problems: &'a [Problem],
    steps: &'a [Planned],
    lost: Option<IndexRange>,
    sources: Vec<SourceReport<'a>>,
    /// Whether the repair was made.
    repaired: bool,
    /// The folder with the original, after the repair.
    folder: Option<&'a Path>,
}

#[derive(Serialize)]
struct SourceReport<'a> {
    directory: &'a Path,
    kinship: SourceLog,
}

/// The options of a repair or a rollback.
pub(super) struct Order<'a> {
    pub dir: &'a Path,
    pub dry_run: bool,
    pub allow_loss: bool,
    pub yes: bool,
    pub json: bool,
}

/// Runs `raft repair`.
pub fn repair(args: &Args) -> ExitCode {
    let order = Order {
        dir: &args.dir,
        dry_run: args.dry_run,
        allow_loss: args.allow_loss,
        yes: args.yes,
        json: args.json,
    };
    let trust = match args.offered {
        true => RepairTrust::Offered,
        false => RepairTrust::Shown,
    };
    carry_out(&order, |dir| {
        let found = sources::open(&args.source).map_err(Error::Scan)?;
        let places: Vec<_> = found.iter().map(|found| found.dir.as_path()).collect();
        let plan = Plan::trusting(trust, Scope::Whole, dir, &places)?;
        Ok((plan, found))
    })
}

/// Shows the plan for a directory, and carries it out if that is asked for.
pub(super) fn carry_out(
    order: &Order<'_>,
    plan: impl FnOnce(&Path) -> Result<(Plan, Vec<Found>), Error>,
) -> ExitCode {
    match go(order, plan) {
        Ok(code) => code,
        Err(error) => {
            complain(&error);
            match error {
                Error::Scan(_) | Error::Plan(PlanError::Scan(_) | PlanError::NotDqlite) => {
                    exit::NOT_DQLITE.into()
                }
                _ => exit::FAILURE.into(),
            }
        }
    }
}

fn go(
    order: &Order<'_>,
    plan: impl FnOnce(&Path) -> Result<(Plan, Vec<Found>), Error>,
) -> Result<ExitCode, Error> {
    let dir = match raft_repair::place(order.dir) {
        Err(Error::Io(error)) => {
            return Err(Error::Scan(
                FileError {
                    doing: "read",
                    ..error
                }
                .into(),
            ));
        }
        other => other?,
    };
    let does_it = !order.dry_run && order.yes;
    let _lock = if does_it {
        Some(raft_repair::lock(&dir)?)
    } else {
        None
    };
    if does_it {
        for leftover in raft_repair::clear_up(&dir)? {
            errln!("{}", shown::shown(&words_of(&leftover)));
        }
    }
    let (plan, found) = plan(&dir)?;
    let print_report =
        |repaired: Option<&Repaired>| print_report(order, &dir, &plan, &found, repaired);
    let lossless = plan.lost.is_none();
    if plan.steps.is_empty() {
        print_report(None);
        return Ok(ExitCode::SUCCESS);
    }
    if order.dry_run {
        print_report(None);
        return Ok(if lossless {
            exit::REPAIRABLE
        } else {
            exit::LOSSY
        }
        .into());
    }
    if let Some(lost) = plan.lost.filter(|_| !order.allow_loss) {
        print_report(None);
        errln!(
            "error: it would lose at least {lost}, and nothing was done. Look for them beneath the \
             mount point, on the other node and in backups, and name what you find with --source; \
             to give them up, add --allow-loss"
        );
        return Ok(exit::LOSSY.into());
    }
    if !order.yes {
        print_report(None);
        errln!("nothing was done: add --yes to proceed");
        return Ok(exit::FAILURE.into());
    }
    let repaired = raft_repair::repair(&dir, &plan, &Interrupt::default(), &mut progress())?;
    print_report(Some(&repaired));
    if plan.lost.is_some() {
        let end = Position {
            term: plan.after.last_term,
            index: plan.after.last_index,
        };
        let paths = Paths::from_env();
        // Without a configuration for this host, there is no volume and no `epoch.json` to update.
        if let Ok(chosen) = choose(&Selection::default(), &paths) {
            if let Err(why) = given_up::note(&paths, &chosen.config, &dir, end) {
                errln!("error: {why}");
                return Ok(exit::FAILURE.into());
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn words_of(leftover: &Leftover) -> String {
    match leftover {
        Leftover::Cleared(folder) => format!(
            "an earlier repair was interrupted before it changed anything; {} is gone",
            folder.display()
        ),
        Leftover::Finished(folder) => format!(
            "an earlier repair finished without recording it; the original is in {}",
            folder.display()
        ),
    }
}

/// Prints the progress on a terminal twice a second, for a copy that takes longer than a second.
fn progress() -> impl FnMut(u64) {
    let began = Instant::now();
    let mut last = began;
    let terminal = io::stderr().is_terminal();
    move |bytes| {
        let now = Instant::now();
        let late = now.duration_since(began) > Duration::from_secs(1);
        if terminal && late && now.duration_since(last) > Duration::from_millis(500) {
            last = now;
            err!("\rcopying: {} MiB\x1b[K\r", bytes >> 20);
        }
    }
}

fn print_report(
    order: &Order<'_>,
    dir: &Path,
    plan: &Plan,
    found: &[Found],
    repaired: Option<&Repaired>,
) {
    let text = if order.json {
        let report = RepairReport {
            directory: dir,
            before: plan.before.verdict,
            after: plan.after.verdict,
            last_index: plan.after.last_index,
            last_term: plan.after.last_term,
            problems: &plan.problems,
            steps: &plan.steps,
            lost: plan.lost,
            sources: plan
                .sources
                .iter()
                .zip(found)
                .map(|(source, found)| SourceReport {
                    directory: &found.given,
                    kinship: source.log,
                })
                .collect(),
            repaired: repaired.is_some(),
            folder: repaired.map(|repaired| repaired.aside.as_path()),
        };
        match output::json(&report) {
            Ok(json) => json,
            // A path that is not UTF-8 has no form in JSON.
            Err(error) => {
                complain(&error);
                return;
            }
        }
    } else {
        text(dir, plan, found, repaired)
    };
    shown::print(&text);
}

/// Formats the plan and its result as human-readable text.
fn text(dir: &Path, plan: &Plan, found: &[Found], repaired: Option<&Repaired>) -> String {
    let place = shown::path(dir);
    let mut text = format!("{place}: {}\n", super::words(plan.before.verdict));
    for (source, found) in plan.sources.iter().zip(found) {
        let words = match source.log {
            SourceLog::Same { same } => format!("from the same log: {same} are the same in both"),
            SourceLog::Other { index } => {
                format!("NOT from the same log: index {index} differs; nothing is taken from it")
            }
            SourceLog::Unknown => {
                "no common entry proves that it is from the same log; nothing is taken from it"
                    .to_owned()
            }
        };
        text += &format!("{:<10}{}: {words}\n", "source", found.name());
    }
    if plan.steps.is_empty() {
        return text + "nothing to repair\n";
    }
    for (number, problem) in plan.problems.iter().enumerate() {
        let file = problem
            .file
            .as_ref()
            .map_or(String::new(), |file| format!("{}: ", shown::shown(file)));
        let label = match problem.kind {
            ProblemKind::GivenUp => "back to",
            _ => "problem",
        };
        text += &format!("{label:<10}{file}{}\n", shown::shown(&problem.detail));
        if let Some(offer) = problem.offer.as_ref().filter(|_| !problem.lossless) {
            if offer.evidence != problem.detail {
                text += &format!("{:<10}{}. {}\n", "offer", offer.evidence, super::OFFER);
            }
        }
        for planned in plan
            .steps
            .iter()
            .filter(|planned| planned.problem == number)
        {
            let step = shown::shown(&step(&planned.step, found));
            text += &format!("{:<10}{step}\n", "");
        }
    }
    let (before, after) = (&plan.before.configuration, &plan.after.configuration);
    if !before.is_empty() && before != after {
        let members = after.iter();
        let members: Vec<_> = members
            .map(|server| format!("{} {} at {}", server.role, server.id, server.address))
            .collect();
        let members = shown::shown(&members.join(", "));
        text += &format!("{:<10}by raft's record then: {members}\n", "members");
    }
    match plan.lost {
        None => text += "lost      nothing\n",
        Some(lost) => text += &format!("LOST      at least {lost}\n"),
    }
    match repaired {
        None => {
            text += &format!(
                "then      sound, up to index {}, term {}\n",
                plan.after.last_index, plan.after.last_term
            );
        }
        Some(repaired) => {
            text += &format!(
                "done      {} is {}, up to index {}, term {}\n{:<10}the original, untouched, is in \
                 {}\nundo      two-node-ha raft undo {} --yes\n",
                place,
                super::words(repaired.report.verdict),
                repaired.report.last_index,
                repaired.report.last_term,
                "",
                shown::path(&repaired.original()),
                shown::path(&repaired.aside),
            );
        }
    }
    text
}

/// A step in words.
fn step(step: &RepairStep, found: &[Found]) -> String {
    let of = |source: usize| {
        let found = found.get(source);
        found.map_or(String::new(), Found::name)
    };
    match step {
        RepairStep::LeaveOut { file } => format!("- leave {file} out"),
        RepairStep::Rename { file, to } => format!("- rename {file} to {to}"),
        RepairStep::Cut { file, size, to } if file == to => {
            format!("- cut {file} off at byte {size}")
        }
        RepairStep::Cut { file, size, to } => {
            format!("- cut {file} off at byte {size}, and rename it to {to}")
        }
        RepairStep::Term { term } => {
            format!("- write new metadata, of term {term} and without a vote")
        }
        RepairStep::Info { node } => {
            format!(
                "- write info.yaml: {} at {}, by raft",
                node.id, node.address
            )
        }
        RepairStep::Cluster { .. } => "- write cluster.yaml by raft's configuration".to_owned(),
        RepairStep::Entries { source, range } => format!("- take {range} from {}", of(*source)),
        RepairStep::Snapshot { source, file } => format!("- take {file} from {}", of(*source)),
    }
}

/// Runs `raft undo`.
pub fn undo(args: &Undo) -> ExitCode {
    if !args.yes {
        errln!(
            "nothing was done: this replaces the repaired directory, and everything written to it since, with the \
             original in {}. Add --yes to proceed",
            args.folder.display()
        );
        return exit::FAILURE.into();
    }
    match raft_repair::undo(&args.folder) {
        Ok(dir) => {
            shown::print(&format!(
                "{} is the original again; the repaired directory is in {}\n",
                shown::path(&dir),
                shown::path(&args.folder.join("state"))
            ));
            ExitCode::SUCCESS
        }
        Err(error) => {
            complain(&error);
            exit::FAILURE.into()
        }
    }
}
