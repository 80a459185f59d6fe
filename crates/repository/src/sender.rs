//! Which backups are this pair's own, and their order.
//!
//! A rehearsal of the fire has the cluster's name and uid, and a clock may be wrong. So each pair has a random id, and
//! counts its backups. The record is on the volume, and in no backup.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use two_node_ha_config::Config;
use two_node_ha_disk::io_error;
use two_node_ha_host::store::Record;
use two_node_ha_host::store::last_backup::LastBackup;
use two_node_ha_node::Paths;
use two_node_ha_versioned::Versioned;

use crate::catalog::{Backup, Catalog, Verified};
use crate::error::Error;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    format: u32,
    site: String,
    /// Whether this pair has sent backups with version 0.4.0, which have no site.
    has_unmarked: bool,
    /// The number and the name of the last backup that was begun.
    number: u64,
    name: String,
    /// The check that has followed a backup, with that backup's name.
    verified: Option<(String, u64, u64)>,
}

impl Versioned for Sender {
    const VERSION: u32 = 1;
}

impl Record for Sender {}

impl Sender {
    fn locate(paths: &Paths, config: &Config) -> PathBuf {
        paths
            .last_sent_backup(config)
            .with_file_name("backup-site.json")
    }

    /// Without a record that can be read, the pair begins anew. That costs only room in the repository.
    pub fn of(paths: &Paths, config: &Config) -> Self {
        Self::read(&Self::locate(paths, config))
            .ok()
            .flatten()
            .unwrap_or_else(|| {
                let last = LastBackup::read_sent(paths, config);
                Self {
                    has_unmarked: last.succeeded.is_some() || !last.volumes.is_empty(),
                    ..Self::default()
                }
            })
    }

    /// Whether this pair has made it, for whichever cluster.
    pub fn has_made(&self, backup: &Backup) -> bool {
        match backup.site.is_empty() {
            true => self.has_unmarked,
            false => backup.site == self.site,
        }
    }

    /// Gives a new backup its site, its number and the last check.
    pub(crate) fn begin(&mut self, catalog: &Catalog, new: &mut Backup) -> Result<(), Error> {
        // A clone of both machines has this record, too.
        let is_of_twin = |one: &Backup| {
            one.site == self.site && one.number >= self.number && one.name != self.name
        };
        if self.site.is_empty() || catalog.backups.iter().any(is_of_twin) {
            self.has_unmarked &= self.site.is_empty();
            self.site = draw_id()?;
        }
        (self.number, self.name) = (self.number.saturating_add(1), new.name.clone());
        (new.site, new.number) = (self.site.clone(), self.number);
        let checks = self.list_own(catalog, new).map(|one| match &self.verified {
            Some((name, count, at)) if *name == one.name && *count > one.verified.count => {
                Verified {
                    count: *count,
                    at: *at,
                }
            }
            _ => one.verified,
        });
        new.verified = checks.max_by_key(|one| one.count).unwrap_or_default();
        Ok(())
    }

    /// This pair's backups of the same cluster as this one, the newest first.
    pub(crate) fn list_own<'a>(
        &'a self,
        catalog: &'a Catalog,
        new: &'a Backup,
    ) -> impl Iterator<Item = &'a Backup> + Clone {
        let all = catalog.backups.iter().rev();
        all.filter(|one| one.cluster == new.cluster && one.uid == new.uid && self.has_made(one))
    }

    /// The next backup hands it on. A tag on this one would need a deletion.
    pub(crate) fn note_check(&mut self, backup: &Backup) {
        self.verified = Some((
            backup.name.clone(),
            backup.verified.count,
            backup.verified.at,
        ));
    }

    pub(crate) fn save(&mut self, paths: &Paths, config: &Config) -> Result<(), Error> {
        self.format = Self::VERSION;
        Ok(self.write(&Self::locate(paths, config))?)
    }
}

fn draw_id() -> Result<String, Error> {
    let (source, mut bytes) = (Path::new("/dev/urandom"), [0; 8]);
    let read = File::open(source).and_then(|mut file| file.read_exact(&mut bytes));
    read.map_err(io_error("read", source))?;
    Ok(format!("{:016x}", u64::from_le_bytes(bytes)))
}
