//! How much containerd may write before the kubelet reports disk pressure, and evicts pods.

use nix::sys::statvfs::statvfs;
use two_node_ha_disk::space::free_and_total;
use two_node_ha_planner::images::Blob;

use super::{Containerd, Error, failed_to, list_files, read_all, read_arguments};

/// The kubelet's highest default threshold, `imagefs.available`.
const USUAL_PERCENT: u64 = 15;
/// Its default for `inodesFree` is 5.
const INODES_PERCENT: u64 = 6;

impl Containerd<'_> {
    /// The bytes that have to stay free: the kubelet's highest threshold, and a margin.
    pub fn read_reserve(&self) -> Result<u64, Error> {
        let arguments = read_arguments(self.config, self.paths, "kubelet")?;
        let locate = |name| {
            arguments
                .get(name)
                .map(|path| self.paths.at(&self.config.k8s.expand(path)))
        };
        let more = locate("config-dir").map(|directory| list_files(&directory));
        let files = read_all(
            locate("config")
                .into_iter()
                .chain(more.into_iter().flatten()),
        );
        let (_, total) = free_and_total(&self.root).map_err(failed_to("measuring", &self.root))?;
        let margin = (total / 50).clamp(64 << 20, 1 << 30);
        Ok(find_threshold(&format!("{}\n{files}", arguments.0), total).saturating_add(margin))
    }

    /// The bytes that are free beyond the reserve.
    pub fn measure_room(&self, reserve: u64) -> Result<u64, Error> {
        let failed = || failed_to("measuring", &self.root);
        let (free, _) = free_and_total(&self.root).map_err(failed())?;
        let inodes = statvfs(&self.root).map_err(|error| failed()(error.into()))?;
        #[allow(clippy::useless_conversion)]
        let has_inodes =
            u64::from(inodes.files_free()) >= u64::from(inodes.files()) / 100 * INODES_PERCENT;
        Ok(if has_inodes {
            free.saturating_sub(reserve)
        } else {
            0
        })
    }

    /// The bytes that these blobs will take, packed and unpacked. A manifest does not say how large a layer is unpacked.
    pub fn estimate_size(blobs: &[Blob]) -> u64 {
        let size = |blob: &Blob| {
            let is_packed = blob.media_type.ends_with("gzip") || blob.media_type.ends_with("zstd");
            blob.size.saturating_mul(if is_packed { 4 } else { 2 })
        };
        blobs.iter().map(size).fold(0, u64::saturating_add)
    }
}

/// The highest threshold for free space in the kubelet's arguments and files, hard or soft, on a disk of that size.
pub(super) fn find_threshold(settings: &str, total: u64) -> u64 {
    let lines = settings
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let (text, usual) = (
        Vec::from_iter(lines).join("\n"),
        total / 100 * USUAL_PERCENT,
    );
    let read = |after: &str| {
        let value = after.trim_start_matches(['"', '\'', ':', '<', '=', ' ']);
        let value = value
            .split(|c: char| !c.is_ascii_alphanumeric() && !".%".contains(c))
            .next()?;
        let bytes = match value.strip_suffix('%') {
            // 100 % switches a threshold off.
            Some(percent) => (percent.parse::<f64>().ok()? % 100.0 / 100.0 * total as f64) as u64,
            // A grace period has the same key.
            None if value.ends_with(['s', 'm', 'h']) => 0,
            None => two_node_ha_config::parse_size(&format!("{value}B")).ok()?,
        };
        Some(bytes)
    };
    // Whoever sets one hard threshold drops all defaults, unless they are merged.
    let has_defaults = !text.contains("eviction-hard") && !text.contains("evictionHard")
        || text.contains("mergeDefaultEvictionSettings: true");
    let named = text
        .split("fs.available")
        .skip(1)
        .map(|after| read(after).unwrap_or(usual));
    named
        .chain(has_defaults.then_some(usual))
        .max()
        .unwrap_or(0)
}
