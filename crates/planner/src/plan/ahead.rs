//! Steps that are taken before Pacemaker starts the failover unit, while DRBD is primary here or the volume is mounted
//! already. They shorten the takeover.
//!
//! These steps cannot create a second voter (invariant I8): no service starts before Pacemaker has started the failover
//! unit.

use two_node_ha_config::Config;

use super::{Decision, State, Step, Target, evidence, stop_if_needed, suspended_io, voter};
use crate::observation::{Asked, Known, Mount, Observation, PeerNode, Role};

/// Plans for a node whose DRBD is primary, while nothing is mounted yet.
///
/// The spare's datastore runs on until the volume is mounted. The API server reconnects with backoff, so a shorter
/// datastore outage also means a shorter reconnect delay. A datastore that has become a voter off the volume is stopped
/// at once, since it would accept more writes there.
///
/// Leaving the spare running is safe (invariants I1 and I4): the spare's databases are on this node's own disk, where a
/// mount changes nothing, and a takeover stops them before it changes a link or the volume.
pub(super) fn promoted(o: &Observation) -> Decision {
    let reason = "DRBD is primary here; waiting for Pacemaker to mount the volume";
    // Query now, in parallel with the mount, because Pacemaker's answer takes as long as a whole recovery. If DRBD is
    // disconnected, ask Pacemaker whether the peer is dead; otherwise ask the peer's agent for its report.
    let dead_or_not = !o.drbd.connected && o.peer_node == Asked::NotYet;
    let doing_what = o.drbd.connected && o.peer_report == Asked::NotYet;
    let question = dead_or_not
        .then_some(Step::AskPacemaker)
        .or(doing_what.then_some(Step::AskPeer));
    let votes = evidence::voter_off_the_volume(o).is_some();
    let stop = votes.then(|| stop_if_needed(o)).flatten();
    let steps: Vec<Step> = question.into_iter().chain(stop).collect();
    if steps.is_empty() {
        return Decision::wait(State::PrimaryPrep, reason);
    }
    Decision::act(State::PrimaryPrep, steps, reason)
}

/// Plans for a node that has the volume mounted, while the failover unit does not run yet.
pub(super) fn mounted(o: &Observation, config: &Config) -> Decision {
    let mut waits = format!(
        "the volume is mounted here; waiting for Pacemaker to start {}",
        config.pacemaker.failover_resource
    );
    if !o.just_mounted {
        // Pacemaker may have tried to start the unit, and given up.
        waits +=
            ". If that lasts, see two-node-ha-runbook(7), \"This node could not become the voter\"";
    }
    let steps = steps(o, config);
    if steps.is_empty() {
        return Decision::wait(State::PrimaryPrep, waits);
    }
    let changes =
        |step: &Step| matches!(step, Step::BeginEpoch | Step::Flip(..) | Step::Recover(_));
    let state = if steps.iter().any(changes) {
        State::Recovering
    } else {
        State::PrimaryPrep
    };
    Decision::act(state, steps, waits)
}

/// The steps of the takeover that may be taken before the failover unit runs.
fn steps(o: &Observation, config: &Config) -> Vec<Step> {
    let still = suspended_io::is_suspended(o)
        || suspended_io::finish_reconnect(o, State::PrimaryPrep).is_some();
    if !o.just_mounted || o.mount != Mount::ReadWrite || o.drbd.role != Role::Primary || still {
        return Vec::new();
    }
    let epoch = match &o.epoch {
        Known::Present(epoch) if epoch.epoch >= o.journal.highest_epoch => epoch,
        Known::Present(_) | Known::Absent | Known::Unreadable(_) => return Vec::new(),
    };
    // Modify the volume early only if the peer is down, so that no other node can own it. Otherwise somebody may have
    // mounted it by hand just to inspect it.
    let alone = o.peer_node == Asked::Answer(PeerNode::Down);
    let early = |step: &Step| match step {
        Step::AskPeer | Step::AskPacemaker | Step::RememberEpoch(_) | Step::StopServices => true,
        Step::BeginEpoch | Step::Flip(_, Target::Volume) | Step::Recover(_) => alone,
        Step::AskPromotion
        | Step::RemoveConstraint(_)
        | Step::AskFencePeer
        | Step::StopPeer
        | Step::ProtectMountPoint
        | Step::StartMember
        | Step::MarkOnlyMember
        | Step::RemoveOwnMember
        | Step::MoveOntoVolume
        | Step::KeepIdentity(_)
        | Step::Leave(_)
        | Step::KeepOriginal(_)
        | Step::Flip(_, Target::Spare)
        | Step::FencePeer
        | Step::FetchLogs
        | Step::RenewEpoch(_)
        | Step::Rejoin(_)
        | Step::StartServices
        | Step::StartRest
        | Step::ConfirmVoter
        | Step::ReportReleased => false,
    };
    let all = voter::with_epoch(o, config, epoch).steps;
    all.into_iter().take_while(early).collect()
}
