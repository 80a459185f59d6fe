//! Invariant I5: a node neither takes over nor stays the voter while another disk has log entries that the volume
//! lacks.
//!
//! When k8s-dqlite is asked to stop, it hands the voter role to the spare, whose disk is not replicated. raft's own
//! files show this: the last configuration on the volume names the other node as a voter, and that node's log continues
//! where the volume's ends. Such a log is the newer one, and the next epoch adopts it. If the two logs have diverged,
//! only an operator can choose between them.

use two_node_ha_config::Config;

use super::{Decision, State, Step};
use crate::Database;
use crate::observation::{Asked, Contents, Directories, End, Log, LogRelation, Observation};
use crate::record::{Epoch, Phase};
use crate::report::Report;

/// The result of comparing the volume's logs with the logs on the nodes' own disks.
#[derive(Debug)]
pub(super) enum Evidence {
    /// The volume has every acknowledged write.
    Complete,
    /// Another log continues the volume's, and is available to be adopted. Contains the reason.
    Continued(String),
    /// More information is needed, or this node must not continue. Contains the decision to return.
    Not(Box<Decision>),
}

/// Evaluates the logs of both databases.
pub(super) fn weigh(o: &Observation, config: &Config, epoch: &Epoch) -> Evidence {
    for (database, d) in &o.databases {
        if let Log::Unreadable(why) = &d.volume_log {
            return not(damaged(o, config, *database, why));
        }
    }
    let mut continued = Vec::new();
    for (database, d) in &o.databases {
        // A missing database is reported where the directories are checked.
        let Some(end) = d.volume_log.end() else {
            continue;
        };
        if let Some(blocked) = check_length(*database, end, epoch) {
            return not(blocked);
        }
        match judge_own(*database, &d.own) {
            Ok(words) => continued.extend(words),
            Err(blocked) => return Evidence::Not(blocked),
        }
        match judge_peer(o, epoch, *database, d, end) {
            Ok(words) => continued.extend(words),
            Err(decision) => return Evidence::Not(decision),
        }
    }
    if continued.is_empty() {
        Evidence::Complete
    } else {
        Evidence::Continued(continued.join("; "))
    }
}

/// Blocks if the datastore on the mounted volume is missing, incomplete or damaged, as far as an observation shows.
#[must_use]
pub fn check_datastore(o: &Observation, config: &Config, epoch: &Epoch) -> Option<Decision> {
    let database = config.k8s.datastore();
    let d = o.databases.get(&database)?;
    let lacking = |why: &str| {
        let reason = format!("{database} on the volume is damaged: {why}");
        Some(Decision::blocked(
            reason,
            "nothing is started on it; see two-node-ha-runbook(7), \"A database is damaged\"",
        ))
    };
    match (&d.volume, &d.volume_log) {
        (_, Log::Unreadable(why)) => Some(damaged(o, config, database, why)),
        (Contents::Database, log) => check_length(database, log.end()?, epoch),
        (Contents::Trap(why), _) => lacking(why),
        _ => lacking(&format!(
            "{} has no database",
            config.volume.mount_point.join(database.name()).display()
        )),
    }
}

/// Blocks because the database on the volume is damaged, and could not be repaired without loss.
fn damaged(o: &Observation, config: &Config, database: Database, why: &str) -> Decision {
    let mut dir = config.volume.mount_point.join(database.name());
    dir.extend(database.raft_below());
    let dir = dir.display();
    Decision::blocked(
        format!("{database} on the volume is damaged: {why}"),
        format!(
            "a damaged database is not recovered. `two-node-ha raft verify {dir}` says what is lost; `two-node-ha \
             raft repair --dry-run {dir}` shows the repair and its cost, with `--source OTHER` for each copy that \
             may have what is missing ({}'s, .two-node-ha/before-epoch-N on the volume, a backup). To repair it, \
             replace --dry-run with --yes; add --offered if it offers a lossless repair that is the right one, or \
             --allow-loss if entries have to be given up. This node then continues automatically; see \
             two-node-ha-runbook(7), \"A database is damaged\"",
            o.peer
        ),
    )
}

/// Blocks if the volume's log ends before an index that it had already reached.
fn check_length(database: Database, end: &End, epoch: &Epoch) -> Option<Decision> {
    let confirmed = epoch.confirmed.get(&database)?;
    (end.last.index < confirmed.index).then(|| {
        Decision::blocked(
            format!(
                "the log of {database} on the volume ends at index {}, and had reached index {} when \
                 its voter was last confirmed: some of it is gone",
                end.last.index, confirmed.index
            ),
            "do not start anything here. `two-node-ha raft verify` on the directory shows more; the other node's \
             copy and the copies in .two-node-ha/before-epoch-N on the volume may have what is missing; see \
             two-node-ha-runbook(7), \"A database is damaged\"",
        )
    })
}

type Judgement = Result<Option<String>, Box<Decision>>;

/// Judges the log in this node's own spare directory.
fn judge_own(database: Database, own: &LogRelation) -> Judgement {
    let whose = format!("the log of {database} in this node's own directory");
    judge(
        own,
        &whose,
        &format!("/var/lib/two-node-ha/spare/{database}"),
    )
}

/// Judges a log by its relation to the volume's. Returns a reason if the log continues the volume's and is to be
/// adopted, and blocks if the two have diverged or cannot be compared.
fn judge(relation: &LogRelation, whose: &str, place: &str) -> Judgement {
    match relation {
        LogRelation::Within => Ok(None),
        LogRelation::Ahead { first, last } => Ok(Some(format!(
            "{whose} continues from the volume's ({})",
            entries(*first, *last)
        ))),
        LogRelation::Diverged { volume, other, at } => Err(Box::new(diverged(
            whose,
            (volume.index, other.index, *at),
            place,
        ))),
        LogRelation::Unknown(why) => Err(Box::new(incomparable(whose, why))),
    }
}

/// Judges the peer's log, if the peer's report or raft suggests that it has more than the volume's.
fn judge_peer(
    o: &Observation,
    epoch: &Epoch,
    database: Database,
    d: &Directories,
    end: &End,
) -> Judgement {
    let report = match &o.peer_report {
        Asked::Answer(report) => Some(report),
        Asked::NotYet | Asked::Silent(_) => None,
    };
    let by_report = report.is_some_and(|report| may_have_more(report, epoch, database, end));
    let by_raft = end.voters.elsewhere && expected_here(o, epoch, database);
    if !by_report && !by_raft {
        return Ok(None);
    }
    let peer = &o.peer;
    let suspicion = if by_raft {
        format!(
            "raft's last configuration on the volume makes {peer} a voter of {database}: the role was handed over, \
             and later writes are on {peer}'s own disk"
        )
    } else {
        format!("{peer} reports a log of {database} that goes further than the volume's")
    };
    let whose = format!("{peer}'s log of {database}");
    // The peer's databases stop before their logs are fetched. A running one may write more.
    let running = report.is_none_or(|report| report.datastore_running) && !o.peer_stopped;
    match (&d.fetched, report) {
        (Some(relation), _) if o.peer_logs_fetched || report.is_none() => judge(
            relation,
            &whose,
            &format!(".two-node-ha/peer-log-{peer} on the volume"),
        ),
        (_, Some(_)) if running => Err(Box::new(Decision::act(
            State::PrimaryPrep,
            vec![Step::StopPeer, Step::FetchLogs],
            suspicion,
        ))),
        (_, Some(_)) => Err(Box::new(Decision::act(
            State::PrimaryPrep,
            vec![Step::FetchLogs],
            suspicion,
        ))),
        (_, None) if o.peer_report == Asked::NotYet => Err(Box::new(Decision::act(
            State::PrimaryPrep,
            vec![Step::AskPeer],
            suspicion,
        ))),
        // The peer has just confirmed stopping its databases, so it is alive. Wait for the retry timer rather than
        // asking again in a tight loop.
        (_, None) if o.peer_stopped => Err(Box::new(Decision::wait(
            State::PrimaryPrep,
            format!("{suspicion}, and {peer}, which has stopped its databases, does not answer now"),
        ))),
        (_, None) => Err(Box::new(
            Decision::blocked(
                format!("{suspicion}, and {peer} does not answer"),
                format!(
                    "start {peer} and its agent: its log is fetched, and the voter continues from it. If its disk \
                     is permanently lost, what was written there after index {} is lost with it: `two-node-ha raft \
                     give-up {peer}` accepts that loss, and then this node continues without those entries; see \
                     two-node-ha-runbook(7), \"The role was handed over\"",
                    end.last.index
                ),
            )
            .only_here(),
        )),
    }
}

/// Whether raft on the volume should name this node as the voter of the database.
fn expected_here(o: &Observation, epoch: &Epoch, database: Database) -> bool {
    match epoch.expected_voter(database) {
        Some(node) => node == o.node,
        // Records from older versions do not name the voter of a database that awaits recovery. Assume the previous
        // owner: the node that does not own this epoch.
        None => epoch.owner != o.node,
    }
}

/// Whether the peer's own log may have entries that the volume lacks. Logs from epochs before the database's last
/// recovery are ignored, because that recovery adopted their entries.
fn may_have_more(report: &Report, epoch: &Epoch, database: Database, end: &End) -> bool {
    let since = match epoch.phase(database) {
        Phase::Done => epoch.epoch,
        // The epoch of the last recovery is unknown, so consider logs of any epoch.
        Phase::Pending if epoch.carries.contains_key(&database) => 0,
        Phase::Pending => epoch.epoch.saturating_sub(1),
    };
    report.logs.get(&database).is_some_and(|there| {
        there.epoch >= since && (there.end.voters.here || there.end.last.index > end.last.index)
    })
}

/// Whether another log may have writes that the volume lacks: raft has made the peer a voter in place of this node, the
/// peer reports a longer log, or this node's own log has more.
pub(super) fn may_lack_writes(o: &Observation, epoch: &Epoch) -> bool {
    o.databases.iter().any(|(database, d)| {
        let Some(end) = d.volume_log.end() else {
            return false;
        };
        let by_report = matches!(&o.peer_report, Asked::Answer(report)
            if may_have_more(report, epoch, *database, end));
        let by_raft = end.voters.elsewhere && expected_here(o, epoch, *database);
        by_report || by_raft || d.own != LogRelation::Within
    })
}

/// The first database whose log in this node's spare directory names this node as a voter, with the end of that log.
pub(super) fn voter_off_the_volume(o: &Observation) -> Option<(Database, &End)> {
    o.databases.iter().find_map(|(database, d)| {
        let end = d.spare_log.end()?;
        end.voters.here.then_some((*database, end))
    })
}

fn diverged(whose: &str, (volume, other, at): (u64, u64, Option<u64>), place: &str) -> Decision {
    let where_ = match at {
        Some(at) => format!("they differ from index {at} on"),
        None => "they have no entry in common".to_owned(),
    };
    Decision::blocked(
        format!(
            "{whose} and the volume's have diverged: the volume's ends at index {volume}, the other at {other}, and \
             {where_}. Both may hold acknowledged writes"
        ),
        format!(
            "neither log is chosen automatically. Compare them with `two-node-ha raft compare` (the other is in \
             {place}); `two-node-ha raft give-up NODE` gives one up; see two-node-ha-runbook(7), \"The logs have \
             diverged\""
        ),
    )
    .only_here()
}

fn incomparable(whose: &str, why: &str) -> Decision {
    Decision::blocked(
        format!("cannot determine whether {whose} has more than the volume's: {why}"),
        "`two-node-ha raft verify` and `raft compare` on the directories show more; see two-node-ha-runbook(7), \
         \"The logs have diverged\"",
    )
    .only_here()
}

fn entries(first: u64, last: u64) -> String {
    if first == last {
        format!("1 entry, index {first}")
    } else {
        format!(
            "{} entries, index {first} to {last}",
            last.saturating_sub(first).saturating_add(1)
        )
    }
}

fn not(decision: Decision) -> Evidence {
    Evidence::Not(Box::new(decision))
}
