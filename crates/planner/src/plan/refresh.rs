//! A refresh of the snap, in which snapd replaces its revision. snapd stops the services one by one, in no particular
//! order, deletes their units, and starts all services from the new revision at the end. A service that was started in
//! between keeps running from the old revision, because snapd's start finds it running.
//!
//! `snap restart`, `snap stop` and `systemctl stop` are waited for as well: a start cancels a stop job, and snapd gives
//! up at the first job that fails.

use two_node_ha_config::Config;

use super::{Decision, State, Step, rest};
use crate::condition::Kind;
use crate::observation::{Observation, Request, Services};

/// Leaves the services to snapd during a refresh, and restarts those that still run from the old revision after it.
pub(super) fn plan(o: &Observation, config: &Config, decision: &mut Decision) {
    // Nothing may delay a node that is leaving the volume.
    if o.request == Request::Release || o.shutting_down {
        return;
    }
    if o.leaves_services_alone() {
        leave_to_snapd(o, decision);
    } else if o.services == Services::Running && o.token && !o.snap.outdated.is_empty() {
        restart_outdated(o, config, decision);
    }
}

/// Postpones the first step that needs the snap, and all steps after it, until snapd is done.
fn leave_to_snapd(o: &Observation, decision: &mut Decision) {
    let first = decision.steps.iter().position(needs_the_snap);
    if let Some(first) = first {
        decision.steps.truncate(first);
    }
    if decision.state != State::Blocked {
        decision.settled = false;
    }
    if !o.snap.refreshing {
        if decision.state != State::Blocked {
            decision.reasons.push(
                "no service is started while snapd or systemd is at work on them (`snap changes`, `systemctl list-jobs`)".into(),
            );
        }
        return;
    }
    let kind = Kind::warning("snap-refreshing", "The snap is being refreshed");
    decision.warn(kind.raise(
        "snapd is refreshing the snap: the services that it stops are left alone until it has started them \
         again (`snap changes`)",
    ));
}

fn needs_the_snap(step: &Step) -> bool {
    match step {
        Step::StartServices | Step::StartRest | Step::StartMember => true,
        Step::AskPeer
        | Step::AskPacemaker
        | Step::AskPromotion
        | Step::RemoveConstraint(_)
        | Step::AskFencePeer
        | Step::StopPeer
        | Step::ProtectMountPoint
        | Step::StopServices
        | Step::MarkOnlyMember
        | Step::RemoveOwnMember
        | Step::MoveOntoVolume
        | Step::RememberEpoch(_)
        | Step::KeepIdentity(_)
        | Step::Leave(_)
        | Step::KeepOriginal(_)
        | Step::Flip(..)
        | Step::BeginEpoch
        | Step::FencePeer
        | Step::FetchLogs
        | Step::RenewEpoch(_)
        | Step::Recover(_)
        | Step::Rejoin(_)
        | Step::ConfirmVoter
        | Step::ReportReleased => false,
    }
}

/// Restarts the services of an old revision on a spare, which disturbs nobody, and only warns of them on a voter.
fn restart_outdated(o: &Observation, config: &Config, decision: &mut Decision) {
    let names: Vec<&str> = o.snap.outdated.iter().map(String::as_str).collect();
    let names = names.join(", ");
    if decision.state == State::PrimaryRunning {
        decision.warn(
            Kind::warning("old-revision", "A service runs from an old revision")
                .raise(format!(
                    "still running from a revision of the snap that is not the installed one: {names}. A restart \
                     here interrupts the datastore, so you choose when"
                ))
                .with_remedy(format!(
                    "`two-node-ha move {}` moves the role to the other node and restarts them",
                    o.peer
                )),
        );
        return;
    }
    let is_spare = o.request == Request::None && decision.steps.is_empty();
    if !is_spare || !rest::may_start(o, decision) {
        return;
    }
    let writes = |name: &String| {
        name == config.k8s.distribution.datastore.service
            || config.k8s.datastore_services.contains(name)
    };
    // The databases restart before the other services, which are their clients.
    decision.steps = if o.snap.outdated.iter().any(writes) {
        vec![Step::StopServices, Step::StartServices]
    } else {
        vec![Step::StartRest]
    };
    decision.state = State::Syncing;
    decision.settled = false;
    decision.reasons.push(format!(
        "restarted, as they still run from a revision of the snap that is not the installed one: {names}"
    ));
}
