//! Whether a node accepts a step of a resolution, decided by its own state.
//!
//! The command has compared both sides ([`plan`](super::plan)) before it asks for a step. That may be a while ago, and
//! the request may be late, repeated, or from another command. So the node checks whether the step is still valid in
//! its current state. It skips what would need the peer or an external tool: DRBD's generation identifiers, Pacemaker's
//! constraint, and writes since the protected copy was made. The command checks those, and so does the guard right
//! before the step's effect.

use two_node_ha_config::VolumeKind;

use super::plan::Step;
use crate::observation::{Drbd, Known, Mount, Observation, Request, Role};
use crate::record::{Epoch, Journal, Resolution};

/// A node's reaction to a step that it accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admission {
    /// The node takes the step.
    Due,
    /// The step's goal is reached already, because another command had the step taken.
    Taken,
}

/// A node's own state.
#[derive(Debug, Clone, Copy)]
pub struct LocalState<'a> {
    /// The volume that is meant.
    pub volume: VolumeKind,
    /// The node's name.
    pub node: &'a str,
    /// The other node's name.
    pub peer: &'a str,
    /// DRBD's state of the volume.
    pub drbd: &'a Drbd,
    /// Whether the volume is mounted here, or the failover unit is active.
    pub is_used: bool,
    /// The node's journal, and the epoch on its volume. The storage has neither.
    pub epochs: Option<(&'a Journal, &'a Known<Epoch>)>,
    /// The resolution that the node has recorded.
    pub noted: &'a Known<Resolution>,
    /// Whether DRBD reported a split brain here that is not resolved. The observation does not show this fact while a
    /// resolution is recorded.
    pub reported: bool,
}

impl<'a> LocalState<'a> {
    /// The state of the datastore's volume.
    #[must_use]
    pub fn of(o: &'a Observation, noted: &'a Known<Resolution>, reported: bool) -> Self {
        Self {
            volume: VolumeKind::Datastore,
            node: &o.node,
            peer: &o.peer,
            drbd: &o.drbd,
            is_used: o.mount != Mount::None || o.request != Request::None || o.failover_unit,
            epochs: Some((&o.journal, &o.epoch)),
            noted,
            reported,
        }
    }
}

/// Whether the node takes the step.
///
/// # Errors
/// The reason for the refusal, and the remedy.
pub fn may_take(
    here: LocalState<'_>,
    step: &Step,
    asked: &Resolution,
) -> Result<Admission, String> {
    if compare(here.noted, step, asked, (here.node, here.volume))? == Admission::Taken {
        return Ok(Admission::Taken);
    }
    match step {
        Step::Begin => may_begin(here, asked),
        Step::Ban => matching_resolution(here, asked).map(|_| Admission::Due),
        Step::Demote => {
            require_loser(here, asked)?;
            require_unused(here)?;
            Ok(match here.drbd.role {
                Role::Secondary => Admission::Taken,
                Role::Primary | Role::Unknown => Admission::Due,
            })
        }
        Step::Disconnect => may_disconnect(here, asked),
        Step::Copy => {
            let noted = require_idle_loser(here, asked)?;
            // An existing protected copy is enough here. It is checked for staleness before anything is discarded.
            Ok(match noted.copy {
                Some(_) => Admission::Taken,
                None => Admission::Due,
            })
        }
        Step::Forget(epoch) => may_forget(here, asked, *epoch),
        Step::Discard => {
            let noted = require_idle_loser(here, asked)?;
            if noted.copy.is_none() && !noted.without_copy && noted.discarding.is_none() {
                return Err(format!("there is no copy of the data of {}", here.node));
            }
            Ok(Admission::Due)
        }
        Step::Connect => {
            let noted = matching_resolution(here, asked)?;
            if noted.winner != here.node {
                return Err(format!("{} is not the node that is kept", here.node));
            }
            Ok(if here.drbd.alone {
                Admission::Due
            } else {
                Admission::Taken
            })
        }
        Step::Unban | Step::Finish => {
            // Until the copies are equal, Pacemaker must not promote the loser, and the record has to stay.
            if !here.drbd.equal {
                return Err(format!(
                    "the two copies are not in sync yet ({}); the same command waits for it",
                    here.drbd.summary
                ));
            }
            Ok(Admission::Due)
        }
    }
}

/// Whether `node` has recorded the resolution that the step was decided on. Another command may have reversed the
/// resolution since, or ended it and begun the next one. The agent takes one step at a time, and nothing else changes
/// the record, so the result is valid until the step is taken.
///
/// # Errors
/// A message with the resolution that is recorded instead, and the remedy.
pub fn compare(
    noted: &Known<Resolution>,
    step: &Step,
    asked: &Resolution,
    (node, volume): (&str, VolumeKind),
) -> Result<Admission, String> {
    let noted = match noted {
        Known::Present(noted) => Some(noted),
        Known::Absent => None,
        Known::Unreadable(why) => return Err(why.clone()),
    };
    let mark = noted.map_or("", |noted| noted.mark.as_str());
    let decided_on = match step {
        // The request is a duplicate. Keep the progress made since the first request.
        Step::Begin if !asked.mark.is_empty() && mark == asked.mark => {
            return Ok(Admission::Taken);
        }
        Step::Begin => &asked.over,
        // Another command has ended the resolution.
        Step::Finish if !asked.mark.is_empty() && noted.is_none() => {
            return Ok(Admission::Taken);
        }
        Step::Ban
        | Step::Demote
        | Step::Disconnect
        | Step::Copy
        | Step::Forget(_)
        | Step::Discard
        | Step::Connect
        | Step::Unban
        | Step::Finish => &asked.mark,
    };
    if mark == decided_on {
        return Ok(Admission::Due);
    }
    let what = noted.map_or_else(
        || "that there is no resolution any more".to_owned(),
        |noted| format!("another resolution, which keeps {}", noted.winner),
    );
    Err(format!(
        "{node} has since recorded {what}; nothing was changed. `{}` shows the state of both nodes",
        volume.command("split-brain show")
    ))
}

/// Whether a resolution may begin here. A split brain must be possible, which a connected DRBD rules out: it would have
/// refused to connect diverged copies.
///
/// If DRBD is not connected, only both generations together show whether the copies have diverged. The command has
/// compared them, but the data it received in the other node's name may be false. So a node that uses the volume gives
/// its data up only for a split brain that it sees itself: DRBD has called its handler here, or has stopped looking for
/// the peer.
///
/// A node that does not use the volume needs no such sign. The node that closed the connection may be the only one
/// whose handler was called (drbd.conf(5), after-sb), and DRBD discards the data here only if it finds a split brain
/// itself. A node whose data is kept needs no sign either.
fn may_begin(here: LocalState<'_>, asked: &Resolution) -> Result<Admission, String> {
    let pair = [asked.winner.as_str(), asked.loser.as_str()];
    let both = [here.node, here.peer];
    if pair != both && pair != [both[1], both[0]] {
        return Err(format!(
            "{} and {} are not the two nodes",
            asked.winner, asked.loser
        ));
    }
    let own = matches!(here.noted, Known::Present(_));
    if here.drbd.connected && !own {
        return Err(format!(
            "there is no split brain on {}: DRBD is connected ({}); nothing was changed. `{}` shows the state of both nodes",
            here.node,
            here.drbd.summary,
            here.volume.command("split-brain show")
        ));
    }
    let serves = here.is_used || here.drbd.role == Role::Primary;
    let sees = here.reported || here.drbd.alone;
    let given_up = matches!(here.noted, Known::Present(noted) if noted.loser == here.node);
    if asked.loser == here.node && serves && !sees && !given_up {
        return Err(format!(
            "{} uses {volume}, and sees no split brain: DRBD has reported none here, and looks for {} ({}); \
             nothing was changed. `drbdadm connect` the resource on {1}: if the copies have diverged, DRBD says so \
             on both nodes; then try again",
            here.node,
            here.peer,
            here.drbd.summary,
            volume = here.volume
        ));
    }
    Ok(Admission::Due)
}

/// Whether this node may disconnect DRBD. Only the node that gives its data up does, and never while the volume is in
/// use.
fn may_disconnect(here: LocalState<'_>, asked: &Resolution) -> Result<Admission, String> {
    let noted = require_loser(here, asked)?;
    require_unused(here)?;
    if here.drbd.role == Role::Primary {
        return Err(format!(
            "{} is still primary ({})",
            here.node, here.drbd.summary
        ));
    }
    if here.drbd.connected {
        return Err(format!(
            "DRBD has connected the nodes by itself ({}); nothing was changed",
            here.drbd.summary
        ));
    }
    if noted.discarding.is_some() && !here.drbd.alone {
        return Err(format!(
            "the data of {} is being discarded already ({})",
            here.node, here.drbd.summary
        ));
    }
    Ok(if here.drbd.alone {
        Admission::Taken
    } else {
        Admission::Due
    })
}

/// Whether this node may forget the epochs above `epoch`. Those epochs exist on the loser only; the epoch of a volume
/// that is mounted here is never forgotten.
fn may_forget(here: LocalState<'_>, asked: &Resolution, epoch: u64) -> Result<Admission, String> {
    let (journal, on_volume) = here.epochs.ok_or("this volume has no epochs")?;
    let noted = matching_resolution(here, asked)?;
    if here.drbd.connected {
        return Err(format!(
            "DRBD has connected the nodes ({}), so that no epoch is given up; nothing was changed",
            here.drbd.summary
        ));
    }
    // Require the loser to be idle and StandAlone. A spare's link may be down without any split brain, and its
    // remembered epochs are what keeps it from taking over a stale volume.
    if noted.loser == here.node {
        require_idle_loser(here, asked)?;
    }
    let own = journal.volume.as_ref();
    if let Some(kept) = own.filter(|own| noted.winner == here.node && own.epoch > epoch) {
        return Err(format!(
            "the copy of {}, which is kept, is of epoch {}; nothing was changed",
            here.node, kept.epoch
        ));
    }
    if epoch == 0 {
        return Err("no volume is of epoch 0; nothing was changed".into());
    }
    match on_volume {
        Known::Present(volume) if volume.epoch > epoch => Err(format!(
            "the volume that is mounted on {} is of epoch {}, which is not given up; nothing was changed",
            here.node, volume.epoch
        )),
        Known::Present(_) | Known::Absent | Known::Unreadable(_) => {
            Ok(if journal.highest_epoch > epoch {
                Admission::Due
            } else {
                Admission::Taken
            })
        }
    }
}

/// The recorded resolution, if it has the same winner and loser as the requested one.
fn matching_resolution<'a>(
    here: LocalState<'a>,
    asked: &Resolution,
) -> Result<&'a Resolution, String> {
    let node = here.node;
    match here.noted {
        Known::Present(noted) if (&noted.winner, &noted.loser) == (&asked.winner, &asked.loser) => {
            Ok(noted)
        }
        Known::Present(noted) => Err(format!(
            "{node} has recorded a resolution that keeps {}",
            noted.winner
        )),
        Known::Absent => Err(format!("{node} has recorded no resolution")),
        Known::Unreadable(why) => Err(why.clone()),
    }
}

/// Like `matching_resolution`, but also requires this node to be the loser.
fn require_loser<'a>(here: LocalState<'a>, asked: &Resolution) -> Result<&'a Resolution, String> {
    let noted = matching_resolution(here, asked)?;
    if noted.loser != here.node {
        return Err(format!("the data of {} is to be kept", here.node));
    }
    Ok(noted)
}

/// Checks that the volume is not mounted here, and that the failover unit is inactive.
fn require_unused(here: LocalState<'_>) -> Result<(), String> {
    if here.is_used {
        return Err(format!("{} is still in use on {}", here.volume, here.node));
    }
    Ok(())
}

/// Returns the recorded resolution if this node is the loser and its data cannot change: the volume is unused,
/// secondary and StandAlone.
fn require_idle_loser<'a>(
    here: LocalState<'a>,
    asked: &Resolution,
) -> Result<&'a Resolution, String> {
    let noted = require_loser(here, asked)?;
    require_unused(here)?;
    if here.drbd.role != Role::Secondary {
        return Err(format!(
            "{} is in use on {} ({})",
            here.volume, here.node, here.drbd.summary
        ));
    }
    if !here.drbd.alone {
        return Err(format!(
            "DRBD is not disconnected here ({})",
            here.drbd.summary
        ));
    }
    Ok(noted)
}
