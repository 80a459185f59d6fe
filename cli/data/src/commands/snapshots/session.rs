//! What each command for snapshots and clones needs of the voter.

use std::time::Duration;

use two_node_ha_config::{Storage, VolumeKind};
use two_node_ha_host::claim_snapshots::{Listed, Snapshots};
use two_node_ha_host::{lock, wait};
use two_node_ha_kube::Api;
use two_node_ha_node::claims_root;
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::cloner::Cloner;
use two_node_ha_repository::manifest::Manifest;
use two_node_ha_repository::selection::select;
use two_node_ha_site::Site;
use two_node_ha_site::backup::repository::is_mounted;
use two_node_ha_site::failure::Failure;
use two_node_ha_site::waiting::waiting_for;

/// How long another snapshot, or the deletion of one, is waited for.
const PATIENCE: Duration = Duration::from_secs(600);
const PAUSE: Duration = Duration::from_millis(100);

pub struct Session<'a> {
    pub site: &'a Site,
    pub storage: &'a Storage,
}

impl<'a> Session<'a> {
    pub fn open(site: &'a Site) -> Result<Self, Failure> {
        site.volume(VolumeKind::Storage)?;
        let storage = site
            .config
            .storage
            .as_ref()
            .filter(|own| is_mounted(site, &own.volume));
        let storage = storage.ok_or("nothing was done: the storage is not mounted here. Run this on the voter, which `two-node-ha status` names")?;
        Ok(Self { site, storage })
    }

    pub fn store(&self) -> Snapshots<'_> {
        Snapshots(&self.storage.volume.mount_point)
    }

    pub fn cloner(&self) -> Cloner<'_> {
        Cloner {
            paths: &self.site.paths,
            point: &self.storage.volume.mount_point,
            freeze_timeout: self.site.config.backup.freeze_timeout,
        }
    }

    pub fn list(&self) -> Result<Listed, Failure> {
        self.store().list(&Listed::default()).map_err(Failure::of)
    }

    pub fn order(&self, order: ClaimsOrder) -> Result<Vec<Entry>, Failure> {
        self.site.agent().list_claims(order)
    }

    /// While it is held, no snapshot gives way, and the agent watches any freeze.
    pub fn lock(&self) -> Result<lock::Lock, Failure> {
        let (paths, _waiting) = (
            &self.site.paths,
            waiting_for("another snapshot, clone or rollback"),
        );
        let take = || lock::take(paths, &paths.snapshot_lock()).map(Result::ok);
        let taken = wait::until(wait::deadline(PATIENCE), PAUSE, take).map_err(|why| {
            Failure::of(two_node_ha_disk::io_error("lock", &paths.snapshot_lock())(
                why,
            ))
        })?;
        let taken = taken.ok_or("nothing was done: another snapshot, clone or rollback is under way. `pgrep -a two-node-ha` shows it")?;
        self.site.agent().watch_backup()?;
        Ok(taken)
    }

    /// What has given way has its blocks until then.
    pub fn wait_until_swept(&self) -> Result<(), Failure> {
        let _waiting = waiting_for("the deletion of older snapshots");
        wait::until(wait::deadline(PATIENCE), PAUSE, || {
            Ok::<_, Failure>((!self.store().is_sweeping()).then_some(()))
        })?
        .ok_or("the agent is still deleting on the storage: see `two-node-ha status`".into())
    }

    /// Such claims as they are on the storage now.
    pub fn select(
        &self,
        api: &dyn Api,
        is_meant: &dyn Fn(&Claim) -> bool,
    ) -> Result<Manifest, Failure> {
        let root = claims_root(&self.storage.volume.mount_point);
        select(
            api,
            &self.order(ClaimsOrder::Look)?,
            &root.to_string_lossy(),
            is_meant,
        )
        .map_err(Failure::of)
    }
}
