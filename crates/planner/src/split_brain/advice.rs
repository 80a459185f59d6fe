//! Advice on which node's data to keep, with the reasons; or why there is none.
//!
//! Only conclusive facts count: one side has lost its data, has written nothing to the databases, or has every entry of
//! the other side. The length of a log does not show whose writes are worth more. The length is displayed, but not
//! considered.

use serde::Serialize;
use two_node_ha_dqlite::{FingerprintComparison, Relation as LogOrder, compare_fingerprints};

use super::generation::{Relation, compare};
use super::plan::healed;
use super::side::{Disk, Link, Log, Side};
use crate::Database;

/// Two sides, compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct SideComparison {
    /// The relation of the two copies by DRBD's rules; `None` if an identifier is not known.
    pub relation: Option<Relation>,
    /// The relation of the two logs of each database.
    pub logs: Vec<(Database, Logs)>,
    /// Which node's data to keep.
    pub advice: Advice,
}

/// The two logs of one database, compared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Logs {
    /// The logs were compared entry by entry.
    Compared(FingerprintComparison),
    /// One of the logs cannot be read, for this reason.
    Unknown(String),
}

/// Which node's data to keep.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "verdict")]
pub enum Advice {
    /// There is no split brain.
    None {
        /// The reasons for ruling out a split brain.
        reasons: Vec<String>,
    },
    /// Keep this node's data.
    Keep {
        /// The node's name.
        node: String,
        /// Why its data should be kept.
        reasons: Vec<String>,
    },
    /// Nothing shows which data to keep.
    CannotTell {
        /// Why that cannot be decided.
        reasons: Vec<String>,
    },
}

/// Compares two sides, and advises which one to keep.
#[must_use]
pub fn advise(a: &Side, b: &Side) -> SideComparison {
    let relation = match (&a.generation, &b.generation) {
        (Ok(a), Ok(b)) => Some(compare(a, b)),
        _ => None,
    };
    let logs: Vec<_> = Side::databases(&[a, b])
        .map(|database| (database, logs(a, b, database)))
        .collect();
    let advice = no_split_brain(a, b, relation).unwrap_or_else(|| weigh(a, b, &logs));
    SideComparison {
        relation,
        logs,
        advice,
    }
}

fn logs(a: &Side, b: &Side, database: Database) -> Logs {
    let of = |side: &Side| {
        let unknown = || Log::Unknown("nothing is known about it".into());
        side.logs.get(&database).cloned().unwrap_or_else(unknown)
    };
    match (of(a), of(b)) {
        (Log::Unknown(why), _) => Logs::Unknown(format!("{}: {why}", a.node)),
        (_, Log::Unknown(why)) => Logs::Unknown(format!("{}: {why}", b.node)),
        (Log::Read(first), Log::Read(second)) => {
            Logs::Compared(compare_fingerprints(&first, &second))
        }
    }
}

fn no_split_brain(a: &Side, b: &Side, relation: Option<Relation>) -> Option<Advice> {
    let none = |reason: String| {
        Some(Advice::None {
            reasons: vec![reason],
        })
    };
    if healed(a, b) {
        return none("the nodes are connected, and both copies are current".into());
    }
    if [a, b].iter().any(|side| side.link == Link::Resyncing) {
        return none("the nodes are connected, and one copy is being overwritten".into());
    }
    let only = |ahead: &Side, behind: &Side| {
        none(format!(
            "{} has all that {} has: DRBD brings {} up to date once they are connected",
            ahead.node, behind.node, behind.node
        ))
    };
    match relation {
        Some(Relation::Same) => none("both copies are of the same generation".into()),
        Some(Relation::FirstAhead) => only(a, b),
        Some(Relation::SecondAhead) => only(b, a),
        None if a.evidence.is_empty() && b.evidence.is_empty() => {
            none("DRBD has called no handler for a split brain".into())
        }
        Some(Relation::SplitBrain | Relation::Unrelated) | None => None,
    }
}

fn weigh(a: &Side, b: &Side, logs: &[(Database, Logs)]) -> Advice {
    let (mut for_a, mut for_b) = (reasons_to_keep(a, b), reasons_to_keep(b, a));
    match complete_side(logs) {
        Some(LogOrder::AAhead) => for_a.push(holds_all(a, b)),
        Some(LogOrder::BAhead) => for_b.push(holds_all(b, a)),
        _ => {}
    }
    let keep = |side: &Side, reasons: Vec<String>| Advice::Keep {
        node: side.node.clone(),
        reasons,
    };
    match (for_a.is_empty(), for_b.is_empty()) {
        (false, true) => keep(a, for_a),
        (true, false) => keep(b, for_b),
        (false, false) => Advice::CannotTell {
            reasons: for_a.into_iter().chain(for_b).collect(),
        },
        (true, true) => Advice::CannotTell {
            reasons: vec![format!(
                "both nodes have written to their copy, and nothing shows whose writes are worth more: compare what \
                 {} and {} have done since they lost each other",
                a.node, b.node
            )],
        },
    }
}

/// The side that has every entry of both databases, if one has; [`LogOrder::Same`] if both have.
fn complete_side(logs: &[(Database, Logs)]) -> Option<LogOrder> {
    let mut all = LogOrder::Same;
    for (_, logs) in logs {
        let Logs::Compared(parting) = logs else {
            return None;
        };
        all = match (all, parting.relation) {
            (all, LogOrder::Same) => all,
            (LogOrder::Same | LogOrder::AAhead, LogOrder::AAhead) => LogOrder::AAhead,
            (LogOrder::Same | LogOrder::BAhead, LogOrder::BAhead) => LogOrder::BAhead,
            (
                _,
                LogOrder::AAhead | LogOrder::BAhead | LogOrder::Diverged | LogOrder::Unconnected,
            ) => {
                return None;
            }
        };
    }
    Some(all)
}

fn holds_all(ahead: &Side, behind: &Side) -> String {
    format!(
        "the databases on {} hold every entry of those on {}, and more",
        ahead.node, behind.node
    )
}

/// The reasons to keep `side` and not `other`.
fn reasons_to_keep(side: &Side, other: &Side) -> Vec<String> {
    let mut reasons = Vec::new();
    let whole = |side: &Side| matches!(side.disk, Disk::UpToDate | Disk::Consistent);
    if whole(side) && !whole(other) {
        reasons.push(format!(
            "the copy of {} is not intact ({})",
            other.node, other.summary
        ));
    }
    if let (Some(mine), Some(theirs)) = (&side.volume, &other.volume) {
        if mine.owner == side.node && theirs.owner == side.node && theirs.epoch <= mine.epoch {
            reasons.push(format!(
                "the databases on the copy of {} still belong to {} (epoch {}): {} has never taken \
             them over, and so has written nothing to them",
                other.node, side.node, theirs.epoch, other.node
            ));
        }
    }
    reasons
}
