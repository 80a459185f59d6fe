//! The volume's I/O is suspended, so that the voter cannot write. DRBD may have to call its fence-peer handler again.
//!
//! A primary that loses its peer suspends its I/O until a fence-peer handler has confirmed that the peer cannot be
//! promoted. DRBD calls the handler once. If the handler could not confirm that in time, and the peer is fenced only
//! later, nothing reports that to DRBD, and every write waits for a link that may never return. After a disconnect and
//! a connect DRBD calls the handler again. The answer is still the handler's, so the agent claims nothing that the
//! handler has not confirmed.
//!
//! While the voter starts, Pacemaker lets no node join the cluster, and fences none. A start that waits for either
//! would deadlock.

use super::claim::Claim;
use super::{Decision, State, Step};
use crate::condition::Kind;
use crate::observation::{Asked, FencePeer, Known, Observation, PeerNode, Suspended};

/// The suspension does not end by itself.
pub const SUSPENSION_LASTS: Kind = Kind::warning("suspension-lasts", "All writes are suspended");

/// The decision while the volume's I/O is suspended; `None` if it is not.
pub(super) fn plan(o: &Observation, resource: &str) -> Option<Decision> {
    // After a handover to the peer's own disk, this node is no longer the voter. It must not report `PrimaryRunning` to
    // the peer then, even while I/O is suspended.
    let state = match &o.epoch {
        Known::Present(epoch) if Claim::of(o, epoch) == Claim::Running => State::PrimaryRunning,
        Known::Present(_) | Known::Absent | Known::Unreadable(_) => State::Recovering,
    };
    if let Some(decision) = finish_reconnect(o, state) {
        return Some(decision);
    }
    if let Some(decision) = check_usable_copy(o) {
        return Some(decision);
    }
    match &o.drbd.suspended {
        Some(Suspended::Fencing) => Some(await_fence_peer(o, state, resource)),
        Some(Suspended::Other(why)) => {
            let reason = format!("all writes are suspended: {why}");
            let warning = SUSPENSION_LASTS.raise(&reason).with_remedy(format!(
                "`drbdadm status` and `journalctl -k` show more; `drbdadm resume-io {resource}` undoes `drbdadm \
                 suspend-io`"
            ));
            Some(Decision::wait(state, reason).warning(warning))
        }
        None if o.volume_silent => Some(
            Decision::wait(state, "the volume does not answer").warning(
                Kind::warning("volume-silent", "All writes are suspended")
                    .raise(
                        "the volume does not answer: DRBD may be about to find out that it has lost its peer, or the \
                         disk below it does not work",
                    )
                    .with_remedy("`drbdadm status` and `journalctl -k` show more"),
            ),
        ),
        None => None,
    }
}

/// Whether the volume must not be read or written at the moment.
pub(super) fn is_suspended(o: &Observation) -> bool {
    o.drbd.suspended.is_some() || o.volume_silent
}

/// Reconnects DRBD if the agent exited between a disconnect and the reconnect, or if a command left the reconnect to
/// the agent. This applies in any role, because nothing is replicated until then.
pub(super) fn finish_reconnect(o: &Observation, state: State) -> Option<Decision> {
    (o.drbd.alone && o.own_disconnect && o.split_brain.is_none()).then(|| {
        Decision::act(
            state,
            vec![Step::AskFencePeer],
            "DRBD was disconnected by two-node-ha for a moment, and is not connected yet",
        )
    })
}

/// Blocks a start without a usable copy: the disk here has failed or is only partly resynchronised, and the peer is not
/// connected. No answer of fence-peer helps then, and Pacemaker lets the peer join only after this start has ended. A
/// voter that already runs does not keep the peer out, and continues when the peer is back.
fn check_usable_copy(o: &Observation) -> Option<Decision> {
    if !o.starting || o.drbd.up_to_date || o.drbd.connected {
        return None;
    }
    let peer = &o.peer;
    let blocked = Decision::blocked(
        format!(
            "no usable copy of the data is within reach: the one here is not UpToDate, and DRBD has lost {peer} \
             ({})",
            o.drbd.summary
        ),
        format!(
            "start {peer}, whose copy is the good one: Pacemaker is notified that the voter cannot start here, so \
             that it lets {peer} join and starts the voter there. For the fault of the local disk: `journalctl -k`; \
             see two-node-ha-runbook(7), \"All writes are suspended\""
        ),
    );
    Some(blocked.only_here())
}

/// Whether I/O is still suspended after an inconclusive fence-peer call, and the peer seems to be joining the cluster
/// (`PeerNode::Unknown`). A pending Pacemaker query counts too, so that asking again does not reset the start timeout.
pub(super) fn awaits_joining_peer(o: &Observation) -> bool {
    o.drbd.suspended == Some(Suspended::Fencing)
        && o.fence_peer == FencePeer::Idle
        && !o.drbd.connected
        && !o.drbd.alone
        && o.split_brain.is_none()
        && matches!(
            o.peer_node,
            Asked::NotYet | Asked::Answer(PeerNode::Unknown)
        )
}

fn await_fence_peer(o: &Observation, state: State, resource: &str) -> Decision {
    let peer = &o.peer;
    let lost = format!("all writes are suspended: DRBD has lost {peer}");
    if o.drbd.connected {
        return Decision::wait(state, format!("{lost}, and is reconnecting"));
    }
    if o.split_brain.is_some() {
        return Decision::wait(
            state,
            format!("{lost}, and both nodes have written to their copies"),
        );
    }
    match o.fence_peer {
        FencePeer::Running => {
            return Decision::wait(
                state,
                format!("{lost}, and fence-peer is deciding whether this node may continue"),
            );
        }
        FencePeer::Requested => {
            return Decision::wait(
                state,
                format!("{lost}, and has just asked whether this node may continue"),
            );
        }
        FencePeer::Idle => {}
    }
    if o.drbd.alone {
        let warning = SUSPENSION_LASTS
            .raise(format!(
                "{lost}, and no longer tries to connect (StandAlone): somebody has disconnected it, or it has lost its address"
            ))
            .with_remedy(format!("`drbdadm connect {resource}` ends that. If the address is gone, and you have made sure that {peer} is \
                 powered off: `two-node-ha alone`"));
        return Decision::wait(state, lost).warning(warning);
    }
    let unanswered =
        format!("{lost}, and fence-peer could not confirm that this node may continue");
    match &o.peer_node {
        Asked::NotYet => Decision::act(state, vec![Step::AskPacemaker], unanswered),
        Asked::Answer(PeerNode::Down) => Decision::act(
            state,
            vec![Step::AskFencePeer],
            format!("{unanswered}; {peer} is now down, according to Pacemaker"),
        ),
        Asked::Answer(PeerNode::Online) => Decision::act(
            state,
            vec![Step::AskFencePeer],
            format!("{unanswered}; Pacemaker reaches {peer}, so fence-peer may succeed now"),
        ),
        Asked::Answer(PeerNode::Lost) => peer_not_fenced(o, state, &unanswered),
        Asked::Answer(PeerNode::Unknown) => {
            peer_not_known(state, &unanswered, "it is joining or leaving")
        }
        Asked::Silent(why) => peer_not_known(state, &unanswered, why),
    }
}

/// Waits for Pacemaker to fence a lost peer. Pacemaker does not fence while the voter is starting, so in that case this
/// triggers fence-peer, which requests the fencing itself.
fn peer_not_fenced(o: &Observation, state: State, unanswered: &str) -> Decision {
    let peer = &o.peer;
    let reason = format!("{unanswered}: {peer} has not been fenced");
    let decision = if o.starting {
        let why = format!("{reason}, and Pacemaker fences it only once this start has ended");
        Decision::act(state, vec![Step::AskFencePeer], why)
    } else {
        Decision::wait(state, reason)
    };
    decision.warning(
        SUSPENSION_LASTS
            .raise(format!(
                "{unanswered}: {peer} is lost and has not been fenced. DRBD is made to ask again as soon as it is fenced"
            ))
            .with_remedy(format!(
                "`stonith_admin --verbose --history {peer}` shows why. If you have made sure that {peer} is powered \
                 off: `two-node-ha alone`"
            )),
    )
}

fn peer_not_known(state: State, unanswered: &str, why: &str) -> Decision {
    Decision::wait(
        state,
        format!(
            "{unanswered}; Pacemaker's view is not known: {why}; see two-node-ha-runbook(7), \"All writes are \
             suspended\""
        ),
    )
}
