//! Finds the changes that restic cannot see, and spares the files that rest from being read for their digests.
//!
//! A clone has new inodes, so restic has only a file's length and mtime to go by, and programs may keep both. The inodes of
//! the claims themselves tell which files may have changed, and their digests whether they have. If one has, restic reads all again.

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

    /// For a file that restic would take for unchanged: its last digest if that is known, and whether its inode is untouched.
    pub fn recall(&self, claim: &str, file: &Entry) -> Option<(Option<Vec<u8>>, bool)> {
        let (stamp, digest) = self.digests.get(&hash_seen(claim, file))?;
        let is_untouched = !file.stamp.is_empty() && *stamp == hash(&file.stamp);
        Some((
            (*digest != 0).then(|| digest.to_le_bytes().into()),
            is_untouched,
        ))
    }
}
