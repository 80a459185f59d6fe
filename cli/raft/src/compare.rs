//! `two-node-ha raft compare A B`.

use std::path::PathBuf;
use std::process::ExitCode;

use two_node_ha_dqlite::{
    Comparison, Divergence, EntryHeader, IndexRange, Relation, ScanError, Side, Verdict, compare,
};
use two_node_ha_site::{exit, output};

use super::{shown, sources};

/// Arguments of `raft compare`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// One state directory, a copy of one, or an archive with one (.tar, .tar.gz)
    a: PathBuf,
    /// Another one
    b: PathBuf,
    /// Which directory of an archive, if it has several
    #[arg(long, value_name = "FOLDER")]
    inside: Option<PathBuf>,
    /// Print one JSON object for a program
    #[arg(long)]
    json: bool,
}

pub fn run(args: &Args) -> ExitCode {
    let inside = args.inside.as_deref();
    let open = || {
        let (a, b) = (
            sources::one(&args.a, inside)?,
            sources::one(&args.b, inside)?,
        );
        let comparison = compare(&a.dir, &b.dir)?;
        Ok((a, b, comparison))
    };
    let (a, b, comparison) = match open() {
        Ok(read) => read,
        Err::<_, ScanError>(error) => {
            shown::complain(&error);
            return exit::NOT_DQLITE.into();
        }
    };
    let (a, b) = (a.name(), b.name());
    for (name, side) in [(&a, &comparison.a), (&b, &comparison.b)] {
        if side.verdict == Verdict::NotDqlite {
            shown::complain(&format!("{name} is not a dqlite directory"));
            return exit::NOT_DQLITE.into();
        }
    }
    let text = if args.json {
        match output::json(&comparison) {
            Ok(json) => json,
            Err(error) => {
                shown::complain(&error);
                return exit::NOT_DQLITE.into();
            }
        }
    } else {
        text(&a, &b, &comparison)
    };
    shown::print(&text);
    match comparison.relation {
        Relation::Same => ExitCode::SUCCESS,
        Relation::AAhead | Relation::BAhead => exit::AHEAD.into(),
        Relation::Diverged | Relation::Unconnected => exit::DIVERGED.into(),
    }
}

/// Formats the comparison as human-readable text.
fn text(a: &str, b: &str, comparison: &Comparison) -> String {
    let mut text = String::new();
    let mut line = |label: &str, words: String| text += &format!("{label:<10}{words}\n");
    line("A", side(a, &comparison.a));
    line("B", side(b, &comparison.b));
    line(
        "same",
        match (comparison.same, comparison.relation) {
            (Some(range), _) => format!("{range} (byte for byte)"),
            (None, Relation::Same) => "the snapshots (byte for byte)".to_owned(),
            (None, _) => "no entry that both still have in their segments".to_owned(),
        },
    );
    if let Some(divergence) = &comparison.divergence {
        line("diverged", parted(divergence));
    }
    for (label, range) in [
        ("only in A", comparison.only_a),
        ("only in B", comparison.only_b),
    ] {
        if let Some(range) = range {
            line(label, range.to_string());
        }
    }
    line("", String::new());
    text.truncate(text.trim_end().len());
    text + "\n\n" + conclusion(comparison)
}

fn side(name: &str, side: &Side) -> String {
    let log = |range: Option<IndexRange>| match range {
        Some(range) => format!("segments from index {}", range.first),
        None => "no segments with entries".to_owned(),
    };
    let snapshot = side.snapshot.map_or("no snapshot".to_owned(), |snapshot| {
        format!("snapshot at {}", snapshot.index)
    });
    format!(
        "{name}: {}; last entry index {}, term {}; {snapshot}, {}",
        super::words(side.verdict),
        side.last_index,
        side.last_term,
        log(side.log)
    )
}

fn parted(divergence: &Divergence) -> String {
    let outline = |entry: &EntryHeader| {
        format!(
            "a {} of term {}, {} bytes",
            entry.kind, entry.term, entry.size
        )
    };
    let (a, b) = (outline(&divergence.a), outline(&divergence.b));
    let note = if a == b { ", with other content" } else { "" };
    format!("at index {}: A has {a}; B has {b}{note}", divergence.index)
}

fn conclusion(comparison: &Comparison) -> &'static str {
    match comparison.relation {
        Relation::Same => "Both hold the same.\n",
        Relation::AAhead => "A is ahead: it has all that B has, and more.\n",
        Relation::BAhead => "B is ahead: it has all that A has, and more.\n",
        Relation::Diverged => {
            "SPLIT: each holds writes that the other one lacks, and they cannot be merged. Keep both; one of them \
             can be put into service.\n"
        }
        Relation::Unconnected => {
            "CANNOT TELL: the older entries of one were compacted into its snapshot, and the other ends before \
             that. A higher index alone proves nothing. Compare with a copy that reaches further back.\n"
        }
    }
}
