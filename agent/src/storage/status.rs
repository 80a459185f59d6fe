//! What the agent says about the storage.

use std::sync::atomic::Ordering;

use two_node_ha_command::Runner;
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_host::live;
use two_node_ha_host::volume_size::STORAGE_GROWING;
use two_node_ha_host::{backing_disk, mounts, volume_size};
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::observation::Mount;
use two_node_ha_protocol::storage::StorageStatus;

use super::{StorageState, locked};
use crate::observe::split_brain::has_unrecorded_resync;

impl StorageState {
    pub fn status(&self, runner: &dyn Runner) -> StorageStatus {
        let drbd = live::drbd_of(self.keepers.view.drbd.read(runner), &self.config);
        let volume = &self.config.volume;
        let report = locked(&self.report);
        StorageStatus {
            mount: mounts::of(&self.paths, volume).unwrap_or(Mount::None),
            trust: self.keepers.storage_trust().clone(),
            unconfirmed: Unconfirmed::new(&self.paths.run_of_volume()).is_marked(),
            excluded: self.keepers.is_storage_excluded.load(Ordering::Relaxed),
            split_brain: !drbd.connected && self.paths.storage_split().exists()
                || self.paths.resolution().exists(),
            usage: report.usage,
            spare_unfit: report.spare_unfit.clone(),
            unscheduled: report.unscheduled.clone(),
            drbd,
        }
    }

    /// The conditions of this node. Those of the two copies take both nodes' answers.
    pub fn find_conditions(&self, status: &StorageStatus) -> Vec<Condition> {
        let volume = &self.config.volume;
        // A look at a volume that is suspended, or about to be, may hang.
        let works = status.mount == Mount::ReadWrite
            && status.drbd.connected
            && status.drbd.suspended.is_none();
        let mut all = Self::adopt(
            backing_disk::check(&self.paths, volume),
            volume_size::check(&self.paths, volume, works),
        );
        let report = locked(&self.report);
        all.extend(report.conditions.clone());
        all.extend(report.failure.iter().map(|why| {
            Kind::warning("claims-not-served", "A claim is refused, full or lost")
                .raise(format!("claims are not served: {why}"))
        }));
        all
    }

    /// Gives the conditions of any volume kinds of their own: these say nothing about the datastore.
    pub(super) fn adopt(disk: Option<Condition>, size: Option<Condition>) -> Vec<Condition> {
        let both = [
            (
                Kind::warning("storage-disk", "A disk has vanished or failed"),
                disk,
            ),
            (STORAGE_GROWING, size),
        ];
        let adopt = |(kind, found): (Kind, Option<Condition>)| {
            found.map(|one| {
                kind.raise(one.what)
                    .with_remedy(one.remedy.unwrap_or_default())
            })
        };
        both.into_iter().filter_map(adopt).collect()
    }

    /// Tells the peer that its copy is the same as this one, or why not.
    pub fn confirm(&self, runner: &dyn Runner) -> Result<(), String> {
        let drbd = live::drbd(runner, &self.config);
        if drbd.equal && !has_unrecorded_resync(self.here()) {
            return Ok(());
        }
        Err(format!("DRBD on {} is {}", self.node.name, drbd.summary))
    }
}
