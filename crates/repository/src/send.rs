//! Makes one backup.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, BufWriter, Seek as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use two_node_ha_backup::{Contents, write_plain};
use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_copies::time;
use two_node_ha_disk::space::free_and_total;
use two_node_ha_disk::{atomic, effects, io_error, private_directory, remove_file_if_there, tree};
use two_node_ha_host::claims_clone::ClaimsClone;
use two_node_ha_host::lock;
use two_node_ha_kube::Api;
use two_node_ha_node::claims_root;
use two_node_ha_planner::claims::listing::Entry;

use crate::catalog::{Backup, Catalog};
use crate::cloning::Cloning;
use crate::error::Error;
use crate::inventory::Inventory;
use crate::manifest::{CLAIMS, DATASTORE, MANIFEST, Manifest};
use crate::restic::Restic;
use crate::selection::select;
use crate::{fetch, upkeep};

/// The storage keeps so much room for the pods, or the size of the clone if that is less. It is what they may write until a
/// clone is gone that was given up.
const MARGIN: u64 = 2 << 30;

/// The caller has the lock for backups, and the agent watches.
pub struct Job<'a> {
    pub restic: &'a Restic<'a>,
    pub config: &'a Config,
    /// A checked backup of the datastore.
    pub datastore: (&'a File, &'a Contents),
    /// With a storage: Kubernetes, and what the agent lists.
    pub claims: Option<(&'a dyn Api, &'a [Entry])>,
}

/// A backup that can be restored.
#[derive(Debug)]
pub struct Sent {
    pub backup: Backup,
    pub manifest: Manifest,
    pub longest_freeze: Duration,
    /// Claims that it lacks, or the trouble with the repository afterwards.
    pub failure: Option<Error>,
}

impl Job<'_> {
    pub fn run(&self) -> Result<Sent, Error> {
        let catalog = self.restic.list(Restic::PATIENCE)?;
        let (mut backup, mut manifest, mut longest_freeze) = (
            self.choose_name(&catalog),
            Manifest::default(),
            Duration::ZERO,
        );
        if let Some((storage, (api, entries))) = self.config.storage.as_ref().zip(self.claims) {
            manifest = select(
                api,
                entries,
                &claims_root(&storage.volume.mount_point).to_string_lossy(),
            )?;
            let wanted = manifest.clone();
            let point = self.restic.paths.at(&storage.volume.mount_point);
            let sent = self.send_claims(api, ClaimsClone(&point), &catalog, &backup, &mut manifest);
            // The agent deletes it, also if this fails.
            let _ = ClaimsClone(&point).discard();
            match sent {
                Err(why @ Error::NoRoom(_)) => manifest = Manifest::lacking(&wanted, &why),
                sent => longest_freeze = sent?,
            }
        }
        (backup.claims, backup.missing) =
            (manifest.claims.len() as u64, manifest.missing.len() as u64);
        backup.bytes = manifest
            .claims
            .iter()
            .fold(0, |sum, one| sum.saturating_add(one.bytes));
        let outbox = self.restic.scratch().join("outbox");
        let sent = self.send_datastore(&outbox, &backup, &manifest);
        let _ = tree::remove_if_there(&outbox);
        sent?;
        let lack = manifest.missing.first_key_value().map(|(claim, why)| {
            let more = if backup.missing > 1 {
                format!("{} claims, such as ", backup.missing)
            } else {
                String::new()
            };
            Error::Partial(backup.name.clone(), format!("{more}{claim}: {why}"))
        });
        let failure = upkeep::run(
            self.restic,
            &self.config.backup,
            &catalog,
            &mut backup,
            &|| self.require_storage(),
        )
        .err()
        .or(lack);
        Ok(Sent {
            backup,
            manifest,
            longest_freeze,
            failure,
        })
    }

    fn choose_name(&self, catalog: &Catalog) -> Backup {
        let contents = self.datastore.1;
        let mut names = (contents.manifest.origin.time..).map(time::compact);
        let new = Backup {
            name: names
                .find(|name| catalog.0.iter().all(|one| one.name != *name))
                .unwrap_or_default(),
            cluster: self.config.cluster.name.clone(),
            uid: contents.summary.uid.clone().unwrap_or_default(),
            ..Backup::default()
        };
        let verified = catalog
            .list_beside(&new)
            .map(|one| one.verified)
            .max_by_key(|one| one.count)
            .unwrap_or_default();
        Backup { verified, ..new }
    }

    /// Returns the longest freeze.
    fn send_claims(
        &self,
        api: &dyn Api,
        clone: ClaimsClone<'_>,
        catalog: &Catalog,
        backup: &Backup,
        manifest: &mut Manifest,
    ) -> Result<Duration, Error> {
        let (paths, top) = (self.restic.paths, clone.path());
        while top.exists() || clone.discarded().exists() {
            self.require_storage()?;
            if clone.discarded().exists() {
                clone.sweep(&System::new())
            } else {
                clone.discard()
            }
            .map_err(io_error("delete", &top))?;
        }
        self.require_storage()?;
        let mark = top.join("begun");
        private_directory(&mark).map_err(io_error("create", &mark))?;
        let margin = manifest
            .claims
            .iter()
            .fold(0_u64, |sum, one| sum.saturating_add(one.needs))
            .min(MARGIN);
        let watch = &|| {
            self.require_storage()?;
            match clone.measure_room().map_err(io_error("measure", clone.0))? {
                room if room < margin => Err(Error::NoRoom(margin - room)),
                _ if !mark.exists() => Err(Error::Discarded),
                _ => self.require_own_room(),
            }
        };
        (self.restic.say)("cloning the claims");
        let cloned = Cloning {
            paths,
            api,
            clone,
            freeze_timeout: self.config.backup.freeze_timeout,
            watch,
        }
        .run(manifest)?;
        if !manifest.claims.is_empty() {
            let file = self.restic.scratch().join("inventory");
            let last =
                Inventory::load(&file).filter(|last| !cloned.inventory.hides_changes_since(last));
            let parent = last.and_then(|last| {
                catalog
                    .list_beside(backup)
                    .find(|one| one.name == last.backup)?
                    .claims_snapshot
                    .as_ref()
            });
            let base = parent.map_or("--force".into(), |id| format!("--parent={id}"));
            (self.restic.say)("sending the claims");
            self.restic.run(
                &[
                    "backup",
                    "--host",
                    &backup.cluster,
                    "--tag",
                    &backup.spell_tags(CLAIMS),
                    "--ignore-inode",
                    &base,
                    CLAIMS,
                ],
                &top,
                watch,
            )?;
            cloned.inventory.store(&file, &backup.name);
        }
        Ok(cloned.longest_freeze)
    }

    fn require_storage(&self) -> Result<(), Error> {
        let paths = self.restic.paths;
        let is_here = |point| {
            claims_root(&paths.at(point)).exists()
                && !lock::is_held(&paths.storage_leaving()).unwrap_or(false)
        };
        self.config
            .storage
            .as_ref()
            .is_none_or(|own| is_here(&own.volume.mount_point))
            .then_some(())
            .ok_or(Error::StorageLeft)
    }

    /// A repository beside the node's own files leaves a twentieth of that disk free, or 1 GiB.
    fn require_own_room(&self) -> Result<(), Error> {
        let own = self.restic.scratch();
        let is_short =
            free_and_total(&own).is_ok_and(|(free, total)| free < (total / 20).min(1 << 30));
        let find_device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        match self
            .config
            .backup
            .repository
            .as_ref()
            .and_then(|repository| repository.directory())
        {
            Some(directory)
                if is_short
                    && find_device(&self.restic.paths.at(directory)) == find_device(&own) =>
            {
                Err(Error::OwnDiskFull(directory.into()))
            }
            _ => Ok(()),
        }
    }

    fn send_datastore(
        &self,
        outbox: &Path,
        backup: &Backup,
        manifest: &Manifest,
    ) -> Result<(), Error> {
        let (restic, mut file) = (self.restic, self.datastore.0);
        tree::remove_if_there(outbox)
            .and_then(|()| private_directory(outbox))
            .and_then(|()| {
                atomic::replace(
                    &outbox.join(MANIFEST),
                    &serde_json::to_vec_pretty(manifest)?,
                )
            })
            .and_then(|()| file.rewind())
            .and_then(|()| {
                write_plain(
                    file,
                    BufWriter::new(effects::create_private(&outbox.join(DATASTORE))?),
                )
            })
            .map_err(io_error("write to", outbox))?;
        (restic.say)("sending the datastore, and reading it back");
        let (tags, unread) = (
            [backup.spell_tags("datastore"), backup.spell_summary()].join(","),
            restic.locate_unread(&backup.name),
        );
        atomic::replace(&unread, b"").map_err(io_error("write", &unread))?;
        let words = [
            "backup",
            "--json",
            "--quiet",
            "--force",
            "--host",
            &backup.cluster,
            "--tag",
            &tags,
            DATASTORE,
            MANIFEST,
        ];
        let said = BufReader::new(restic.read(&words, outbox, &|| self.require_own_room())?);
        let id = said.lines().map_while(Result::ok).find_map(|line| {
            Some(
                serde_json::from_str::<serde_json::Value>(&line).ok()?["snapshot_id"]
                    .as_str()?
                    .to_owned(),
            )
        });
        let id = id.ok_or_else(|| {
            Error::Unsound(
                format!("backup {}", backup.name),
                "restic has named no snapshot".into(),
            )
        })?;
        self.read_back(
            &Backup {
                datastore_snapshot: Some(id.clone()),
                ..backup.clone()
            },
            manifest,
        )
        .inspect_err(|_| drop(restic.ask(&["forget", &id], Restic::PATIENCE)))?;
        Ok(remove_file_if_there(&unread).map_err(io_error("delete", &unread))?)
    }

    fn read_back(&self, backup: &Backup, manifest: &Manifest) -> Result<(), Error> {
        let ((file, same), contents) = (fetch::open(self.restic, backup)?, self.datastore.1);
        match two_node_ha_backup::read(file, |_| Ok(())) {
            Ok(found) if found == *contents && same == *manifest => Ok(()),
            found => Err(Error::Unsound(
                format!("backup {}", backup.name),
                found
                    .err()
                    .map_or("it differs from what was sent".into(), |why| {
                        why.to_string()
                    }),
            )),
        }
    }
}
