//! Reads this node's copy of the volume without DRBD, which could only be promoted after being told that the peer is down.

use std::path::PathBuf;
use std::time::Duration;

use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_disk::private_directory;
use two_node_ha_node::Paths;

/// Mount options for a file system that the peer may have written: its programs, setuid bits and device files must have
/// no effect here.
pub const HARMLESS: &str = "nosuid,nodev,noexec";

const COMMAND: Duration = Duration::from_secs(60);

/// The file system, mounted read-only until this is dropped.
pub struct OfflineVolume<'a> {
    pub dir: PathBuf,
    device: String,
    runner: &'a dyn Runner,
}

impl<'a> OfflineVolume<'a> {
    /// The device is read-only, so the kernel refuses a file system that was not unmounted cleanly.
    pub fn mount(config: &Config, paths: &Paths, runner: &'a dyn Runner) -> Result<Self, String> {
        let dir = paths.run().join("volume");
        // An interrupted command leaves its mount.
        let _ = runner.run(&Call::new("umount", COMMAND).args([&dir]));
        private_directory(&dir).map_err(|error| format!("creating {}: {error}", dir.display()))?;
        let attach = Call::new("losetup", COMMAND).args(["--read-only", "--find", "--show"]);
        let said = succeed(runner, &attach.args([config.volume.backing.path()]))?;
        let device = String::from_utf8_lossy(&said.stdout).trim().to_owned();
        let volume = Self {
            dir,
            device,
            runner,
        };
        let fstype = &config.volume.fstype;
        let mut options = format!("ro,{HARMLESS}");
        if fstype == "xfs" {
            options += ",nouuid";
        }
        let mount =
            Call::new("mount", COMMAND).args(["-t", fstype, "-o", &options, &volume.device]);
        succeed(runner, &mount.args([&volume.dir]))?;
        Ok(volume)
    }

    /// The path of the epoch's record.
    pub fn record(&self) -> PathBuf {
        self.dir.join("epoch.json")
    }
}

impl Drop for OfflineVolume<'_> {
    /// Ignores errors: a leftover mount or loop device disappears at the next reboot.
    fn drop(&mut self) {
        let _ = self
            .runner
            .run(&Call::new("umount", COMMAND).args([&self.dir]));
        let _ = self
            .runner
            .run(&Call::new("losetup", COMMAND).args(["--detach", &self.device]));
    }
}
