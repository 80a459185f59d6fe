//! `two-node-ha split-brain show`.

use std::fmt::Write as _;
use std::process::ExitCode;

use serde::Serialize;
use two_node_ha_config::VolumeKind;
use two_node_ha_dqlite::{FingerprintComparison, IndexRange, Relation as Order};
use two_node_ha_planner::observation::{Known, Mount};
use two_node_ha_planner::split_brain::advice::{Advice, Logs, SideComparison, advise};
use two_node_ha_planner::split_brain::generation::Relation;
use two_node_ha_planner::split_brain::{Cluster, Log, Side};
use two_node_ha_site::VolumeSite;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::{exit, output};

use super::{VolumeSelection, peer_side};

/// Arguments of `show`.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    selection: VolumeSelection,
}

/// The version of the JSON. New fields do not raise it.
const VERSION: u32 = 1;

/// The JSON of `--json`.
#[derive(Serialize)]
struct Shown<'a> {
    format: u32,
    sides: Vec<&'a Side>,
    /// Why the peer's side is missing.
    silent: Option<&'a str>,
    /// Whether the peer's side is the one recorded when the split brain was detected, because the live query failed.
    earlier: bool,
    comparison: Option<&'a SideComparison>,
}

/// Prints both sides. Exit 0 when there is no split brain, 3 when there is one, 4 when the other
/// node cannot be asked.
pub fn run(args: &Args) -> Result<ExitCode, Failure> {
    let (site, has_databases) = (args.selection.site()?, !args.selection.storage);
    let mut here = site.pair.agent().side(site.kind, has_databases)?;
    let (mut there, silent) = match peer_side(&site, has_databases) {
        Ok(side) => (Some(side), None),
        Err(why) => (earlier(&site).filter(|_| has_databases), Some(why)),
    };
    let mut comparison = there.as_ref().map(|there| advise(&here, there));
    if let Some(comparison) = comparison.as_mut().filter(|_| !has_databases) {
        comparison.logs.clear();
    }
    let code = code(comparison.as_ref(), silent.is_some());
    // Omit the per-entry checksums from the output: there are thousands, and only the comparison above needs them.
    for side in there.iter_mut().chain([&mut here]) {
        for log in side.logs.values_mut() {
            if let Log::Read(prints) = log {
                prints.entries.clear();
            }
        }
    }
    let sides: Vec<&Side> = [Some(&here), there.as_ref()]
        .into_iter()
        .flatten()
        .collect();
    if args.json {
        let shown = Shown {
            format: VERSION,
            sides,
            silent: silent.as_deref(),
            earlier: silent.is_some() && there.is_some(),
            comparison: comparison.as_ref(),
        };
        out!("{}", output::json(&shown)?);
    } else {
        out!("{}", describe(&sides, comparison.as_ref(), site.kind));
        if let Some(why) = &silent {
            outln!("\n{} cannot be asked now: {why}", site.peer.name);
            if there.is_some() {
                outln!("its details come from the evidence on this node");
            }
        }
    }
    Ok(code.into())
}

fn code(comparison: Option<&SideComparison>, silent: bool) -> u8 {
    match comparison.map(|c| &c.advice) {
        _ if silent => exit::UNFINISHED,
        None => exit::UNFINISHED,
        Some(Advice::None { .. }) => 0,
        Some(Advice::Keep { .. } | Advice::CannotTell { .. }) => exit::SPLIT,
    }
}

/// The peer's side as it was when the split brain was found.
fn earlier(site: &VolumeSite) -> Option<Side> {
    let unresolved = two_node_ha_evidence::unresolved(&site.paths.evidence()).ok()?;
    unresolved.into_iter().rev().find_map(|(_, evidence)| {
        let sides: Vec<Side> = evidence.sides?.known()?;
        sides.into_iter().find(|side| side.node == site.peer.name)
    })
}

fn describe(sides: &[&Side], comparison: Option<&SideComparison>, volume: VolumeKind) -> String {
    let mut text = String::new();
    let mut row = |label: &str, of: &dyn Fn(&Side) -> String| {
        let _ = write!(text, "{label:<12}");
        let cells: Vec<String> = sides.iter().map(|side| of(side)).collect();
        match cells.as_slice() {
            [one, other] => {
                let _ = writeln!(text, "{one:<36}  {other}");
            }
            cells => {
                let _ = writeln!(text, "{}", cells.join("  "));
            }
        }
    };
    row("", &|side| side.node.clone());
    row("drbd", &|side| side.summary.clone());
    row("generation", &|side| match &side.generation {
        Ok(generation) => format!("{:016X}", generation.current),
        Err(_) => "not known".into(),
    });
    row("since", &|side| match &side.generation {
        Ok(generation) if generation.bitmap != 0 => format!("{:016X}", generation.bitmap),
        Ok(_) | Err(_) => "-".into(),
    });
    row(volume.table(), &|side| match &side.mount {
        Mount::None => "not mounted".into(),
        Mount::ReadWrite => "mounted".into(),
        Mount::ReadOnly => "mounted READ-ONLY".into(),
        Mount::Foreign(what) => format!("{what} in its place"),
    });
    if volume == VolumeKind::Datastore {
        row("role", &|side| {
            if side.held { "voter" } else { "not the voter" }.into()
        });
        row("databases", &|side| match &side.volume {
            Some(owned) => format!("of {}, epoch {}", owned.owner, owned.epoch),
            None => "not known".into(),
        });
        for database in Side::databases(sides) {
            row(database.name(), &|side| match side.logs.get(&database) {
                Some(Log::Read(prints)) => {
                    format!("to index {}, term {}", prints.last_index, prints.last_term)
                }
                _ if !database.is_dqlite() => "not compared".into(),
                Some(Log::Unknown(_)) | None => "cannot be read now".into(),
            });
        }
    }
    row("pacemaker", &|side| match &side.cluster {
        Cluster::Absent => "does not run".into(),
        Cluster::Silent(_) => "does not answer".into(),
        Cluster::Here { banned: None } => "runs".into(),
        Cluster::Here { banned: Some(node) } => format!("runs; does not promote {node}"),
    });
    row("evidence", &|side| match side.evidence.len() {
        0 => "none".into(),
        1 => "1 file".into(),
        n => format!("{n} files"),
    });
    row("resolving", &|side| match &side.resolution {
        Known::Absent => "no".into(),
        Known::Present(noted) => format!("yes, keeps {}", noted.winner),
        Known::Unreadable(_) => "its record cannot be read".into(),
    });
    if let Some(comparison) = comparison {
        conclude(&mut text, sides, comparison, volume);
    }
    text
}

fn conclude(text: &mut String, sides: &[&Side], comparison: &SideComparison, volume: VolumeKind) {
    let [a, b] = sides else { return };
    let _ = writeln!(text);
    let relation = match comparison.relation {
        None => "cannot be determined from the identifiers".to_owned(),
        Some(Relation::Same) => "the same".into(),
        Some(Relation::FirstAhead) => format!("{} is ahead", a.node),
        Some(Relation::SecondAhead) => format!("{} is ahead", b.node),
        Some(Relation::SplitBrain) => "each has writes that the other lacks".into(),
        Some(Relation::Unrelated) => "never were copies of each other".into(),
    };
    let _ = writeln!(text, "{:<12}{relation}", "copies");
    for (database, logs) in &comparison.logs {
        let words = match logs {
            Logs::Unknown(why) => format!("not compared: {why}"),
            Logs::Compared(parting) => parted(parting, &a.node, &b.node),
        };
        let _ = writeln!(text, "{:<12}{words}", database.name());
    }
    let _ = writeln!(text);
    let (headline, reasons) = match &comparison.advice {
        Advice::None { reasons } => ("no split brain".to_owned(), reasons),
        Advice::Keep { node, reasons } => (format!("keep {node}"), reasons),
        Advice::CannotTell { reasons } => ("cannot tell which node to keep".into(), reasons),
    };
    let _ = writeln!(text, "{headline}");
    for reason in reasons {
        let _ = writeln!(text, "  {reason}");
    }
    let keep = match &comparison.advice {
        Advice::None { .. } => {
            let Some(noted) = a.noted().or(b.noted()) else {
                return;
            };
            let _ = writeln!(text, "  its resolution is not finished yet:");
            &noted.winner
        }
        Advice::Keep { node, .. } => node,
        Advice::CannotTell { .. } => "NODE",
    };
    let _ = writeln!(
        text,
        "  {} --keep {keep}",
        volume.command("split-brain resolve")
    );
}

fn parted(parting: &FingerprintComparison, a: &str, b: &str) -> String {
    let only = |range: &Option<IndexRange>, node: &str| {
        range.map_or_else(
            || format!("nothing on {node} alone"),
            |range| format!("on {node} alone {range}"),
        )
    };
    let apart = format!("{}; {}", only(&parting.only_a, a), only(&parting.only_b, b));
    match (parting.relation, parting.differs) {
        (Order::Same, _) => "the same on both".into(),
        (Order::Unconnected, _) => "too far apart to be compared".into(),
        (Order::Diverged, Some(index)) => format!("diverged at index {index}: {apart}"),
        (Order::AAhead | Order::BAhead | Order::Diverged, _) => apart,
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::split_brain::side::Link;

    use super::*;

    #[test]
    fn equal_copies_name_the_command_that_finishes_a_recorded_resolution() {
        let answers = include_str!(
            "../../../../../crates/protocol/tests/fixtures/v1/control-responses.jsonl"
        );
        let mut side: Side = serde_json::from_str(answers.lines().nth(1).unwrap()).unwrap();
        side.link = Link::Connected;
        let shown = |side: &Side| {
            describe(
                &[side, side],
                Some(&advise(side, side)),
                VolumeKind::Datastore,
            )
        };
        let text = shown(&side);
        assert!(text.ends_with("resolve --keep haone\n"), "{text}");
        side.resolution = Known::Absent;
        let text = shown(&side);
        assert!(text.ends_with("both copies are current\n"), "{text}");
    }
}
