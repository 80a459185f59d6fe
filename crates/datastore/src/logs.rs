//! Reads raft's state from its own files: how far a database's log reaches, who votes by its last configuration, and
//! whether one log has entries that another one lacks.
//!
//! An epoch's number says who was meant to be the voter. Only raft says who is: k8s-dqlite hands its role over to the
//! spare when it is asked to stop, and from then on writes are acknowledged from a disk that is not replicated.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use two_node_ha_dqlite::{self as dqlite, LogTail, Position, Relation, TailCache, Verdict};
use two_node_ha_planner::observation::{End, Log, LogRelation, Voters};

/// A database's raft log on the volume, and how the logs from the nodes' own disks compare with it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ComparedLogs {
    pub log: Log,
    /// How this node's own log relates to the volume's.
    pub own: LogRelation,
    /// How the peer's log relates to the volume's, if it was fetched.
    pub fetched: Option<LogRelation>,
}

/// Reads logs and caches the results, so that the next read costs only what has changed.
#[derive(Debug, Default)]
pub struct LogReader {
    tails: HashMap<PathBuf, TailCache>,
    relations: HashMap<PathBuf, (LogEnds, LogRelation)>,
}

/// The ends of two logs.
type LogEnds = (Option<End>, Option<End>);

impl LogReader {
    /// Reads the log in a raft directory. `me` is this node's id in the database.
    pub fn log(&mut self, raft: &Path, me: Option<u64>) -> Log {
        if !raft.is_dir() {
            self.tails.remove(raft);
            return Log::None;
        }
        let cache = self.tails.entry(raft.to_path_buf()).or_default();
        match dqlite::tail(raft, cache) {
            Ok(LogTail::Nothing) => Log::None,
            Ok(LogTail::Damaged(why)) => Log::Unreadable(format!("{}: {why}", raft.display())),
            Ok(LogTail::Tail(tail)) => Log::Ends(End {
                last: tail.last,
                voters: Voters {
                    here: tail.voters.iter().any(|id| Some(*id) == me),
                    elsewhere: tail.voters.iter().any(|id| Some(*id) != me),
                },
            }),
            Err(error) => Log::Unreadable(error.to_string()),
        }
    }

    /// Reads the volume's log and compares it with this node's own, and with the peer's if that was fetched. `me` is
    /// this node's id in the database.
    pub fn compare_all(
        &mut self,
        volume: &Path,
        (own, fetched): (&Path, Option<&Path>),
        me: Option<u64>,
    ) -> ComparedLogs {
        let log = self.log(volume, me);
        let of_own = self.log(own, me);
        let own = self.relation((volume, &log), (own, &of_own), |voters| voters.here);
        let fetched = fetched.map(|peer| {
            let of_peer = self.log(peer, me);
            // `Voters` is relative to this node, so the peer's vote shows as `elsewhere`.
            self.relation((volume, &log), (peer, &of_peer), |voters| voters.elsewhere)
        });
        ComparedLogs { log, own, fetched }
    }

    /// How the log in `other` relates to the volume's. `itself` tests whether the node that owns `other` is a voter.
    ///
    /// The logs are compared byte by byte only if `other` has a higher last index or names its owner as a voter.
    /// Otherwise it cannot contain a write that the volume lacks, and a comparison could mislead: a spare rebuilt from
    /// a bundle has an old log, whose first entries the volume may have compacted away.
    fn relation(
        &mut self,
        volume: (&Path, &Log),
        other: (&Path, &Log),
        itself: fn(&Voters) -> bool,
    ) -> LogRelation {
        let end = match other.1 {
            Log::None => return LogRelation::Within,
            // An unreadable log matters only if the volume names its owner as a voter, because only a voter accepts
            // writes. The exception is this node as the sole voter: its writes went to the volume.
            Log::Unreadable(why) => {
                return match volume.1.end() {
                    Some(end) if itself(&end.voters) && !end.voters.only_here() => {
                        LogRelation::Unknown(why.clone())
                    }
                    Some(_) | None => LogRelation::Within,
                };
            }
            Log::Ends(end) => end,
        };
        let further = |of: &End| end.last.index > of.last.index;
        if !itself(&end.voters) && !volume.1.end().is_none_or(further) {
            return LogRelation::Within;
        }
        let ends = (volume.1.end().cloned(), Some(end.clone()));
        match self.relations.get(other.0) {
            Some((seen, relation)) if *seen == ends => relation.clone(),
            Some(_) | None => {
                let relation = compare(volume.0, other.0);
                let known = (ends, relation.clone());
                self.relations.insert(other.0.to_path_buf(), known);
                relation
            }
        }
    }
}

/// Compares two logs byte by byte, and changes neither.
pub fn compare(volume: &Path, other: &Path) -> LogRelation {
    let comparison = match dqlite::compare(volume, other) {
        Ok(comparison) => comparison,
        Err(error) => return LogRelation::Unknown(error.to_string()),
    };
    let position = |side: &dqlite::Side| Position {
        term: side.last_term,
        index: side.last_index,
    };
    match (comparison.relation, comparison.only_b) {
        (Relation::Same | Relation::AAhead, _) => LogRelation::Within,
        (Relation::BAhead, Some(_)) if matches!(comparison.b.verdict, Verdict::Lossy(_)) => {
            LogRelation::Unknown(format!(
                "{} is damaged; see `two-node-ha raft verify`",
                other.display()
            ))
        }
        (Relation::BAhead, Some(range)) => LogRelation::Ahead {
            first: range.first,
            last: range.last,
        },
        (Relation::BAhead, None) => LogRelation::Within,
        (Relation::Diverged | Relation::Unconnected, _) => LogRelation::Diverged {
            volume: position(&comparison.a),
            other: position(&comparison.b),
            at: comparison.divergence.map(|divergence| divergence.index),
        },
    }
}
