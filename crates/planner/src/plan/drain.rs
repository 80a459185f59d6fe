//! Leaves the volume: before Pacemaker unmounts it, or after the failover unit has died.

use super::{Decision, State, Step, Target, stop_if_needed, suspended_io};
use crate::observation::{LinkTarget, Mount, Observation, Request};

pub(super) fn plan(o: &Observation) -> Decision {
    // I4: k8s-dqlite is killed here and does not hand its role over, so the peer's spare may run on.
    let mut steps: Vec<Step> = stop_if_needed(o).into_iter().collect();
    if suspended_io::is_suspended(o) && o.mount == Mount::ReadWrite {
        // A suspended volume cannot be read, so that the identities cannot be copied from it, and it cannot be
        // unmounted.
        let why = "the volume has to be released, but its I/O is suspended";
        return if steps.is_empty() {
            Decision::wait(State::Draining, why)
        } else {
            Decision::act(State::Draining, steps, why)
        };
    }
    if let Some(why) = o.own_disk.as_ref().filter(|_| !o.services.may_write()) {
        return leave_without_disk(o, why);
    }
    for (database, directories) in &o.databases {
        if directories.leads == LinkTarget::ToVolume {
            // Certificates may have been renewed on the volume since this node became the voter.
            steps.push(if o.mount == Mount::ReadWrite {
                Step::Leave(*database)
            } else {
                Step::Flip(*database, Target::Spare)
            });
        }
    }
    let reason = match o.request {
        Request::Release => "Pacemaker takes the voter role away from this node",
        Request::None | Request::Hold => {
            "the failover unit is gone, so Pacemaker may unmount the volume at any moment"
        }
    };
    if o.request == Request::Release {
        steps.push(Step::ReportReleased);
    }
    Decision::act(State::Draining, steps, reason)
}

/// Leaves the volume without writing to this node's own disk, which refuses writes. Nothing runs on the volume, and the
/// remaining steps are not essential: a link that still leads onto the volume leads into an empty, immutable directory
/// after the unmount, and a remaining token opens no gate while no failover unit holds the role.
fn leave_without_disk(o: &Observation, why: &str) -> Decision {
    let warning = format!(
        "{why}. The k8s services are stopped, so the volume is released anyway; until this node's own disk can be \
         written again nothing starts here; see two-node-ha-runbook(7), \"A file system is full\""
    );
    let decision = match o.request {
        Request::Release => Decision::act(
            State::Draining,
            vec![Step::ReportReleased],
            "Pacemaker takes the voter role away from this node",
        ),
        Request::None | Request::Hold => Decision::wait(
            State::Draining,
            "the failover unit is gone, and the services are stopped",
        ),
    };
    decision.warning(warning)
}
