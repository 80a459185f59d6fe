//! Whether a node accepts a step of a resolution, decided by its own state.
//!
//! The command has compared both sides ([`plan`](super::plan)) before it asks for a step. That may be a while ago, and
//! the request may be late, repeated, or from another command. So the node checks whether the step is still valid in
//! its current state. It skips what would need the peer or an external tool: DRBD's generation identifiers, Pacemaker's
//! constraint, and writes since the protected copy was made. The command checks those, and so does the guard right
//! before the step's effect.

use super::plan::Step;
use crate::observation::{Known, Mount, Observation, Request, Role};
use crate::record::Resolution;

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
    /// The node's observation.
    pub seen: &'a Observation,
    /// The resolution that the node has recorded.
    pub noted: &'a Known<Resolution>,
    /// Whether DRBD reported a split brain here that is not resolved. The observation does not show this fact while a
    /// resolution is recorded.
    pub reported: bool,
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
    let o = here.seen;
    if compare(here.noted, step, asked, &o.node)? == Admission::Taken {
        return Ok(Admission::Taken);
    }
    match step {
        Step::Begin => may_begin(here, asked),
        Step::Ban => matching_resolution(here, asked).map(|_| Admission::Due),
        Step::Demote => {
            require_loser(here, asked)?;
            require_unused(o)?;
            Ok(match o.drbd.role {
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
                return Err(format!("there is no copy of the data of {}", o.node));
            }
            Ok(Admission::Due)
        }
        Step::Connect => {
            let noted = matching_resolution(here, asked)?;
            if noted.winner != o.node {
                return Err(format!("{} is not the node that is kept", o.node));
            }
            Ok(if o.drbd.alone {
                Admission::Due
            } else {
                Admission::Taken
            })
        }
        Step::Unban | Step::Finish => {
            // Until the copies are equal, Pacemaker must not promote the loser, and the record has to stay.
            if !o.drbd.equal {
                return Err(format!(
                    "the two copies are not in sync yet ({}); the same command waits for it",
                    o.drbd.summary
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
    node: &str,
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
        "{node} has since recorded {what}; nothing was changed. `two-node-ha split-brain show` shows the state of \
         both nodes"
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
    let o = here.seen;
    let pair = [&asked.winner, &asked.loser];
    let both = [&o.node, &o.peer];
    if pair != both && pair != [both[1], both[0]] {
        return Err(format!(
            "{} and {} are not the two nodes",
            asked.winner, asked.loser
        ));
    }
    let own = matches!(here.noted, Known::Present(_));
    if o.drbd.connected && !own {
        return Err(format!(
            "there is no split brain on {}: DRBD is connected ({}); nothing was changed. `two-node-ha split-brain \
             show` shows the state of both nodes",
            o.node, o.drbd.summary
        ));
    }
    let serves = require_unused(o).is_err() || o.drbd.role == Role::Primary;
    let sees = here.reported || o.drbd.alone;
    let given_up = matches!(here.noted, Known::Present(noted) if noted.loser == o.node);
    if asked.loser == o.node && serves && !sees && !given_up {
        return Err(format!(
            "{} uses the volume, and sees no split brain: DRBD has reported none here, and looks for {} ({}); \
             nothing was changed. `drbdadm connect` the resource on {1}: if the copies have diverged, DRBD says so \
             on both nodes; then try again",
            o.node, o.peer, o.drbd.summary
        ));
    }
    Ok(Admission::Due)
}

/// Whether this node may disconnect DRBD. Only the node that gives its data up does, and never while the volume is in
/// use.
fn may_disconnect(here: LocalState<'_>, asked: &Resolution) -> Result<Admission, String> {
    let o = here.seen;
    let noted = require_loser(here, asked)?;
    require_unused(o)?;
    if o.drbd.role == Role::Primary {
        return Err(format!("{} is still primary ({})", o.node, o.drbd.summary));
    }
    if o.drbd.connected {
        return Err(format!(
            "DRBD has connected the nodes by itself ({}); nothing was changed",
            o.drbd.summary
        ));
    }
    if noted.discarding.is_some() && !o.drbd.alone {
        return Err(format!(
            "the data of {} is being discarded already ({})",
            o.node, o.drbd.summary
        ));
    }
    Ok(if o.drbd.alone {
        Admission::Taken
    } else {
        Admission::Due
    })
}

/// Whether this node may forget the epochs above `epoch`. Those epochs exist on the loser only; the epoch of a volume
/// that is mounted here is never forgotten.
fn may_forget(here: LocalState<'_>, asked: &Resolution, epoch: u64) -> Result<Admission, String> {
    let o = here.seen;
    let noted = matching_resolution(here, asked)?;
    if o.drbd.connected {
        return Err(format!(
            "DRBD has connected the nodes ({}), so that no epoch is given up; nothing was changed",
            o.drbd.summary
        ));
    }
    // Require the loser to be idle and StandAlone. A spare's link may be down without any split brain, and its
    // remembered epochs are what keeps it from taking over a stale volume.
    if noted.loser == o.node {
        require_idle_loser(here, asked)?;
    }
    let own = o.journal.volume.as_ref();
    if let Some(kept) = own.filter(|own| noted.winner == o.node && own.epoch > epoch) {
        return Err(format!(
            "the copy of {}, which is kept, is of epoch {}; nothing was changed",
            o.node, kept.epoch
        ));
    }
    if epoch == 0 {
        return Err("no volume is of epoch 0; nothing was changed".into());
    }
    match &o.epoch {
        Known::Present(volume) if volume.epoch > epoch => Err(format!(
            "the volume that is mounted on {} is of epoch {}, which is not given up; nothing was changed",
            o.node, volume.epoch
        )),
        Known::Present(_) | Known::Absent | Known::Unreadable(_) => {
            Ok(if o.journal.highest_epoch > epoch {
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
    let node = &here.seen.node;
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
    if noted.loser != here.seen.node {
        return Err(format!("the data of {} is to be kept", here.seen.node));
    }
    Ok(noted)
}

/// Checks that the volume is not mounted here, and that the failover unit is inactive.
fn require_unused(o: &Observation) -> Result<(), String> {
    if o.mount != Mount::None || o.request != Request::None || o.failover_unit {
        return Err(format!("the volume is still in use on {}", o.node));
    }
    Ok(())
}

/// Returns the recorded resolution if this node is the loser and its data cannot change: the volume is unused,
/// secondary and StandAlone.
fn require_idle_loser<'a>(
    here: LocalState<'a>,
    asked: &Resolution,
) -> Result<&'a Resolution, String> {
    let o = here.seen;
    let noted = require_loser(here, asked)?;
    require_unused(o)?;
    if o.drbd.role != Role::Secondary {
        return Err(format!(
            "the volume is in use on {} ({})",
            o.node, o.drbd.summary
        ));
    }
    if !o.drbd.alone {
        return Err(format!(
            "DRBD is not disconnected here ({})",
            o.drbd.summary
        ));
    }
    Ok(noted)
}
