//! Leaves the volume: before Pacemaker unmounts it, or after the failover unit has died.

use super::{Decision, State, Step, Target, stop_if_needed, suspended_io};
use crate::condition::Kind;
use crate::observation::{LinkTarget, Mount, Observation, Request};

pub(super) fn plan(o: &Observation) -> Decision {
    // The peer's spare may keep running: k8s-dqlite gets SIGKILL here, so it cannot hand its role over (invariant I4).
    let mut steps: Vec<Step> = stop_if_needed(o).into_iter().collect();
    if suspended_io::is_suspended(o) && o.mount == Mount::ReadWrite {
        // While I/O is suspended, this node can neither copy its identity files from the volume nor unmount it.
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
            // `Leave` also copies the identity files from the volume, since certificates may have been renewed there.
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

/// Releases the volume when this node's own disk is not writable. The databases are stopped, so the remaining steps can
/// be skipped safely. After the unmount, a leftover link points into an empty, immutable directory. A leftover token
/// lets no service start unless the failover unit holds the role.
fn leave_without_disk(o: &Observation, why: &str) -> Decision {
    let warning = Kind::warning("released-without-disk", "A file system is full").raise(format!(
        "{why}. The k8s services are stopped, so the volume is released anyway; until this node's own disk can be \
         written again nothing starts here"
    ));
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
