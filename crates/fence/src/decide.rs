//! The decision of fence-peer: the next thing to do, derived from one value without a clock or I/O.
//!
//! The caller executes each decision, observes again, and asks again until the decision is an answer. These rules apply
//! to all cases:
//!
//! - The codes 4 and 7 need the constraint in place, and evidence that is newer than the constraint. A live peer proves
//!   it by an answer of its controller after the constraint was placed: the cluster keeps messages in order, so the
//!   peer has the constraint. For a peer that is down, the CIB that was read after the DC placed the constraint has to
//!   say that the peer is down and not expected.
//! - A constraint that predates this call is renewed (given a new mark, its version tag) before an answer relies on it:
//!   another process may have read it while the link was up, and be about to delete it. A constraint that this call has
//!   neither placed nor renewed supports no claim ([`mod@two_node_ha_pacemaker::fence`]).
//! - Code 7 also needs the fencer's record that its last action on the peer was to power it off. Without that record, a
//!   peer that is cleanly down gets code 4. Both codes mean the same to DRBD.
//! - A peer that was down still counts as down while it comes back. The kernel that had the link is gone, or DRBD was
//!   stopped there. Pacemaker starts nothing on the peer before its join has ended, and the CIB that the peer receives
//!   with the join has the constraint. Waiting for the end of the join may be in vain: Pacemaker ends no join while an
//!   action is running, such as the promotion that waits for this answer. A fencing counts only if it happened after
//!   the link was last up. No timestamps are needed for that: the link cannot come up before the peer joins, and the
//!   CIB shows whether it has joined since ([`View::returns`]). The handler checks the CIB, then the fencer's history,
//!   then the CIB again.
//! - With a witness, a node that boots alone has a quorum, and its CIB may be of any age. That CIB may also replace
//!   the peer's when they meet. So a constraint, or the lack of one, says nothing about a copy that is only Consistent,
//!   and nothing is claimed for such a copy without a person's consent.
//! - Without a witness, a copy that is only Consistent needs the constraint from before, or that consent. A live peer
//!   that Pacemaker has not promoted may have lost the newer copy with its disk.
//! - Nothing is claimed for a copy that is UpToDate, but [unconfirmed](crate::Subject::unconfirmed). Without a witness
//!   a primary is exempt: it has every write, and its constraint holds against a peer that cannot start alone.
//! - A primary that has the witness's vote for itself does not wait for the fencing. The witness has either refused the
//!   peer, which is then reset, or closed its connection, after which the peer's copy is unconfirmed.
//! - Code 5 is an assumption without evidence. It needs `fencing.mode = "constraint"`.
//! - Nothing is waited for beyond the deadline. The code is then 1, and suspended I/O stays suspended.
//! - Pacemaker fences a lost peer. If it has not begun after [`FENCING_START_LIMIT`], fence-peer asks the fencer
//!   itself.

use std::time::Duration;

use two_node_ha_config::FencingMode;
use two_node_ha_drbd::{Decision, DiskState};
use two_node_ha_pacemaker::PeerMembership;
use two_node_ha_pacemaker::fence::Returning;

use crate::answer::{Answer, Code, FenceCode, Level};
use crate::disks::{Data, Disks};
use crate::reasons;
use crate::situation::{Cluster, FencerRecord, Removal, Situation};
use crate::view::{ConstraintState, KnownNodes, View};

/// How long to wait for Pacemaker if it does not run on this node: it may be restarting.
const RESTART: Duration = Duration::from_secs(5);

/// How long Pacemaker may take to begin the fencing of a lost peer, before fence-peer asks the fencer itself. Without
/// an obstacle Pacemaker takes a second.
///
/// Pacemaker begins a fencing only after all running actions have ended. If the peer dies while this node takes over,
/// the mount of the volume or the start of the voter is such an action, and its writes are suspended until the peer is
/// fenced. Without this limit Pacemaker would wait for the action, the action for the fencing, and no node would serve
/// the datastore until somebody intervenes.
pub const FENCING_START_LIMIT: Duration = Duration::from_secs(5);

/// The next thing to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Wait briefly, then observe again. Contains the reason.
    Wait(String),
    /// Place the constraint.
    Place,
    /// Give the existing constraint a new mark (version tag), so that a deletion based on an earlier read misses it.
    Renew,
    /// Delete the existing constraint.
    Remove,
    /// Delete the constraint that this call placed, unless it has been renewed since. A renewal means that another
    /// handler relies on it, even if this call then renewed it again.
    TakeBack,
    /// Ask whether the peer's controller answers.
    AskPeer,
    /// Ask the fencer for its record of the peer.
    AskFencer,
    /// Ask Corosync whether the witness votes for this node alone. The CIB learns of a lost quorum later than of a lost peer.
    AskCorosync,
    /// Have the peer fenced, unless a fencing is running already.
    FencePeer,
    /// End with this answer.
    Answer(Answer),
}

/// The next thing to do in this situation.
pub fn decide(s: &Situation<'_>) -> Next {
    if s.subject.mode == FencingMode::None {
        return broken(
            Decision::Policy,
            Level::Error,
            reasons::no_fencing(s.subject),
        );
    }
    let disks = match s.disks {
        Ok(disks) => disks,
        Err(why) => return wait(s, format!("DRBD's state cannot be read: {why}")),
    };
    let next = decide_by_disks(s, disks).unwrap_or_else(|| decide_by_cluster(s, disks));
    match &next {
        // The answer guarantees nothing about the peer, so the constraint that this call placed is not needed.
        Next::Answer(answer)
            if answer.code == Code::Fence(FenceCode::Broken)
                && s.done.removal == Removal::NotTried
                && deletes_own_constraint(s) =>
        {
            Next::TakeBack
        }
        _ => next,
    }
}

/// Whether a call that answers 1 (inconclusive) deletes the constraint it placed. In "stonith" mode I/O was suspended,
/// so the peer missed no write and the constraint would only block its takeover. In "constraint" mode writes continued,
/// so the constraint must stay.
fn deletes_own_constraint(s: &Situation<'_>) -> bool {
    s.subject.mode == FencingMode::Stonith && !s.done.tried.is_empty()
}

/// Decides from DRBD's disk states alone, if possible.
fn decide_by_disks(s: &Situation<'_>, disks: &Disks) -> Option<Next> {
    let subject = s.subject;
    if disks.peer_up_to_date() {
        // The link is back, and the peer has missed nothing. DRBD drops the answer by itself.
        return Some(
            if has_needless_constraint(s) && s.done.removal == Removal::NotTried {
                Next::Remove
            } else {
                broken(Decision::NotNeeded, Level::Notice, reasons::not_needed(s))
            },
        );
    }
    if disks.local.is_empty() {
        return Some(broken(
            Decision::NotUp,
            Level::Error,
            reasons::not_up(subject),
        ));
    }
    if disks.peer_all(&[DiskState::Inconsistent]) {
        let reason = reasons::known(subject, "Inconsistent");
        return Some(answer(
            FenceCode::Inconsistent,
            Decision::Inconsistent,
            reason,
        ));
    }
    if disks.peer_all(&[DiskState::Inconsistent, DiskState::Outdated]) {
        let reason = reasons::known(subject, "Outdated");
        return Some(answer(FenceCode::Outdated, Decision::Outdated, reason));
    }
    if subject.unconfirmed && (subject.witness || !disks.primary) && disks.data() == Data::UpToDate
    {
        let reason = reasons::unconfirmed(subject);
        return Some(broken(Decision::Stale, level(s, disks), reason));
    }
    (disks.data() == Data::Unusable).then(|| {
        broken(
            Decision::Unusable,
            Level::Error,
            reasons::unusable(subject, disks),
        )
    })
}

/// Decides by the state of the cluster.
fn decide_by_cluster(s: &Situation<'_>, disks: &Disks) -> Next {
    let subject = s.subject;
    let view = match s.cluster {
        Cluster::Seen(view) => view,
        Cluster::Silent { why, running } => {
            if !running && s.elapsed >= RESTART {
                return broken(
                    Decision::NoCluster,
                    level(s, disks),
                    reasons::no_cluster(s, why),
                );
            }
            return wait(s, format!("the cluster does not answer: {why}"));
        }
    };
    if view.ours.is_none() {
        return broken(
            Decision::NoClone,
            level(s, disks),
            reasons::no_clone(subject),
        );
    }
    match view.knows {
        KnownNodes::NotMe => {
            let reason = reasons::no_node(subject, &subject.me);
            return broken(Decision::NoNode, level(s, disks), reason);
        }
        KnownNodes::NotPeer => {
            let reason = reasons::no_node(subject, &subject.peer);
            return broken(Decision::NoNode, level(s, disks), reason);
        }
        KnownNodes::Both => {}
    }
    let mine = match &view.constraint {
        ConstraintState::AgainstMe(constraint) => {
            let reason = reasons::rejected(subject, constraint);
            return broken(Decision::Rejected, level(s, disks), reason);
        }
        ConstraintState::Loose(constraint) => {
            let reason = reasons::loose(subject, constraint);
            return broken(Decision::Loose, level(s, disks), reason);
        }
        ConstraintState::Mine(_) => true,
        ConstraintState::Absent => false,
    };
    if !view.quorum {
        return wait(s, "this partition has no quorum".into());
    }
    let is_current = disks.data() == Data::UpToDate;
    let trusts_cib = !subject.witness || subject.consent;
    // A constraint from before this call shows that this node's data was the newest.
    let has_newest_data = is_current || (trusts_cib && mine && s.done.found);
    if may_outvote(s, view, disks) {
        match s.done.has_vote {
            None => return Next::AskCorosync,
            Some(true) if !mine => return place(s),
            Some(true) if !has_own_mark(s, view) => return renew(s),
            Some(true) => {
                return answer(
                    FenceCode::Outdated,
                    Decision::Excluded,
                    reasons::outvoted(s, view),
                );
            }
            Some(false) => {}
        }
    }
    match view.peer {
        PeerMembership::Online if !has_newest_data && !subject.consent => broken(
            Decision::Stale,
            level(s, disks),
            reasons::not_compared(subject, disks),
        ),
        PeerMembership::Online => online(s, view, mine),
        PeerMembership::CleanOffline => down(s, view, disks, mine, has_newest_data),
        PeerMembership::UncleanOffline | PeerMembership::Pending | PeerMembership::Unknown => {
            match view.returns {
                Some(Returning::Stopped) => returning(s, view, disks, mine, has_newest_data, None),
                Some(Returning::Fenced) if view.fencing_enabled => match &s.done.fenced {
                    None => Next::AskFencer,
                    Some(FencerRecord::Confirmed(how)) => {
                        returning(s, view, disks, mine, has_newest_data, Some(how))
                    }
                    Some(FencerRecord::Unconfirmed(_)) => {
                        lost(s, view, disks, mine, has_newest_data)
                    }
                },
                Some(Returning::Fenced) | None => lost(s, view, disks, mine, has_newest_data),
            }
        }
    }
}

/// Decides for an online peer: only the replication link is down, or the cluster has not yet detected a larger failure.
fn online(s: &Situation<'_>, view: &View, mine: bool) -> Next {
    if !mine {
        return place(s);
    }
    if !has_own_mark(s, view) {
        return renew(s);
    }
    match &s.done.alive {
        None => Next::AskPeer,
        Some(Ok(())) => answer(
            FenceCode::Outdated,
            Decision::Excluded,
            reasons::alive(s, view),
        ),
        Some(Err(why)) => wait(
            s,
            format!(
                "the cluster counts {} as a member, but it does not answer: {why}",
                s.subject.peer
            ),
        ),
    }
}

/// The peer was fenced, or has left cleanly. Neither makes this node's data any newer.
fn down(s: &Situation<'_>, view: &View, disks: &Disks, mine: bool, has_newest_data: bool) -> Next {
    if !has_newest_data {
        return broken(
            Decision::Stale,
            level(s, disks),
            reasons::stale(s.subject, disks),
        );
    }
    if !mine {
        return place(s);
    }
    if !has_own_mark(s, view) {
        return renew(s);
    }
    let excluded = |why: &str| {
        answer(
            FenceCode::Outdated,
            Decision::Excluded,
            reasons::down(s, view, why),
        )
    };
    if s.subject.mode == FencingMode::Constraint {
        // Under `fencing resource-only`, DRBD treats exit code 7 (fenced) as an error. Answer 4 (outdated).
        return excluded("");
    }
    match &s.done.fenced {
        _ if !view.fencing_enabled => excluded("; the cluster's fencing is disabled"),
        None => Next::AskFencer,
        Some(FencerRecord::Confirmed(_)) if view.has_left => excluded("; it left cleanly"),
        Some(FencerRecord::Confirmed(how)) => answer(
            FenceCode::Fenced,
            Decision::Fenced,
            reasons::fenced(s, view, how),
        ),
        Some(FencerRecord::Unconfirmed(why)) => excluded(&format!("; {why}")),
    }
}

/// The peer was down and has not joined since. `fenced` says how it was fenced; if it is `None`, the peer had left
/// cleanly.
fn returning(
    s: &Situation<'_>,
    view: &View,
    disks: &Disks,
    mine: bool,
    has_newest_data: bool,
    fenced: Option<&String>,
) -> Next {
    if !has_newest_data {
        let reason = reasons::stale(s.subject, disks);
        return broken(Decision::Stale, level(s, disks), reason);
    }
    if !mine {
        return place(s);
    }
    if !has_own_mark(s, view) {
        return renew(s);
    }
    let reason = reasons::returning(s, view, fenced);
    // Under resource-only, DRBD treats 7 as an error.
    if fenced.is_some() && s.subject.mode == FencingMode::Stonith {
        answer(FenceCode::Fenced, Decision::Fenced, reason)
    } else {
        answer(FenceCode::Outdated, Decision::Excluded, reason)
    }
}

/// The cluster does not know whether the peer still runs.
fn lost(s: &Situation<'_>, view: &View, disks: &Disks, mine: bool, has_newest_data: bool) -> Next {
    let why = reasons::lost(s.subject, view);
    match s.subject.mode {
        FencingMode::Stonith if has_newest_data && is_fencing_overdue(s, view) => Next::FencePeer,
        // I/O is suspended meanwhile: nothing is acknowledged that the peer does not have.
        FencingMode::Stonith | FencingMode::None => wait(s, why),
        FencingMode::Constraint if !has_newest_data => {
            if view.peer == PeerMembership::UncleanOffline && !view.fencing_enabled {
                broken(
                    Decision::Stale,
                    level(s, disks),
                    reasons::stale(s.subject, disks),
                )
            } else {
                wait(s, why)
            }
        }
        // Writes go on meanwhile: the sooner the constraint keeps the peer from being promoted, the better.
        FencingMode::Constraint if !mine => place(s),
        FencingMode::Constraint if !has_own_mark(s, view) => renew(s),
        FencingMode::Constraint if s.done.found => answer(
            FenceCode::Outdated,
            Decision::Excluded,
            reasons::before(s, view),
        ),
        FencingMode::Constraint => {
            let hopeless = match view.peer {
                PeerMembership::UncleanOffline => !view.fencing_enabled,
                // On a secondary, a promotion triggered this call. The peer cannot finish joining until that promotion
                // ends, so waiting is pointless.
                PeerMembership::Pending => !disks.primary,
                PeerMembership::Online | PeerMembership::CleanOffline | PeerMembership::Unknown => {
                    false
                }
            };
            if hopeless || s.last {
                answer(
                    FenceCode::Unreachable,
                    Decision::Assumed,
                    reasons::assumed(s, view, &why),
                )
            } else {
                Next::Wait(why)
            }
        }
    }
}

/// Whether the witness's vote is enough. A secondary has to wait: its peer may still run the datastore.
fn may_outvote(s: &Situation<'_>, view: &View, disks: &Disks) -> bool {
    s.subject.witness
        && s.subject.peer_doubts
        && disks.primary
        && disks.data() == Data::UpToDate
        // If the peer was the DC, the CIB has it online until the election is over.
        && matches!(view.peer, PeerMembership::UncleanOffline | PeerMembership::Online)
        && view.fencing_enabled
        && !view.maintenance
        && !s.last
}

/// Whether Pacemaker should fence the peer, and has not begun for too long.
fn is_fencing_overdue(s: &Situation<'_>, view: &View) -> bool {
    let since = |start| s.elapsed.saturating_sub(start);
    view.peer == PeerMembership::UncleanOffline
        && view.fencing_enabled
        && !view.maintenance
        && !s.last
        && !s.done.fencing_requested
        && s.done
            .lost_since
            .is_some_and(|lost| since(lost) >= FENCING_START_LIMIT)
}

/// Places the constraint, or gives up at the last attempt.
fn place(s: &Situation<'_>) -> Next {
    match &s.done.last_error {
        Some(trouble) if s.last => {
            give_up(s, format!("the constraint cannot be placed: {trouble}"))
        }
        _ if s.last => give_up(s, "the constraint could not be placed in time".into()),
        _ => Next::Place,
    }
}

/// Renews the constraint. The last attempt renews it only if no earlier CIB change has failed.
fn renew(s: &Situation<'_>) -> Next {
    match &s.done.last_error {
        Some(trouble) if s.last => {
            give_up(s, format!("the constraint cannot be renewed: {trouble}"))
        }
        Some(_) | None => Next::Renew,
    }
}

/// Whether this call set the constraint's current mark (version tag). If so, the answer can rely on the constraint:
/// another process can delete it only after reading the new mark and then seeing the link up again.
fn has_own_mark(s: &Situation<'_>, view: &View) -> bool {
    let constraint = match &view.constraint {
        ConstraintState::Mine(constraint) => constraint,
        ConstraintState::Absent | ConstraintState::AgainstMe(_) | ConstraintState::Loose(_) => {
            return false;
        }
    };
    let mark = constraint.mark.as_ref();
    mark.is_some_and(|mark| s.done.marks.contains(mark))
}

fn wait(s: &Situation<'_>, why: String) -> Next {
    if s.last {
        give_up(s, why)
    } else {
        Next::Wait(why)
    }
}

/// Ends the call at its deadline.
fn give_up(s: &Situation<'_>, why: String) -> Next {
    let suspended = s.subject.mode == FencingMode::Stonith;
    // Retry a failed deletion while time remains: a DC may have been elected since the first attempt.
    let try_again = match s.done.removal {
        Removal::NotTried => true,
        Removal::Failed => !s.over,
        Removal::Settled => false,
    };
    if deletes_own_constraint(s) && try_again {
        return Next::TakeBack;
    }
    if let (FencingMode::Constraint, Cluster::Seen(view), Ok(disks)) =
        (s.subject.mode, s.cluster, s.disks)
    {
        let stands = matches!(view.constraint, ConstraintState::Mine(_));
        if stands && view.quorum && disks.data() == Data::UpToDate {
            match (has_own_mark(s, view), &s.done.last_error) {
                (true, _) => {
                    let reason = reasons::assumed(s, view, &why);
                    return answer(FenceCode::Unreachable, Decision::Assumed, reason);
                }
                (false, None) => return Next::Renew,
                (false, Some(_)) => {}
            }
        }
    }
    let primary = s.disks.as_ref().is_ok_and(|disks| disks.primary);
    let level = if suspended && primary {
        Level::Critical
    } else {
        Level::Error
    };
    let answer = Answer {
        alert: level == Level::Critical,
        ..Answer::new(
            Code::Fence(FenceCode::Broken),
            Decision::Undecided,
            reasons::undecided(s, &why),
        )
    };
    Next::Answer(answer.with_level(level))
}

/// Whether this node's constraint exists and is no longer needed.
fn has_needless_constraint(s: &Situation<'_>) -> bool {
    let Cluster::Seen(view) = s.cluster else {
        return s.done.placed;
    };
    let current = s.disks.as_ref().is_ok_and(|d| d.data() == Data::UpToDate);
    matches!(view.constraint, ConstraintState::Mine(_)) && (current || s.done.placed)
}

/// The log priority of an inconclusive answer.
fn level(s: &Situation<'_>, disks: &Disks) -> Level {
    if s.subject.mode == FencingMode::Stonith && disks.primary {
        Level::Critical
    } else {
        Level::Error
    }
}

fn answer(code: FenceCode, decision: Decision, reason: String) -> Next {
    Next::Answer(Answer::new(Code::Fence(code), decision, reason).with_level(Level::Warning))
}

fn broken(decision: Decision, level: Level, reason: String) -> Next {
    let answer = Answer {
        alert: level == Level::Critical,
        ..Answer::new(Code::Fence(FenceCode::Broken), decision, reason)
    };
    Next::Answer(answer.with_level(level))
}
