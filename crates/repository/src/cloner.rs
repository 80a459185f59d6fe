//! Clones that stay on the storage: snapshots of claims, and claims that are made from a snapshot or from another claim.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use two_node_ha_disk::{io_error, private_directory};
use two_node_ha_host::claim_snapshots::{BLOCK, Blocks, Listed, Snapshots, count_room};
use two_node_ha_host::lock;
use two_node_ha_host::store::Record;
use two_node_ha_kube::Api;
use two_node_ha_node::{Paths, claim_data, claims_root};
use two_node_ha_planner::claims::snapshots::Snapshot;
use two_node_ha_trees::visit_extents;

use crate::cloning::{Beside, Cloning};
use crate::descriptions::watched;
use crate::error::Error;
use crate::fill::{empty, put_in_place};
use crate::inventory::Inventory;
use crate::manifest::{MANIFEST, Manifest, Saved};

impl Record for Manifest {}

/// The caller has the lock for snapshots, and the agent watches.
pub struct Cloner<'a> {
    pub paths: &'a Paths,
    /// Where the storage is mounted.
    pub point: &'a Path,
    pub freeze_timeout: Duration,
}

/// The blocks of some trees, and the number of their entries.
#[derive(Default)]
struct Held {
    blocks: Blocks,
    files: u64,
}

impl Held {
    fn add(&mut self, other: Self) {
        self.blocks |= other.blocks;
        self.files += other.files;
    }
}

impl Cloner<'_> {
    fn watch(&self) -> Result<(), Error> {
        let is_here = claims_root(self.point).exists()
            && !lock::is_held(&self.paths.storage_leaving()).unwrap_or(false);
        is_here.then_some(()).ok_or(Error::StorageLeft)
    }

    fn locate(&self, saved: &Saved) -> PathBuf {
        claim_data(self.point, &saved.volume)
    }

    /// The claims of a snapshot.
    pub fn read_manifest(&self, name: &str) -> Result<Manifest, Error> {
        let path = Snapshots(self.point).locate(name).join(MANIFEST);
        Ok(Manifest::read(&path)?
            .ok_or_else(|| io_error("read", &path)(std::io::ErrorKind::NotFound.into()))?)
    }

    /// The room that a snapshot of these claims would take now, beside those that are there.
    pub fn measure(&self, claims: &[Saved], listed: &Listed) -> Result<u64, Error> {
        // What is not on the disk has no blocks yet.
        (File::open(self.point).and_then(|top| Ok(rustix::fs::syncfs(top)?)))
            .map_err(io_error("flush", self.point))?;
        let mut held = Held::default();
        for one in claims {
            held.add(self.read_blocks(&self.locate(one))?);
        }
        for one in &listed.all {
            held.blocks -= Snapshots(self.point).read_blocks(&one.name)?;
        }
        Ok(count_room(held.blocks.len(), held.files))
    }

    fn read_blocks(&self, top: &Path) -> Result<Held, Error> {
        let mut blocks = Blocks::new();
        let add = |start: u64, length: u64| {
            _ = blocks.insert_range(start / BLOCK..(start + length).div_ceil(BLOCK))
        };
        let files = watched(&|| self.watch(), |go_on| {
            Ok(visit_extents(top, go_on, add)?)
        })?;
        Ok(Held { blocks, files })
    }

    /// Makes the staged snapshot, and returns the longest freeze. A person's has all claims or fails; `manifest` says what one of
    /// the schedule lacks. Without `api` no pod has the claims.
    pub fn stage(
        &self,
        api: Option<&dyn Api>,
        snapshot: Snapshot,
        manifest: &mut Manifest,
        is_one_moment: bool,
    ) -> Result<Duration, Error> {
        let (store, read) = (Snapshots(self.point), Mutex::new(BTreeMap::new()));
        let top = &store.staged();
        private_directory(top).map_err(io_error("create", top))?;
        let beside = &|one: &Saved| {
            let held = self.read_blocks(&one.locate(top))?;
            read.lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(one.claim.clone(), held);
            Ok(())
        };
        let longest_freeze = self.clone(
            api,
            (&|one| self.locate(one), top),
            manifest,
            is_one_moment,
            beside,
        )?;
        if !snapshot.scheduled || manifest.claims.is_empty() {
            require_all(manifest)?;
        }
        let (mut held, mut read) = (
            Held::default(),
            read.into_inner().unwrap_or_else(PoisonError::into_inner),
        );
        for one in &mut manifest.claims {
            held.add(read.remove(&one.claim).unwrap_or_default());
            one.description = None;
        }
        manifest.write(&top.join(MANIFEST))?;
        let missing = manifest.missing.keys().cloned().collect();
        store.describe_staged(
            Snapshot {
                files: held.files,
                missing,
                ..snapshot
            },
            &held.blocks,
        )?;
        Ok(longest_freeze)
    }

    /// Makes `data`, which no pod has, what the claim is in this snapshot.
    pub fn fill_from_snapshot(&self, name: &str, saved: &Saved, data: &Path) -> Result<(), Error> {
        let source = saved.locate(&Snapshots(self.point).locate(name));
        // Nobody writes there, so no difference is explained by that.
        self.fill(
            None,
            &source,
            &Saved {
                frozen: true,
                ..saved.clone()
            },
            data,
        )
    }

    /// The same with what the claim is now.
    pub fn fill_from_claim(&self, api: &dyn Api, saved: &Saved, data: &Path) -> Result<(), Error> {
        self.fill(Some(api), &self.locate(saved), saved, data)
    }

    fn fill(
        &self,
        api: Option<&dyn Api>,
        source: &Path,
        saved: &Saved,
        data: &Path,
    ) -> Result<(), Error> {
        let mut manifest = Manifest::default();
        manifest.claims.push(saved.clone());
        empty(data)?;
        self.clone(
            api,
            (&|_| source.into(), data),
            &mut manifest,
            true,
            &|_| Ok(()),
        )?;
        require_all(&manifest)?;
        // The comparison passes over what has vanished.
        source.metadata().map_err(io_error("read", source))?;
        put_in_place(&saved.locate(data), data)
    }

    fn clone(
        &self,
        api: Option<&dyn Api>,
        (source, top): (&dyn Fn(&Saved) -> PathBuf, &Path),
        manifest: &mut Manifest,
        is_one_moment: bool,
        beside: Beside<'_>,
    ) -> Result<Duration, Error> {
        let cloning = Cloning {
            paths: self.paths,
            api,
            source,
            top,
            is_one_moment,
            freeze_timeout: self.freeze_timeout,
            beside,
            spool: &self.make_spool()?,
            last: &Inventory::default(),
            watch: &|| self.watch(),
        };
        Ok(cloning.run(manifest)?.longest_freeze)
    }

    fn make_spool(&self) -> Result<File, Error> {
        let scratch = self.paths.repository_cache();
        let made = private_directory(&scratch).and_then(|()| tempfile::tempfile_in(&scratch));
        Ok(made.map_err(io_error("create a file in", &scratch))?)
    }
}

fn require_all(manifest: &Manifest) -> Result<(), Error> {
    let first = manifest.missing.first_key_value();
    first.map_or(Ok(()), |(claim, why)| {
        Err(Error::NotCloned(claim.clone(), why.clone()))
    })
}
