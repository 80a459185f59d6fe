//! Prepares a revision of MicroK8s that has not run under two-node-ha yet: the first one, or one that a revert has brought
//! back.

use two_node_ha_datastore::microk8s::{lease_times, revisions};
use two_node_ha_disk::link;
use two_node_ha_host::links::revision::Backend;
use two_node_ha_planner::Database;

use super::services::STOP;
use super::{Actor, Error};

impl Actor {
    /// Links the current revision's state directory to the role link. During a refresh there is no current revision; the
    /// next start of the services catches up.
    pub(super) fn link_revision(&self, database: Database) -> Result<(), Error> {
        let Some(backend) = Backend::of(&self.paths, &self.config, database) else {
            return Ok(());
        };
        let directory = &backend.directory;
        if !directory.parent().is_some_and(std::path::Path::exists) {
            return Ok(());
        }
        if !backend.is_linked() {
            self.context().require_services_stopped()?;
            tracing::info!(
                "{} becomes a link to {}; a database in it is kept as {}-TIME",
                directory.display(),
                backend.role_link.display(),
                link::kept_name(&backend.role_link).display()
            );
        }
        revisions::link(&backend).map_err(Error::io("linking", directory))
    }

    /// Lets kubelite outlive a takeover. One that runs with the old times is stopped, for the caller to start. A failure
    /// must not keep the datastore from starting; `doctor` reports it.
    pub(super) fn raise_lease_times(&self) {
        let k8s = &self.config.k8s;
        if !k8s.distribution.has_kubelite {
            return;
        }
        match lease_times::raise(&self.paths, &self.config) {
            Ok(false) => {}
            Ok(true) => {
                tracing::info!(
                    "kubelite now waits {} for its datastore before it ends",
                    lease_times::RAISED[0]
                );
                let unit = k8s.unit(k8s.distribution.api_server);
                self.systemd.kill(&unit);
                if let Err(error) = self.systemd.stop(&[unit], STOP, &mut || {}) {
                    tracing::warn!("kubelite may still run with its old times: {error}");
                }
            }
            Err(why) => tracing::warn!("kubelite may end during a takeover: {why}"),
        }
    }
}
