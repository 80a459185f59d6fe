//! The observer: reads everything about this node that a decision depends on, and changes nothing.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use two_node_ha_datastore::logs::LogReader;
use two_node_ha_host::live;
use two_node_ha_host::snap::find_replaced_proxy;
use two_node_ha_host::{links, mounts};
use two_node_ha_node::FAILOVER_UNIT;
use two_node_ha_pacemaker::lock;
use two_node_ha_planner::machine::Observed;
use two_node_ha_planner::observation::{LinkTarget, Mount, Services};
use two_node_ha_planner::record::Trust;

use super::shared::Shared;
use crate::act::Actor;
use crate::observe::volume::{self, VolumeReader};
use crate::observe::{node, units};
use crate::thread::locked;

/// Observes this node. Keeps what the next observation can reuse.
#[derive(Debug, Default)]
pub(super) struct Observer {
    volume: VolumeReader,
    /// Caches of the logs on the volume and of those on this node's own disk. They are separate because a read of the
    /// volume may never return.
    volume_log_reader: Arc<Mutex<LogReader>>,
    log_reader: LogReader,
}

impl Observer {
    /// Observes the node through the executor's interfaces. No step runs meanwhile.
    pub(super) fn observe(&mut self, actor: &Actor, trust: &Trust, shared: &Shared) -> Observed {
        let (request, hold) = shared.request_and_hold();
        let Self {
            volume,
            volume_log_reader,
            log_reader,
        } = self;
        let (paths, config) = (&actor.paths, &actor.config);
        let mount = match mounts::of_volume(paths, config) {
            Ok(mount) => mount,
            Err(error) => Mount::Foreign(format!("unknown: {error}")),
        };
        // The forwarder stands in for the datastore only while the token exists. It keeps running when the services are
        // stopped, and must not make them look started.
        let token = paths.token().exists();
        let observe_units = || {
            let forwards = token && links::forwards(paths, config);
            let mut units = units::observe(&*actor.systemd, config, FAILOVER_UNIT, forwards);
            units
                .down
                .retain(|name| find_replaced_proxy(paths, config) != Some(config.k8s.unit(name)));
            units
        };
        let mut systemd = observe_units();
        let drbd = live::drbd_of(shared.keepers.view.drbd.read(&*actor.runner), config);
        let leads = |database| links::leads(paths, config, database) == LinkTarget::ToVolume;
        let leads = config.k8s.databases().any(leads);
        let (on_volume, volume_silent) = if mount != Mount::ReadWrite {
            (volume.unmounted(), false)
        } else if let Some(seen) = volume.view_after_leaving(request, leads, Instant::now()) {
            (seen, false)
        } else {
            let (paths, config) = (paths.clone(), Arc::clone(config));
            let log_reader = Arc::clone(volume_log_reader);
            volume.read(drbd.suspended.is_some(), volume::PATIENCE, move || {
                // One read at a time. A poisoned lock is safe to use, because the reader holds only plain values.
                let mut log_reader = locked(&log_reader);
                node::volume(&paths, &config, &mut log_reader)
            })
        };
        let databases = node::databases(paths, config, &on_volume, log_reader);
        if token && databases.values().any(|d| d.leads == LinkTarget::Nowhere) {
            // `k8s remove-node` may have changed the directories meanwhile. It has snapd stop services that do not count
            // as down.
            systemd = observe_units();
            systemd.snap = actor.systemd.snap(config, true);
        }
        let spare_runs = token
            && systemd.services == Services::Running
            && databases.values().all(|d| d.leads == LinkTarget::ToSpare);
        let spare_epoch = actor.journal.spare_epoch.values().copied().max();
        let spare_epoch = spare_epoch.filter(|_| spare_runs && drbd.connected);
        Observed {
            standing: shared.standing.observe(spare_epoch),
            mount_point: node::mount_point(paths, config, &mount),
            request,
            hold,
            failover_unit: systemd.failover,
            shutting_down: actor.systemd.shutting_down(),
            databases,
            epoch: on_volume.epoch,
            volume_silent,
            handler_running: lock::is_held(&paths.run(), &config.volume.resource),
            own_disconnect: paths.own_disconnect().exists(),
            journal: actor.journal.clone(),
            trust: trust.clone(),
            services: systemd.services,
            down: systemd.down,
            snap: systemd.snap,
            token,
            resolution: node::resolution(paths),
            split_brain_reported: !drbd.connected && node::split_brain_reported(paths),
            drbd,
            mount,
        }
    }
}
