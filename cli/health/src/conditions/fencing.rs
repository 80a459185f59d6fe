//! Whether each node could fence the other, by what Pacemaker's monitors have found.

use two_node_ha_config::{FenceDevice, FencingMode};
use two_node_ha_pacemaker::{FailedOperation, FenceStatus, ResourceInstance, Status};
use two_node_ha_planner::condition::{Condition, Kind};

use crate::picture::{Node, PairStatus};

/// No fencing level of the other node works.
pub const CANNOT_FENCE: Kind = Kind::degraded("cannot-fence", "A fence device does not work");

/// The configuration has fence devices, and Pacemaker uses none.
pub const FENCING_OFF: Kind = Kind::degraded("fencing-off", "A fence device does not work");

/// A node is lost, and its fencing has failed.
pub const UNFENCED: Kind = Kind::blocked("unfenced", "The other node has not been fenced");

pub(super) fn find(pair: &PairStatus) -> Vec<Condition> {
    let Ok(status) = &pair.cluster else {
        return Vec::new();
    };
    let mut all = Vec::new();
    let has_devices = pair.config.fencing.mode == FencingMode::Stonith;
    if has_devices && status.stonith_enabled == Some(false) {
        let what = "fencing is switched off in Pacemaker: a takeover would wait for a person";
        all.push(FENCING_OFF.raise(what).with_remedy("two-node-ha apply"));
    }
    for target in &pair.nodes {
        // Clearing the failures, as the others advise, would not help then.
        if let Some(unfenced) = check_lost(status, target) {
            all.push(unfenced);
            continue;
        }
        if has_devices {
            all.extend(check_devices(pair, status, &target.name));
        }
        all.extend(check_last_fencing(status, &target.name));
    }
    all
}

/// Pacemaker keeps trying, so the newest fencing that has ended counts.
fn check_lost(status: &Status, node: &Node) -> Option<Condition> {
    let name = &node.name;
    let mut ended = status
        .fence_history
        .iter()
        .filter(|event| event.status != FenceStatus::Pending);
    let has_failed = ended.find(|event| event.target == *name)?.status == FenceStatus::Failed;
    // A node that still answers is not off.
    let is_lost = status.node(name)?.unclean && !node.here && node.state().is_none();
    (is_lost && has_failed).then(|| {
        UNFENCED
            .raise("it is lost, and its fencing has failed: a management controller loses its power with its machine")
            .with_remedy(format!("make sure that {name} is off; then, here: two-node-ha alone"))
            .on(name)
    })
}

/// Whether this operation is one of the device's.
pub(super) fn is_about_device(failure: &FailedOperation, device: &FenceDevice) -> bool {
    let mut actions = ["start", "stop", "monitor"].iter();
    actions.any(|action| {
        failure
            .operation
            .starts_with(&format!("{}_{action}_", device.name))
    })
}

/// The devices that switch `target` off run on the other node, so the conditions are that node's.
fn check_devices(pair: &PairStatus, status: &Status, target: &str) -> Vec<Condition> {
    let fencer = &pair.other(target).name;
    let devices = pair.config.fencing.devices.iter();
    let devices: Vec<_> = devices.filter(|device| device.node == target).collect();
    let failure = |device: &FenceDevice| {
        let mut failures = status.failures.iter();
        failures.find(|failure| is_about_device(failure, device))
    };
    // Pacemaker stops the devices of a node that is out of service or has started alone, which are conditions already.
    let may_run = status.with_quorum != Some(false)
        && status
            .node(fencer)
            .is_some_and(|node| node.online && !node.standby && !node.pending);
    // A failure expires before the next start has failed, so a device that is stopped counts without one.
    let is_down = |device: &FenceDevice| may_run && !is_running(pair, status, device);
    let level_fails = |level| devices.iter().any(|one| one.level == level && is_down(one));
    let cannot_fence =
        pair.config.witness.is_none() && devices.iter().all(|device| level_fails(device.level));
    let affected = devices
        .iter()
        .filter(|one| is_down(one) || failure(one).is_some());
    affected
        .map(|device| {
            let name = &device.name;
            let why = failure(device).map_or(format!("{name} does not run"), FailedOperation::describe);
            let condition = if cannot_fence && is_down(device) {
                CANNOT_FENCE.raise(format!("it cannot fence {target}: {why}"))
            } else {
                Kind::warning("fence-device-failed", "A fence device does not work")
                    .raise(format!("a fence device of {target} is unreliable: {why}"))
            };
            let remedy = format!(
                "`two-node-ha doctor` on {fencer} asks the device, and compares Pacemaker's resources. Once it \
                 answers: `crm_resource --cleanup -r {name}`"
            );
            condition.with_remedy(remedy).on(fencer)
        })
        .collect()
}

/// A device that Pacemaker lacks may run there under a name that the configuration does not have.
fn is_running(pair: &PairStatus, status: &Status, device: &FenceDevice) -> bool {
    let works = |one: &ResourceInstance| one.active && !one.failed;
    if status.instances(&device.name).next().is_some() {
        return status.instances(&device.name).any(works);
    }
    let configured = &pair.config.fencing.devices;
    let mut others = status.resources.iter().filter(|one| {
        one.agent.starts_with("stonith:") && configured.iter().all(|device| device.name != one.id)
    });
    others.any(works)
}

fn check_last_fencing(status: &Status, target: &str) -> Option<Condition> {
    // The newest event is the first.
    let mut events = status.fence_history.iter();
    let last = events.find(|event| event.target == target)?;
    let why = last.reason.as_ref().map(|why| format!(": {why}"));
    (last.status == FenceStatus::Failed).then(|| {
        Kind::warning("fencing-failed", "A fence device does not work")
            .raise(format!("the last fencing of {target} failed{}", why.unwrap_or_default()))
            .with_remedy(format!(
                "see whether its fence device answers: two-node-ha doctor. Then stonith_admin --cleanup --history {target}"
            ))
    })
}
