//! Free space, and whether a file system accepts writes.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::sys::statvfs::{FsFlags, statvfs};

pub use crate::fault::Fault;

/// Bytes that raft allocates when it starts: two segments of 8 MiB (libraft, uv_prepare.c).
const RAFT_START: u64 = 16 << 20;

/// The device number of a directory's file system, and the reason why it accepts no writes, if any. For a missing
/// directory, the nearest existing parent counts.
pub fn check(directory: &Path) -> io::Result<(u64, Option<Fault>)> {
    #[cfg(any(test, feature = "power"))]
    if let Some(said) = crate::power::space(directory) {
        return Ok(said);
    }
    let there = directory.ancestors().find(|path| path.exists());
    let there = there.unwrap_or(Path::new("/"));
    let device = std::fs::metadata(there)?.dev();
    let stat = statvfs(there)?;
    // c_ulong has 32 bits on some machines.
    #[allow(clippy::useless_conversion)]
    let bytes = count_blocks_for_root(
        stat.blocks().into(),
        stat.blocks_free().into(),
        stat.blocks_available().into(),
    )
    .saturating_mul(u64::from(stat.fragment_size()));
    let fault = if stat.flags().contains(FsFlags::ST_RDONLY) {
        Some(Fault::ReadOnly)
    } else if bytes < RAFT_START {
        Some(Fault::Full)
    } else if stat.files() > 0 && stat.files_free() == 0 {
        Some(Fault::NoInodes)
    } else {
        None
    };
    Ok((device, fault))
}

/// Root gets more than the available blocks, but not all free ones: ext4 keeps 2 % of its blocks, at most 4096, for its
/// own use (`reserved_clusters` in the kernel's Documentation/admin-guide/ext4.rst).
fn count_blocks_for_root(total: u64, free: u64, available: u64) -> u64 {
    free.saturating_sub((total / 50).min(4096)).max(available)
}

/// Free and total bytes of a directory's file system.
pub fn free_and_total(directory: &Path) -> io::Result<(u64, u64)> {
    let stat = statvfs(directory)?;
    // c_ulong has 32 bits on some machines.
    #[allow(clippy::useless_conversion)]
    let bytes = |blocks: nix::libc::fsblkcnt_t| {
        u64::from(blocks).saturating_mul(u64::from(stat.fragment_size()))
    };
    Ok((bytes(stat.blocks_available()), bytes(stat.blocks())))
}

/// The size limit for data received into `directory`: the free space minus the 16 MiB that raft needs to start. The
/// limit is at least 16 MiB, so small databases always pass, and a full disk fails with its own error. If the directory
/// is missing, its nearest existing ancestor is used.
pub fn free_for_received_data(directory: &Path) -> io::Result<u64> {
    let there = directory.ancestors().find(|path| path.exists());
    let (free, _) = free_and_total(there.unwrap_or(Path::new("/")))?;
    Ok(free.saturating_sub(RAFT_START).max(RAFT_START))
}

/// The bytes that a backup may write there. It leaves a twentieth of the file system free, or 1 GiB.
pub fn measure_spare(path: &Path) -> io::Result<u64> {
    let (free, total) = free_and_total(path)?;
    Ok(free.saturating_sub((total / 20).min(1 << 30)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_is_not_there_yet_is_judged_by_what_is_above_it() {
        let dir = tempfile::tempdir().unwrap();
        let (device, fault) = check(&dir.path().join("not/there")).unwrap();
        assert_eq!(device, std::fs::metadata(dir.path()).unwrap().dev());
        assert_eq!(fault, None, "no space for temporary files");
    }

    #[test]
    fn the_blocks_that_ext4_keeps_from_root_are_no_room_and_those_that_it_keeps_for_root_are() {
        assert_eq!(count_blocks_for_root(1_000_000, 4096, 0), 0);
        assert_eq!(count_blocks_for_root(1_000_000, 54_096, 0), 50_000);
        assert_eq!(count_blocks_for_root(50_000, 6000, 2500), 5000);
        assert_eq!(count_blocks_for_root(1_000_000, 5000, 5000), 5000, "XFS");
    }

    /// Runs only where a mount namespace can be created.
    #[test]
    fn a_small_file_system_and_a_read_only_one_are_distinguished_from_a_good_one() {
        for (options, expected) in [
            ("size=1m", Some(Fault::Full)),
            ("size=64m,nr_inodes=1", Some(Fault::NoInodes)),
            ("size=64m,ro", Some(Fault::ReadOnly)),
            ("size=64m", None),
        ] {
            let dir = tempfile::tempdir().unwrap();
            // Only the child sees the mount; the test reaches it through /proc.
            let child = std::process::Command::new("unshare")
                .args(["--map-root-user", "--mount", "sh", "-c"])
                .arg(format!(
                    "mount -t tmpfs -o {options} none \"$0\" && echo && read x"
                ))
                .arg(dir.path())
                .stdin(std::process::Stdio::piped())
                .stdout(std::process::Stdio::piped())
                .stderr(std::process::Stdio::null())
                .spawn();
            let Ok(mut child) = child else {
                two_node_ha_sample::skip::report("no user namespace may be made here");
                return;
            };
            let mut line = String::new();
            let mut said = io::BufReader::new(child.stdout.take().unwrap());
            io::BufRead::read_line(&mut said, &mut line).unwrap();
            if line.is_empty() {
                two_node_ha_sample::skip::report("no user namespace may be made here");
            } else {
                let root = format!("/proc/{}/root", child.id());
                let there = Path::new(&root).join(dir.path().strip_prefix("/").unwrap());
                assert_eq!(check(&there).unwrap().1, expected, "{options}");
            }
            drop(child.stdin.take());
            child.wait().unwrap();
        }
    }
}
