//! The next step of a resolution, decided from both sides. Pure: no clock, no disk, no network.
//!
//! The plan is made anew after every step from fresh sides, so a crash at any point and a start on either node need no
//! special treatment. The loser's [`Resolution`](crate::record::Resolution) records what the sides do not show: the
//! protected copy with its generation, and that DRBD was ordered to discard.
//!
//! The order, and why:
//!
//! 1. Both nodes record the resolution, the loser first.
//! 2. A constraint of our own keeps Pacemaker from promoting the loser. Pacemaker then takes the volume away from the
//!    loser in its usual order (failover unit, file system, promotion), as in a planned move. DRBD stays up there. A
//!    stand-by would stop DRBD itself, and a maintenance mode would leave the services running.
//! 3. The loser disconnects, so that nothing changes its data any more. Then the protected copy is made.
//! 4. Both nodes forget the epochs that exist on the loser only. Until then the winner's volume counts as the older
//!    copy, and its voter fails to start. The loser is last, and has Pacemaker try that voter again.
//! 5. The loser connects with `--discard-my-data`, and the winner connects. DRBD overwrites the loser's data.
//! 6. Once both copies are equal, the constraint is removed, and both nodes forget the resolution.

use serde::{Deserialize, Serialize};
use two_node_ha_config::VolumeKind;

use super::generation::{Relation, compare};
use super::side::{Cluster, Disk, Link, Side};
use crate::observation::{Known, Mount, Role};
use crate::record::Resolution;

/// The operator's options for a resolution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    /// The volume that is meant.
    pub volume: VolumeKind,
    /// Whether the loser's data may be given up without a protected copy.
    pub without_copy: bool,
}

/// One of the two nodes of a resolution.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum On {
    /// The node whose data is kept.
    Winner,
    /// The node whose data is given up.
    Loser,
}

/// A step that one node takes on itself. Each step is idempotent.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Step {
    /// Record the resolution.
    Begin,
    /// Keep Pacemaker from promoting the loser.
    // The serialised name must stay, because the peer may run the previous version. This also applies to `unban`.
    #[serde(rename = "bar")]
    Ban,
    /// Make DRBD secondary, if no Pacemaker does it.
    Demote,
    /// Disconnect DRBD.
    Disconnect,
    /// Make a protected copy of this node's data.
    Copy,
    /// Forget the epochs above this one. On the loser, also let Pacemaker retry the winner's voter.
    Forget(u64),
    /// Record that this node's data is given up, and connect with `--discard-my-data`.
    Discard,
    /// Connect DRBD.
    Connect,
    /// Let Pacemaker promote the loser again.
    #[serde(rename = "unbar")]
    Unban,
    /// Let Pacemaker retry what failed meanwhile, and forget the resolution.
    Finish,
}

impl Step {
    /// Whether a change of Pacemaker's request may interrupt the step, which is then retried. Such steps can be slow or
    /// hang on an external program, and leave nothing half done.
    #[must_use]
    pub fn gives_way(&self) -> bool {
        match self {
            Self::Ban | Self::Copy | Self::Forget(_) | Self::Unban | Self::Finish => true,
            // These steps only change DRBD's state and the records.
            Self::Begin | Self::Demote | Self::Disconnect | Self::Discard | Self::Connect => false,
        }
    }

    /// Describes the step for people, with the node that takes it.
    #[must_use]
    pub fn describe(&self, node: &str, loser: &str) -> String {
        match self {
            Self::Begin => format!("record on {node} that the data of {loser} is discarded"),
            Self::Ban => format!("keep Pacemaker from promoting {loser}"),
            Self::Demote => format!("make DRBD secondary on {node}"),
            Self::Disconnect => format!("disconnect DRBD on {node}"),
            Self::Copy => format!("copy the data of {node}"),
            Self::Forget(epoch) => {
                format!("forget on {node} the epochs above {epoch}, which are discarded")
            }
            Self::Discard => format!("connect DRBD on {node}, discarding its data"),
            Self::Connect => format!("connect DRBD on {node}"),
            Self::Unban => format!("let Pacemaker promote {loser} again"),
            Self::Finish => format!("end the resolution on {node}"),
        }
    }
}

/// The next action of a resolution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// A node takes a step.
    Take(On, Step),
    /// Wait for the described condition.
    Wait(String),
    /// There is no split brain, or it is resolved.
    Done,
    /// A person has to help before the resolution can go on.
    Refuse {
        /// Why the resolution cannot go on.
        reason: String,
        /// The remedy, for that person.
        remedy: String,
    },
}

fn refuse(reason: impl Into<String>, remedy: impl Into<String>) -> Next {
    Next::Refuse {
        reason: reason.into(),
        remedy: remedy.into(),
    }
}

/// Whether both copies are equal, and both nodes report that.
#[must_use]
pub fn healed(a: &Side, b: &Side) -> bool {
    let whole = |side: &Side| side.link == Link::Connected && side.disk == Disk::UpToDate;
    whole(a) && whole(b)
}

/// The next step of replacing the loser's data by the winner's.
#[must_use]
pub fn next(winner: &Side, loser: &Side, order: &Order) -> Next {
    for side in [winner, loser] {
        if let Known::Unreadable(why) = &side.resolution {
            return refuse(
                format!("the record on {} cannot be read: {why}", side.node),
                "see two-node-ha-runbook(7), \"There is a split brain\"",
            );
        }
    }
    if healed(winner, loser) {
        return finish(winner, loser);
    }
    if let Some(next) = reversed(winner, loser, order.volume) {
        return next;
    }
    // A backup copy and the order to discard become invalid once the loser writes again.
    let noted = loser.noted().filter(|noted| !is_stale(noted, loser));
    if noted.is_none() {
        if let Some(next) = reason_not_to_begin(winner, loser) {
            return next;
        }
    }
    let Some(noted) = noted.filter(|noted| covers(noted, order)) else {
        return Next::Take(On::Loser, Step::Begin);
    };
    // Both nodes must record the same resolution id (`mark`), or the winner would accept delayed requests for an older
    // resolution. Older versions leave the id empty.
    let same = |own: &Resolution| own.mark == noted.mark || own.mark.is_empty();
    if !winner.noted().is_some_and(same) {
        return Next::Take(On::Winner, Step::Begin);
    }
    if let Some(next) = free_loser(winner, loser, order.volume) {
        return next;
    }
    if noted.discarding.is_some() {
        await_discard(winner, loser)
    } else {
        prepare(winner, loser, noted)
    }
}

/// Builds the resolution to send with a step, from the same sides that the step was planned on. The receiving node
/// compares it with its own record to reject stale requests. `fresh` generates the id of a new resolution.
#[must_use]
pub fn asked(
    winner: &Side,
    loser: &Side,
    (on, step): (On, &Step),
    order: &Order,
    fresh: impl FnOnce() -> String,
) -> Resolution {
    let seen = |side: &Side| side.noted().map_or_else(String::new, |n| n.mark.clone());
    let resolution = Resolution::new(&winner.node, &loser.node, order.without_copy);
    match (step, on) {
        (Step::Begin, On::Loser) => resolution.marked(&fresh()).over(&seen(loser)),
        // The loser records the resolution first, and the winner reuses its id.
        (Step::Begin, On::Winner) => {
            let loser_has = loser.noted().filter(|noted| noted.winner == winner.node);
            let mark = loser_has.map_or_else(fresh, |noted| noted.mark.clone());
            resolution.marked(&mark).over(&seen(winner))
        }
        (_, On::Loser) => resolution.marked(&seen(loser)),
        (_, On::Winner) => resolution.marked(&seen(winner)),
    }
}

/// The next action if a resolution in the opposite direction is recorded.
fn reversed(winner: &Side, loser: &Side, volume: VolumeKind) -> Option<Next> {
    for (on, side) in [(On::Loser, loser), (On::Winner, winner)] {
        let Some(noted) = side.noted().filter(|noted| noted.winner != winner.node) else {
            continue;
        };
        // The loser of that resolution is the winner of this one, and may be half overwritten.
        let discarding = winner
            .noted()
            .is_some_and(|own| own.discarding.is_some() && !is_stale(own, winner));
        return Some(if discarding {
            refuse(
                format!(
                    "a resolution that keeps {} has begun to discard the data of {}",
                    noted.winner, noted.loser
                ),
                format!(
                    "finish it: `{} --keep {}`",
                    volume.command("split-brain resolve"),
                    noted.winner
                ),
            )
        } else {
            Next::Take(on, Step::Begin)
        });
    }
    None
}

/// Why no resolution can begin, or not in this direction; `None` if one can.
fn reason_not_to_begin(winner: &Side, loser: &Side) -> Option<Next> {
    let connected = |side: &Side| matches!(side.link, Link::Connected | Link::Resyncing);
    if connected(winner) || connected(loser) {
        // The remains of an earlier resolution are cleared away once both copies are equal.
        let left = |side: &Side| {
            side.noted().is_some() || matches!(side.cluster, Cluster::Here { banned: Some(_) })
        };
        return Some(if left(winner) || left(loser) {
            Next::Wait("DRBD has connected the nodes by itself".into())
        } else {
            Next::Done
        });
    }
    let relation = match (&winner.generation, &loser.generation) {
        (Ok(a), Ok(b)) => Some(compare(a, b)),
        _ => None,
    };
    match relation {
        Some(Relation::SplitBrain) => {}
        Some(Relation::Unrelated) => {
            return Some(refuse(
                "the two copies never were copies of each other",
                "find out which disk is in which node before anything else",
            ));
        }
        Some(Relation::Same | Relation::FirstAhead | Relation::SecondAhead) => {
            return Some(refuse(
                "the nodes are not connected, but neither copy has writes that the other lacks: this is not a split \
                 brain",
                "`drbdadm connect` the resource on both nodes; DRBD knows what to do",
            ));
        }
        None if winner.evidence.is_empty() && loser.evidence.is_empty() => {
            let why = [winner, loser]
                .into_iter()
                .find_map(|side| side.generation.as_ref().err().map(|e| (side, e)));
            let why = why.map_or_else(String::new, |(side, e)| format!(" ({}: {e})", side.node));
            return Some(refuse(
                format!(
                    "cannot determine whether this is a split brain{why}, and DRBD has called no handler for one"
                ),
                "bring the resource up on both nodes (`drbdadm up`) and see what DRBD says",
            ));
        }
        // DRBD itself has reported a split brain.
        None => {}
    }
    if !matches!(winner.disk, Disk::UpToDate | Disk::Consistent) {
        return Some(refuse(
            format!(
                "the copy of {}, which is to be kept, is not intact ({})",
                winner.node, winner.summary
            ),
            format!("keep {}, or repair the disk of {}", loser.node, winner.node),
        ));
    }
    None
}

/// Whether the recorded resolution matches the operator's choice about a backup copy, or is past the point where that
/// choice matters.
fn covers(noted: &Resolution, order: &Order) -> bool {
    noted.discarding.is_some() || noted.copy.is_some() || noted.without_copy == order.without_copy
}

/// Whether the loser has written since its data was copied or given up. That is another split brain.
fn is_stale(noted: &Resolution, loser: &Side) -> bool {
    // A copy that is half overwritten has no writes of its own any more.
    if loser.disk != Disk::UpToDate {
        return false;
    }
    let Ok(now) = &loser.generation else {
        return false;
    };
    let other = |then: Option<u64>| then.is_some_and(|then| then != now.current);
    other(noted.discarding)
        || noted
            .copy
            .as_ref()
            .is_some_and(|copy| other(Some(copy.generation)) || copy.writes != loser.writes)
}

/// The next action until the loser is banned, and nothing uses its volume.
fn free_loser(winner: &Side, loser: &Side, volume: VolumeKind) -> Option<Next> {
    for (on, side) in [(On::Loser, loser), (On::Winner, winner)] {
        match &side.cluster {
            Cluster::Absent => {}
            Cluster::Silent(why) => {
                return Some(Next::Wait(format!(
                    "Pacemaker on {} does not answer: {why}",
                    side.node
                )));
            }
            Cluster::Here { .. } if !side.bans(&loser.node) => {
                return Some(Next::Take(on, Step::Ban));
            }
            Cluster::Here { .. } => {}
        }
    }
    if loser.link == Link::Down {
        return Some(refuse(
            format!("DRBD's resource is not up on {}", loser.node),
            "`drbdadm up` it, or start Pacemaker there",
        ));
    }
    if winner.link == Link::Down {
        return Some(refuse(
            format!("DRBD's resource is not up on {}", winner.node),
            "`drbdadm up` it, or start Pacemaker there",
        ));
    }
    if !loser.is_in_use() {
        return None;
    }
    Some(match (&loser.cluster, &loser.mount) {
        (Cluster::Here { .. }, _) => Next::Wait(format!(
            "Pacemaker is taking {volume} away from {}",
            loser.node
        )),
        (_, Mount::None) if !loser.held && loser.role == Role::Primary => {
            Next::Take(On::Loser, Step::Demote)
        }
        _ => refuse(
            format!(
                "{volume} is in use on {}, and Pacemaker does not run there",
                loser.node
            ),
            "stop the processes that use it and unmount it there, or start Pacemaker",
        ),
    })
}

/// The next action until the loser's data may be given up. Nothing uses the loser's volume by then.
fn prepare(winner: &Side, loser: &Side, noted: &Resolution) -> Next {
    if matches!(loser.link, Link::Connected | Link::Resyncing) {
        return Next::Wait("DRBD has connected the nodes by itself".into());
    }
    if loser.link != Link::StandAlone {
        return Next::Take(On::Loser, Step::Disconnect);
    }
    if noted.copy.is_none() && !noted.without_copy {
        return Next::Take(On::Loser, Step::Copy);
    }
    if let Some(volume) = &winner.volume {
        for (on, side) in [(On::Winner, winner), (On::Loser, loser)] {
            if side.highest_epoch > volume.epoch {
                return Next::Take(on, Step::Forget(volume.epoch));
            }
        }
    }
    Next::Take(On::Loser, Step::Discard)
}

/// The next action until DRBD has discarded the loser's data, as ordered.
fn await_discard(winner: &Side, loser: &Side) -> Next {
    match (loser.link, winner.link) {
        // The connection was cut again before the handshake, or DRBD was restarted.
        (Link::StandAlone, _) => Next::Take(On::Loser, Step::Discard),
        (Link::Connecting, Link::StandAlone) => Next::Take(On::Winner, Step::Connect),
        (Link::Resyncing, _) | (_, Link::Resyncing) => Next::Wait(format!(
            "DRBD overwrites the data of {}: {}",
            loser.node, loser.summary
        )),
        (Link::Connecting | Link::Connected | Link::Down, _) => {
            Next::Wait(format!("DRBD connects: {}", loser.summary))
        }
    }
}

/// The next action once both copies are equal: the remains of the resolution are cleared away.
fn finish(winner: &Side, loser: &Side) -> Next {
    for (on, side) in [(On::Loser, loser), (On::Winner, winner)] {
        let banned = matches!(&side.cluster, Cluster::Here { banned: Some(_) });
        if banned {
            return Next::Take(on, Step::Unban);
        }
    }
    for (on, side) in [(On::Winner, winner), (On::Loser, loser)] {
        if side.noted().is_some() || !side.evidence.is_empty() {
            return Next::Take(on, Step::Finish);
        }
    }
    Next::Done
}
