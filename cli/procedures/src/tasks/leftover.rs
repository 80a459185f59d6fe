//! The tasks for a copy of the volume that is left from an earlier set-up.

use std::fs::File;

use two_node_ha_disk::remove_file_if_there;
use two_node_ha_host::links;
use two_node_ha_planner::observation::LinkTarget;
use two_node_ha_site::setup::offline_volume::OfflineVolume;

use super::backing_device::zero_both_ends;
use super::local::Node;

impl Node<'_> {
    /// A file system that cannot be read may have them.
    pub(super) fn has_databases(&self) -> bool {
        let volume = OfflineVolume::mount(self.config, self.paths, self.runner);
        !volume.is_ok_and(|volume| matches!(volume.record().try_exists(), Ok(false)))
    }

    /// The file system goes last, so that it is found again after an interruption.
    pub(super) fn wipe(&self) -> Result<(), String> {
        let is_plain =
            |database| links::leads(self.paths, self.config, database) == LinkTarget::Directory;
        if !self.config.volume.is_storage() && !self.config.k8s.databases().all(is_plain) {
            return Err(
                "its databases have moved meanwhile, so its copy of the volume is not emptied"
                    .into(),
            );
        }
        let resource = &self.config.volume.resource;
        if self.drbd()?.is_some() {
            self.run("drbdadm", &["down", resource])?;
        }
        let lead = self.paths.lead();
        remove_file_if_there(&lead)
            .map_err(|error| format!("removing {}: {error}", lead.display()))?;
        self.run("drbdadm", &["create-md", "--force", resource])?;
        let path = self.backing_path();
        let file = File::options().read(true).write(true).open(&path);
        file.and_then(|file| zero_both_ends(&file))
            .map_err(|error| format!("overwriting {}: {error}", path.display()))
    }
}
