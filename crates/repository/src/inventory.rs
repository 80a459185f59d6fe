//! Finds the changes that restic cannot see, and spares the files that rest from being read for their digests.
//!
//! A clone has new inodes, so restic has only a file's length and mtime to go by, and programs may keep both. The inodes of
//! the claims themselves tell: if such a file has changed, restic reads all again.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use two_node_ha_disk::atomic;
use two_node_ha_trees::Entry;

/// A cache: one that cannot be read only costs time.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Inventory {
    /// The name of the backup that has these files.
    pub backup: String,
    /// The hash of that name. It differs if another build has another function.
    probe: u64,
    /// By a hash of what restic compares: one of the file's stamp, and its digest.
    digests: HashMap<u64, (u64, u128)>,
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

fn hash_seen(claim: &str, file: &Entry) -> u64 {
    hash((
        claim,
        &file.path,
        file.length,
        file.seconds,
        file.nanoseconds,
    ))
}

impl Inventory {
    pub fn load(file: &Path) -> Option<Self> {
        serde_json::from_reader(io::BufReader::new(fs::File::open(file).ok()?))
            .ok()
            .filter(|own: &Self| own.probe == hash(&own.backup))
    }

    pub fn store(mut self, file: &Path, backup: &str) {
        (self.backup, self.probe) = (backup.into(), hash(backup));
        let _ = serde_json::to_vec(&self).map(|text| atomic::replace(file, &text));
    }

    pub fn add(&mut self, claim: &str, file: &Entry) {
        let digest = file.digest[..].try_into().map_or(0, u128::from_le_bytes);
        self.digests
            .insert(hash_seen(claim, file), (hash(&file.stamp), digest));
    }

    pub fn hides_change(&self, claim: &str, file: &Entry) -> bool {
        let known = self.digests.get(&hash_seen(claim, file));
        known.is_some_and(|(stamp, _)| file.stamp.is_empty() || *stamp != hash(&file.stamp))
    }

    pub fn find_digest(&self, claim: &str, file: &Entry) -> Option<Vec<u8>> {
        let (_, digest) = self.digests.get(&hash_seen(claim, file))?;
        (*digest != 0 && !self.hides_change(claim, file)).then(|| digest.to_le_bytes().into())
    }
}
