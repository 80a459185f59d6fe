//! This node's part in the backups to `backup.repository`.

use std::time::Duration;

use two_node_ha_config::{Config, PATH, Volume};
use two_node_ha_host::store::Record as _;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_host::{mounts, wait};
use two_node_ha_node::Paths;
use two_node_ha_node::clock;
use two_node_ha_planner::observation::Mount;
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::Restic;
use two_node_ha_repository::catalog::Catalog;
use two_node_ha_repository::send::{Job, Sent};

use super::{Made, place};
use crate::Site;

/// How long a scheduled backup waits for locks in all. That is half of its unit's time.
const PATIENCE: Duration = Duration::from_secs(3 * 3600);

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{PATH} has no backup.repository: see two-node-ha-backup(7)")]
    NotConfigured,
    #[error(transparent)]
    NotMounted(#[from] place::NotMounted),
    #[error(transparent)]
    Repository(#[from] two_node_ha_repository::Error),
    #[error("{0}")]
    Datastore(String),
    #[error("the claims cannot be listed: {0}")]
    Claims(String),
}

pub fn open<'a>(paths: &'a Paths, config: &'a Config) -> Result<Restic<'a>, Error> {
    let repository = config
        .backup
        .repository
        .as_ref()
        .ok_or(Error::NotConfigured)?;
    repository
        .directory()
        .map_or(Ok(()), |own| place::require_mounted(paths, &paths.at(own)))?;
    let restic = Restic::new(paths, repository, &|line| errln!("{line}"))?;
    for name in &restic.passed_over {
        errln!(
            "warning: {name} in backup.environment_file is passed over: restic gets backup.repository and backup.password_file"
        );
    }
    Ok(restic)
}

pub fn warn_of_gaps(catalog: &Catalog) {
    if let Some(said) = &catalog.warning {
        errln!("warning: the list of backups may lack some: {said}");
    }
}

pub fn is_mounted(site: &Site, volume: &Volume) -> bool {
    mounts::of(&site.paths, volume).is_ok_and(|mount| mount == Mount::ReadWrite)
}

/// On the voter, with the lock for backups. If `is_patient`, it outwaits another's lock.
pub fn send(
    site: &Site,
    datastore: impl Fn() -> Result<Made, String>,
    is_patient: bool,
) -> Result<Sent, Error> {
    update_record(site, |last| {
        last.note_interruption();
        last.begun_by = Some(site.me.name.clone());
    });
    let deadline = wait::deadline(if is_patient { PATIENCE } else { Duration::ZERO });
    let sent = open(&site.paths, &site.config).and_then(|restic| {
        loop {
            let made = datastore().map_err(Error::Datastore)?;
            match send_once(site, &restic, &made, wait::left(deadline)) {
                // No pod is frozen again until the lock is gone.
                Err(Error::Repository(two_node_ha_repository::Error::Locked(_)))
                    if !wait::left(deadline).is_zero() =>
                {
                    restic.wait_until_open(wait::left(deadline))?;
                }
                sent => break sent,
            }
        }
    });
    update_record(site, |last| {
        (last.begun_by, last.failure) = (None, sent.as_ref().err().map(Error::to_string));
        if let Ok(Sent {
            backup,
            manifest,
            failure,
            ..
        }) = &sent
        {
            last.failure = failure.as_ref().map(ToString::to_string);
            last.succeeded = failure.is_none().then(clock::now).or(last.succeeded);
            last.verified = (backup.verified.count > 0).then_some(backup.verified.at);
            last.volumes = manifest
                .claims
                .iter()
                .map(|one| one.volume.clone())
                .collect();
        }
    });
    sent
}

fn send_once(
    site: &Site,
    restic: &Restic<'_>,
    Made { file, contents, .. }: &Made,
    patience: Duration,
) -> Result<Sent, Error> {
    let look = |_| {
        let entries = site
            .agent()
            .watch_backup()
            .and_then(|()| site.agent().list_claims(ClaimsOrder::Look));
        Ok((site.kube()?, entries.map_err(|why| why.to_string())?))
    };
    let claims = site
        .config
        .storage
        .as_ref()
        .map(look)
        .transpose()
        .map_err(Error::Claims)?;
    Ok(Job {
        restic,
        config: &site.config,
        datastore: (file, contents),
        claims: claims.as_ref().map(|(api, entries)| (&**api, &entries[..])),
        patience,
    }
    .run()?)
}

/// After a restore, a later backup is of what was replaced, such as a new pair that was still empty.
pub fn date_back(site: &Site, restored: u64) {
    if site.config.backup.repository.is_some() {
        update_record(site, |last| {
            last.succeeded = last.succeeded.min(Some(restored))
        });
    }
}

/// If the volume has left, the next voter finds the backup begun, and reports that.
fn update_record(site: &Site, change: impl FnOnce(&mut LastBackup)) {
    if is_mounted(site, &site.config.volume) {
        let mut last = LastBackup::read_sent(&site.paths, &site.config);
        change(&mut last);
        if let Err(why) = last.write(&site.paths.last_sent_backup(&site.config)) {
            errln!("warning: `two-node-ha status` will not know of this backup: {why}");
        }
    }
}
