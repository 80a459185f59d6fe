//! How much the copies may write before the kubelet deletes images, or evicts pods.

use std::io;
use std::path::Path;

use nix::sys::statvfs::statvfs;
use two_node_ha_disk::space::free_and_total;
use two_node_ha_kube::kubelet::{DiskThresholds, Threshold};
use two_node_ha_planner::images::{Blob, Rank};
use two_node_ha_planner::keepers::images::Space;

/// containerd's file system.
#[derive(Debug, Clone, Copy)]
pub struct Disk {
    free: u64,
    total: u64,
    free_inodes: u64,
    inodes: u64,
}

impl Disk {
    pub fn measure(directory: &Path) -> io::Result<Self> {
        let ((free, total), found) = (free_and_total(directory)?, statvfs(directory)?);
        #[allow(clippy::useless_conversion)]
        Ok(Self {
            free,
            total,
            free_inodes: found.files_free().into(),
            inodes: found.files().into(),
        })
    }

    /// The bytes that the image of such a pod may take. Pods without a claim stop earlier: they leave room for the others, and
    /// do not refill what the kubelet has just freed.
    pub fn find_room(&self, kubelet: &DiskThresholds, rank: Rank) -> u64 {
        let highest =
            |all: &[Threshold], total| all.iter().map(|one| one.of(total)).max().unwrap_or(0);
        let margins = if rank == Rank::WithoutClaim { 2 } else { 1 };
        let inodes =
            highest(&kubelet.inodes, self.inodes).saturating_add(self.inodes / 100 * margins);
        if self.free_inodes < inodes {
            return 0;
        }
        let collection = kubelet.collection.map_or(0, |collection| {
            let begins = collection.begins.of(self.total);
            match rank {
                Rank::WithoutClaim => begins.max(collection.ends.of(self.total)),
                Rank::WithClaim | Rank::WithClaimOnVoter => begins,
            }
        });
        let threshold = highest(&kubelet.bytes, self.total).max(collection);
        let margin = (self.total / 50).clamp(64 << 20, 1 << 30);
        self.free
            .saturating_sub(threshold.saturating_add(margin * margins))
    }

    pub fn judge(&self, kubelet: &DiskThresholds) -> Space {
        match [Rank::WithClaim, Rank::WithoutClaim].map(|rank| self.find_room(kubelet, rank)) {
            [0, _] => Space::Exhausted,
            [_, 0] => Space::Scarce,
            _ => Space::Ample,
        }
    }
}

/// The bytes that these blobs will take, packed and unpacked. A manifest does not say how large a layer is unpacked.
pub fn estimate_size(blobs: &[Blob]) -> u64 {
    let size = |blob: &Blob| {
        let is_packed = blob.media_type.ends_with("gzip") || blob.media_type.ends_with("zstd");
        blob.size.saturating_mul(if is_packed { 4 } else { 2 })
    };
    blobs.iter().map(size).fold(0, u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use two_node_ha_kube::kubelet::Collection;

    use super::*;

    const GI: u64 = 1 << 30;

    #[test]
    fn copies_stay_below_the_garbage_collection_and_the_eviction() {
        let snap = DiskThresholds {
            bytes: vec![Threshold::Amount(GI)],
            inodes: vec![Threshold::Amount(50)],
            collection: Some(Collection {
                begins: Threshold::Amount(16 * GI),
                ends: Threshold::Amount(20 * GI),
            }),
        };
        let only_eviction = DiskThresholds {
            collection: None,
            ..snap.clone()
        };
        for (kubelet, free, free_inodes, rooms, space) in [
            (&snap, 30, 500, [13, 8], Space::Ample),
            (&snap, 22, 500, [5, 0], Space::Scarce),
            (&snap, 17, 500, [0, 0], Space::Exhausted),
            (&snap, 30, 65, [13, 0], Space::Scarce),
            (&snap, 30, 55, [0, 0], Space::Exhausted),
            (&only_eviction, 17, 500, [15, 14], Space::Ample),
            (&only_eviction, 2, 500, [0, 0], Space::Exhausted),
        ] {
            let disk = Disk {
                free: free * GI,
                total: 100 * GI,
                free_inodes,
                inodes: 1000,
            };
            let found = [Rank::WithClaim, Rank::WithoutClaim]
                .map(|rank| disk.find_room(kubelet, rank) / GI);
            assert_eq!((found, disk.judge(kubelet)), (rooms, space), "{disk:?}");
        }
    }
}
