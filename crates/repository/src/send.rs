//! Makes one backup.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, BufWriter, Seek as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use two_node_ha_backup::{Contents, write_plain};
use two_node_ha_command::System;
use two_node_ha_config::Config;
use two_node_ha_disk::space::measure_spare;
use two_node_ha_disk::{atomic, effects, io_error, private_directory, remove_file_if_there, tree};
use two_node_ha_host::claims_clone::ClaimsClone;
use two_node_ha_host::lock;
use two_node_ha_kube::Api;
use two_node_ha_node::clock;
use two_node_ha_node::{claim_data, claims_root};
use two_node_ha_planner::claims::listing::Entry;

use crate::catalog::{Backup, Catalog};
use crate::cloning::Cloning;
use crate::error::Error;
use crate::inventory::Inventory;
use crate::manifest::{CLAIMS, DATASTORE, DESCRIPTIONS, MANIFEST, Manifest};
use crate::program::Output;
use crate::restic::Restic;
use crate::selection::{is_backed_up, select};
use crate::sender::Sender;
use crate::upkeep::Upkeep;
use crate::{descriptions, fetch, judging, locks};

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
    /// How long it waits for another's lock, where that costs no second freeze.
    pub patience: Duration,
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
        let outbox = self.restic.scratch().join("outbox");
        tree::remove_if_there(&outbox)
            .and_then(|()| private_directory(&outbox))
            .map_err(io_error("create", &outbox))?;
        let sent = self.send(&outbox);
        let _ = tree::remove_if_there(&outbox);
        sent
    }

    fn send(&self, outbox: &Path) -> Result<Sent, Error> {
        let (paths, catalog) = (self.restic.paths, self.restic.list(Restic::PATIENCE)?);
        let (mut backup, mut manifest, mut longest_freeze) = (
            self.choose_name(&catalog),
            Manifest::default(),
            Duration::ZERO,
        );
        let mut sender = Sender::of(paths, self.config);
        sender.begin(&catalog, &mut backup)?;
        sender.save(paths, self.config)?;
        let file = outbox.join(DESCRIPTIONS);
        let described = effects::create_private(&file).map_err(io_error("create", &file))?;
        if let Some((storage, (api, entries))) = self.config.storage.as_ref().zip(self.claims) {
            manifest = select(
                api,
                entries,
                &claims_root(&storage.volume.mount_point).to_string_lossy(),
                &is_backed_up,
            )?;
            let wanted = manifest.clone();
            let point = self.restic.paths.at(&storage.volume.mount_point);
            let earlier = Vec::from_iter(sender.list_own(&catalog, &backup));
            let sent = self.send_claims(
                api,
                ClaimsClone(&point),
                (&earlier, &backup),
                &mut manifest,
                &described,
            );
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
        self.send_datastore(outbox, &backup, &manifest)?;
        let lack = manifest.missing.first_key_value().map(|(claim, why)| {
            let more = if backup.missing > 1 {
                format!("{} claims, such as ", backup.missing)
            } else {
                String::new()
            };
            Error::Partial(backup.name.clone(), format!("{more}{claim}: {why}"))
        });
        let upkeep = Upkeep {
            restic: self.restic,
            settings: &self.config.backup,
            patience: self.patience,
            watch: &|| self.require_storage(),
        };
        let kept_up = upkeep.verify(&mut backup).and_then(|()| {
            sender.note_check(&backup);
            sender.save(paths, self.config)?;
            upkeep.delete_expired(&sender, &catalog, &backup)
        });
        let failure = kept_up.err().or(lack);
        Ok(Sent {
            backup,
            manifest,
            longest_freeze,
            failure,
        })
    }

    fn choose_name(&self, catalog: &Catalog) -> Backup {
        let contents = self.datastore.1;
        let mut names = (contents.manifest.origin.time..).map(clock::compact);
        Backup {
            name: names
                .find(|name| catalog.backups.iter().all(|one| one.name != *name))
                .unwrap_or_default(),
            cluster: self.config.cluster.name.clone(),
            uid: contents.summary.uid.clone().unwrap_or_default(),
            ..Backup::default()
        }
    }

    /// Returns the longest freeze.
    fn send_claims(
        &self,
        api: &dyn Api,
        clone: ClaimsClone<'_>,
        (earlier, backup): (&[&Backup], &Backup),
        manifest: &mut Manifest,
        described: &File,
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
        let (scratch, say) = (self.restic.scratch(), self.restic.say);
        let spool =
            &tempfile::tempfile_in(&scratch).map_err(io_error("create a file in", &scratch))?;
        let file = scratch.join("inventory");
        let last = &Inventory::load(&file).unwrap_or_default();
        say("cloning the claims");
        let cloned = Cloning {
            paths,
            api: Some(api),
            source: &|saved| claim_data(clone.0, &saved.volume),
            top: &top,
            beside: &|_| Ok(()),
            is_one_moment: false,
            freeze_timeout: self.config.backup.freeze_timeout,
            spool,
            last,
            watch,
        }
        .run(manifest)?;
        for what in &cloned.unkept {
            say(&format!("warning: no backup has {what}"));
        }
        if manifest.claims.is_empty() {
            return Ok(cloned.longest_freeze);
        }
        let parent = earlier
            .iter()
            .find(|one| one.name == last.backup && !cloned.hides_changes);
        let parent = parent.and_then(|one| one.claims_snapshot.as_ref());
        let base = parent.map_or("--force".into(), |id| format!("--parent={id}"));
        let tags = backup.spell_tags(CLAIMS);
        let words = [
            "backup",
            "--host",
            &backup.cluster,
            "--tag",
            &tags,
            "--ignore-inode",
            &base,
            CLAIMS,
        ];
        say("sending the claims");
        let (is_wanted, top) = (&AtomicBool::new(true), &top);
        // Side by side, so that the disk is read once.
        let inventory = std::thread::scope(|scope| {
            let digests = std::thread::Builder::new().spawn_scoped(scope, || {
                let go_on = &|| is_wanted.load(Ordering::SeqCst);
                judging::complete((top, spool), &mut manifest.claims, (last, described), go_on)
            });
            let digests = digests.map_err(io_error("start a thread to read", top))?;
            let sent = self.restic.run(&words, top, watch).and_then(|_| {
                while !digests.is_finished() {
                    watch()?;
                    std::thread::sleep(Duration::from_millis(20));
                }
                Ok(())
            });
            is_wanted.store(sent.is_ok(), Ordering::SeqCst);
            sent.and(
                digests
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            )
        })?;
        inventory.store(&file, &backup.name);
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

    /// The descriptions and restic's cache are beside the node's own files, and a repository may be.
    fn require_own_room(&self) -> Result<(), Error> {
        let own = self.restic.scratch();
        let is_short = measure_spare(&own).is_ok_and(|spare| spare == 0);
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
            _ if is_short => Err(Error::ScratchFull(own)),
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
        serde_json::to_vec_pretty(manifest)
            .map_err(std::io::Error::from)
            .and_then(|text| atomic::replace(&outbox.join(MANIFEST), &text))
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
            DESCRIPTIONS,
        ];
        let send = || restic.call(&words, outbox, &|| self.require_own_room(), Output::Kept);
        // The claims have arrived by now, so another's lock is waited for.
        let sent = locks::outwait(restic, (self.patience, &|| Ok(())), || {
            locks::retry_unlocked(restic, send)
        })?;
        let said = BufReader::new(sent.out);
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
        .inspect_err(|_| {
            if !self.config.backup.append_only {
                let _ = restic.ask(&["forget", &id], Restic::PATIENCE);
            }
        })?;
        Ok(remove_file_if_there(&unread).map_err(io_error("delete", &unread))?)
    }

    fn read_back(&self, backup: &Backup, manifest: &Manifest) -> Result<(), Error> {
        let (opened, contents) = (fetch::open(self.restic, backup)?, self.datastore.1);
        for saved in &manifest.claims {
            descriptions::read(opened.descriptions.as_ref(), saved)?
                .try_for_each(|entry| entry.map(drop))?;
        }
        match two_node_ha_backup::read(opened.datastore, |_| Ok(())) {
            Ok(found) if found == *contents && opened.manifest == *manifest => Ok(()),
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
