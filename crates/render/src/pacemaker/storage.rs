//! The storage, which follows the voter and has no say in where that runs (V2).

use two_node_ha_config::{Config, Storage};

use super::{
    Constraint, FS_MONITOR_INTERVAL, FS_START, MONITOR, Model, PROMOTED, Resource, drbd,
    drbd_failure_timeout, failure_limits, monitor, operation, pair, promotable, stop,
};

/// Adds the storage, if there is one.
pub(super) fn add(model: &mut Model, c: &Config) {
    let Some((storage, own)) = c.storage.as_ref().zip(c.for_storage()) else {
        return;
    };
    // Notifications would run beside the datastore's takeover. The monitors keep the promotion scores.
    let (mut replica, mut clone) = (drbd(&own), promotable(&own, false));
    replica
        .params
        .push(pair("ignore_missing_notifications", "true"));
    clone.meta.push(pair("critical", "false"));
    model.resources.extend([replica, role(c, storage)]);
    model.clones.push(clone);
    model.constraints.extend([
        Constraint::Colocation {
            id: "storage_with_voter".into(),
            what: Storage::CLONE.into(),
            what_role: Some(PROMOTED),
            with: c.pacemaker.drbd_clone.clone(),
            role: Some(PROMOTED),
        },
        // That colocation alone would have even a copy without a score promoted.
        Constraint::NeedsScore {
            id: "storage_not_stale",
            clone: Storage::CLONE,
            primitive: Storage::DRBD,
        },
        // The pods end while the API answers, and a datastore that restarts in place leaves them alone.
        Constraint::Order {
            id: "storage_after_voter",
            kind: "Optional",
            first: (c.pacemaker.failover_resource.clone(), "start"),
            then: (Storage::CLONE.into(), "promote"),
        },
        Constraint::Colocation {
            id: "storage_fs_with_drbd".into(),
            what: Storage::ROLE.into(),
            what_role: None,
            with: Storage::CLONE.into(),
            role: Some(PROMOTED),
        },
        Constraint::Order {
            id: "storage_fs_after_drbd",
            kind: "Mandatory",
            first: (Storage::CLONE.into(), "promote"),
            then: (Storage::ROLE.into(), "start"),
        },
    ]);
}

fn role(c: &Config, storage: &Storage) -> Resource {
    let mut meta = failure_limits(c, drbd_failure_timeout(c));
    meta.push(pair("critical", "false"));
    Resource {
        id: Storage::ROLE.into(),
        class: "ocf",
        provider: Some("two-node-ha"),
        agent: "storage".into(),
        params: vec![
            pair("device", storage.volume.device.to_string_lossy()),
            pair("directory", storage.volume.mount_point.to_string_lossy()),
        ],
        operations: vec![
            operation("start", FS_START),
            stop(c, storage.stop_timeout + Storage::UNMOUNT),
            monitor(FS_MONITOR_INTERVAL, MONITOR, None),
        ],
        meta,
    }
}
