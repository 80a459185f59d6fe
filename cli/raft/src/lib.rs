//! `two-node-ha raft`: dqlite's files, offline and without libdqlite.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

#[macro_use]
extern crate two_node_ha_site;

mod archive;
mod compare;
mod give_up;
mod given_up;
mod inspect;
mod repair;
mod rollback;
mod shown;
mod sources;
mod survey;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;

use two_node_ha_dqlite::{IndexRange, Report, Verdict, assess, scan};
use two_node_ha_site::{exit, output};

/// What to do with a state directory.
#[derive(Debug, Clone, clap::Subcommand)]
pub enum Command {
    /// Print what is in a dqlite state directory
    ///
    /// Term and index of the last entry, who is the voter by raft's own record, snapshots and the
    /// databases in them, and segments. Nothing is written, no lock is taken, and the node may be
    /// running. Exits with 0, or with 3 if there is no dqlite directory or it cannot be read.
    Inspect(Args),
    /// Say whether dqlite would start on a state directory with all that is in it
    ///
    /// Checks every checksum, the order of the segments, the terms, names against content, and
    /// info.yaml, cluster.yaml and join. Nothing is written, no lock is taken, and the node may be
    /// running. Exits with 0 if it is sound, with 1 if it is damaged and can be repaired without
    /// loss, with 2 if something is lost, and with 3 if there is no dqlite directory or it cannot
    /// be read.
    Verify(Args),
    /// Say which of two state directories has more, and where their logs diverge
    ///
    /// Entries that both have are compared byte by byte: terms and indexes alone do not tell, since
    /// the two sides of a split brain can use the same ones. Nothing is written. Exits with 0 if both
    /// hold the same, with 1 if one is ahead, with 2 if each has what the other has not or if that
    /// cannot be determined, and with 3 if one is no dqlite directory or cannot be read.
    Compare(compare::Args),
    /// Repair a state directory the way that loses the least
    ///
    /// A copy is repaired and verified, and then takes the directory's place; the original is kept
    /// beside it. Nothing is done while a process uses the directory, without --yes, or at the price
    /// of entries without --allow-loss. Exits with 0 if it is done or there is nothing to do, with 1
    /// if it failed or was not confirmed, with 2 if it would lose something, and with 3 if there
    /// is no dqlite directory or it cannot be read. With --dry-run, 1 says that it can be repaired
    /// without loss.
    Repair(repair::Args),
    /// Go back to an older snapshot, and give up what was written since
    ///
    /// It is done as a repair is: in a copy that is verified and then takes the directory's place, with the
    /// original kept beside it for `raft undo`. Nothing is done while a process uses the directory, or
    /// without --yes. Exits with 0 if it is done or there is nothing to do, with 1 if it failed or was not
    /// confirmed, and with 3 if there is no dqlite directory or it cannot be read. With --dry-run, 2
    /// says that entries would be given up, and 1 that none would.
    Rollback(rollback::Args),
    /// Replace a repaired directory with its original
    ///
    /// The repaired directory, with everything written to it since, is kept in the original's
    /// place.
    Undo(repair::Undo),
    /// Give up the entries that a node's own log has and the volume lacks
    ///
    /// If the voter role was handed over to a node's own disk, and that disk is lost or its log has
    /// diverged from the volume's, no node becomes the voter until you accept the loss. Run it
    /// on the node where the volume is mounted. Without --yes it only says what would be given up. Any
    /// copy of it on this node is set aside.
    GiveUp(give_up::Args),
}

/// Arguments of `inspect` and `verify`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The state directory, a copy of one, or an archive with one (.tar, .tar.gz)
    dir: PathBuf,
    /// Which directory of an archive, if it has several
    #[arg(long, value_name = "FOLDER")]
    inside: Option<PathBuf>,
    /// Print one JSON object for a program
    #[arg(long)]
    json: bool,
}

pub fn run(command: &Command) -> ExitCode {
    match command {
        Command::Inspect(args) => match look(args, inspect::text) {
            Verdict::NotDqlite => exit::NOT_DQLITE.into(),
            Verdict::Sound | Verdict::Repairable | Verdict::Lossy(_) => ExitCode::SUCCESS,
        },
        Command::Verify(args) => match look(args, verify::text) {
            Verdict::Sound => ExitCode::SUCCESS,
            Verdict::Repairable => exit::REPAIRABLE.into(),
            Verdict::Lossy(_) => exit::LOSSY.into(),
            Verdict::NotDqlite => exit::NOT_DQLITE.into(),
        },
        Command::Compare(args) => compare::run(args),
        Command::Repair(args) => repair::repair(args),
        Command::Rollback(args) => rollback::run(args),
        Command::Undo(args) => repair::undo(args),
        Command::GiveUp(args) => give_up::run(args),
    }
}

/// Reads a directory and prints a text about it. A directory that cannot be read counts as no dqlite directory.
fn look(args: &Args, text: fn(&str, &Report) -> String) -> Verdict {
    let found = sources::one(&args.dir, args.inside.as_deref());
    let (name, report) = match found.and_then(|found| Ok((found.name(), scan(&found.dir)?))) {
        Ok((name, scan)) => (name, assess(&scan)),
        Err(error) => {
            shown::complain(&error);
            return Verdict::NotDqlite;
        }
    };
    let text = if args.json {
        match output::json(&report) {
            Ok(json) => json,
            Err(error) => {
                shown::complain(&error);
                return Verdict::NotDqlite;
            }
        }
    } else if report.verdict == Verdict::NotDqlite {
        shown::complain(&format!(
            "{name} is not a dqlite directory: it has neither metadata1, nor a segment, nor info.yaml. For \
             k8s-dqlite that is the state directory itself, for k8sd its folder `database`. etcd's files are \
             read by etcdutl"
        ));
        String::new()
    } else {
        text(&name, &report)
    };
    shown::print(&text);
    report.verdict
}

/// A verdict in a few words.
fn words(verdict: Verdict) -> String {
    match verdict {
        Verdict::Sound => "sound".to_owned(),
        Verdict::Repairable => "DAMAGED, and can be repaired without loss".to_owned(),
        Verdict::Lossy(lost) => {
            let are = if lost.entries() > 1 { "are" } else { "is" };
            format!(
                "DAMAGED, and {} {are} lost unless found elsewhere",
                at_least(lost)
            )
        }
        Verdict::NotDqlite => "no dqlite directory".to_owned(),
    }
}

fn at_least(lost: IndexRange) -> String {
    format!("at least {lost}")
}

/// The hint printed after an offered repair: one that relies on an assumption, and so needs `--offered`.
const OFFER: &str = "`raft repair --offered` assumes this, and loses nothing if it is true";

/// The problems and notes of a report, a line each.
fn findings(report: &Report) -> String {
    let mut text = String::new();
    let mut line = |label: &str, file: &Option<String>, detail: &str| {
        let file = file
            .as_ref()
            .map_or(String::new(), |file| format!("{}: ", shown::shown(file)));
        text += &format!("{label:<10}{file}{}\n", shown::shown(detail));
    };
    for problem in &report.problems {
        let mut detail = problem.detail.clone();
        match (problem.lossless, problem.lost) {
            (true, _) => {}
            (false, Some(lost)) => detail += &format!(". Lost: {}", at_least(lost)),
            (false, None) => detail += ". Lost: unknown",
        }
        line(
            if problem.lossless { "problem" } else { "LOSS" },
            &problem.file,
            &detail,
        );
        if let Some(offer) = &problem.offer {
            line("offer", &None, &format!("{}. {OFFER}", offer.evidence));
        }
    }
    for note in &report.notes {
        line("note", &note.file, &note.detail);
    }
    text
}
