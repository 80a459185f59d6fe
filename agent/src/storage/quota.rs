//! The size of a claim, which is a project quota of XFS.

use std::path::Path;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_disk::space::free_and_total;
use two_node_ha_planner::claims::BYTES_PER_FILE;

const BLOCK: u64 = 4096;

pub trait Quota {
    /// Limits a directory of the file system at `point` to so many bytes.
    fn set(&self, point: &Path, directory: &Path, project: u32, size: u64) -> Result<(), String>;
}

/// What may be claimed of a file system. The rest is for the inodes, and for XFS itself.
pub fn capacity(total: u64) -> u64 {
    (total - total / 16).saturating_sub(32 << 20)
}

pub struct Xfs<'a>(pub &'a dyn Runner);

impl Quota for Xfs<'_> {
    fn set(&self, point: &Path, directory: &Path, project: u32, size: u64) -> Result<(), String> {
        let (size, files) = (
            size.div_ceil(BLOCK).max(1) * BLOCK,
            size / BYTES_PER_FILE + 1024,
        );
        let call = Call::new("xfs_quota", Duration::from_secs(60))
            .args([
                "-x",
                "-c",
                &format!("project -s -d 0 -p {} {project}", directory.display()),
            ])
            .args([
                "-c",
                &format!("limit -p bhard={}k ihard={files} {project}", size >> 10),
            ])
            .args([point]);
        let output = succeed(self.0, &call)?;
        // It exits with 0 after many of its errors. A directory with a quota has that as its file system's size.
        match free_and_total(directory) {
            Ok((_, total)) if total == size => Ok(()),
            _ => Err(format!(
                "`{call}` has set no quota: {}",
                output.first_error_line()
            )),
        }
    }
}
