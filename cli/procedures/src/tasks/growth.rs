//! The tasks by which a volume grows on one node.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_command::describe_error;
use two_node_ha_config::Volume;
use two_node_ha_copies::generation_on;
use two_node_ha_copies::postponed::Postponed;
use two_node_ha_disk::space;
use two_node_ha_drbd::{Resource, query};
use two_node_ha_host::volume_size::{self, Sizes};
use two_node_ha_host::{mounts, wait};
use two_node_ha_loopdev as loopdev;
use two_node_ha_planner::observation::Mount;
use two_node_ha_site::setup::configuration;

use super::Configuration;
use super::local::Node;

/// How long DRBD may be busy with Pacemaker's monitor, or with the peer's new size.
const BUSY: Duration = Duration::from_secs(30);

/// One task. Each is answered with the [`Measured`] after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Growth {
    /// Change nothing.
    Measure,
    /// Extend the backing file. DRBD does not see that yet.
    File,
    /// Have DRBD move its metadata to the end of the disk. The volume grows once both nodes have done that.
    Drbd,
    /// Grow the mounted file system.
    FileSystem,
}

/// How far DRBD is from being resized.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replica {
    Equal,
    Resyncing,
    Verifying,
    Missing,
}

/// A volume on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    pub sizes: Sizes,
    pub replica: Replica,
    /// The size at which the backing file would fill its file system; 0 for a device.
    pub room: u64,
    /// Whether the node has the configuration of the command.
    pub has_configuration: bool,
    /// Whether its agent runs with that size.
    pub is_accepted: bool,
}

impl Replica {
    pub fn of(resource: Option<&Resource>) -> Self {
        match resource {
            Some(drbd) if drbd.resyncing() => Self::Resyncing,
            Some(drbd) if drbd.verifying() => Self::Verifying,
            Some(drbd) if drbd.all_uptodate() && !drbd.suspended => Self::Equal,
            Some(_) | None => Self::Missing,
        }
    }
}

impl Node<'_> {
    pub(super) fn grow(&self, resource: &str, growth: Growth) -> Result<Measured, String> {
        let volume = self
            .config
            .volumes()
            .find(|volume| volume.resource == resource);
        let volume = volume.ok_or_else(|| format!("the configuration has no volume {resource}"))?;
        let before = self.measure(volume)?;
        let host = loopdev::Host::rooted(self.paths.root());
        let file = self.paths.at(volume.backing.path());
        match (growth, before.sizes.wanted(volume)) {
            (Growth::Measure, _) | (Growth::File, None) => return Ok(before),
            (Growth::File, Some(size)) => {
                // An interrupted growth to a smaller size may have left the metadata behind.
                self.move_metadata(volume)?;
                loopdev::extend(&host, &file, size, &wait::is_interrupted)
                    .map_err(|error| error.to_string())?;
            }
            (Growth::Drbd, wanted) => {
                if wanted.is_some() {
                    require_equal(before.replica)?;
                    loopdev::use_whole_file(&host, &file).map_err(|error| error.to_string())?;
                }
                self.move_metadata(volume)?;
            }
            (Growth::FileSystem, _) => self.grow_file_system(volume, &before)?,
        }
        self.measure(volume)
    }

    fn measure(&self, volume: &Volume) -> Result<Measured, String> {
        let Self { paths, runner, .. } = *self;
        let drbd = query::now(runner).map_err(|error| describe_error(&error))?;
        let replica = Replica::of(drbd.resource(&volume.resource));
        let mount =
            mounts::of(paths, volume).map_err(|error| format!("reading the mounts: {error}"))?;
        // A look at a suspended volume may hang.
        let is_readable = mount == Mount::ReadWrite && replica != Replica::Missing;
        let sizes = Sizes::read(paths, volume, is_readable).ok_or_else(|| {
            format!(
                "DRBD's resource {} is down, or has no disk: see `two-node-ha status`",
                volume.resource
            )
        })?;
        let size = volume.backing.size();
        Ok(Measured {
            sizes,
            replica,
            room: size.map_or(Ok(0), |_| room_for(&paths.at(volume.backing.path())))?,
            has_configuration: configuration::compare(paths, self.toml)? == Configuration::Same,
            is_accepted: volume_size::configured_in(&paths.accepted(), volume) == size,
        })
    }

    /// Has DRBD's metadata at the end of the disk, and records that.
    fn move_metadata(&self, volume: &Volume) -> Result<(), String> {
        let disk = self.paths.at(volume.backing.device());
        let (size, generation) = wait::until_ok(BUSY, || {
            let now = self.measure(volume)?;
            if now.sizes.file_system.is_none() && now.replica == Replica::Equal {
                // The primary has yet to be resized, and must be connected then.
                Postponed::new(&self.paths.for_volume(volume).run_of_volume())
                    .exempt_next()
                    .map_err(|error| error.to_string())?;
            }
            // The end of an extended device may have the metadata of an earlier use. DRBD 8.4 moves its own also at a
            // word from the peer, and refuses the command in the resync that follows.
            let has_moved =
                now.sizes.recorded == Some(now.sizes.disk) || now.replica == Replica::Resyncing;
            if !has_moved || generation_on(&disk).is_none() {
                self.run("drbdadm", &["resize", &volume.resource])?;
            }
            let generation = generation_on(&disk).ok_or_else(|| {
                format!(
                    "DRBD has not moved its metadata to the end of {}: see `journalctl -k`",
                    disk.display()
                )
            })?;
            Ok((now.sizes.disk, generation))
        })?;
        volume_size::record_metadata(self.paths, volume, size, &generation.device)
    }

    fn grow_file_system(&self, volume: &Volume, now: &Measured) -> Result<(), String> {
        may_grow_file_system(now)?;
        let point = self.paths.at(&volume.mount_point).display().to_string();
        if volume.fstype == "xfs" {
            self.run("xfs_growfs", &["-d", &point])?;
        } else {
            self.run(
                "resize2fs",
                &[&self.paths.at(&volume.device).display().to_string()],
            )?;
        }
        self.run("sync", &["--file-system", &point])
    }
}

/// On a volume that is not mounted, resize2fs would work without a journal.
fn may_grow_file_system(now: &Measured) -> Result<(), String> {
    require_equal(now.replica)?;
    let mounted = now.sizes.file_system.map(drop);
    mounted.ok_or_else(|| "it is no longer mounted here".into())
}

fn require_equal(replica: Replica) -> Result<(), String> {
    match replica {
        Replica::Equal => Ok(()),
        _ => Err("DRBD no longer rests with two equal copies: see `two-node-ha status`".into()),
    }
}

fn room_for(file: &Path) -> Result<u64, String> {
    let failed = |error| format!("measuring {}: {error}", file.display());
    let (free, _) = space::free_and_total(file).map_err(failed)?;
    Ok(free.saturating_add(fs::metadata(file).map_err(failed)?.blocks() * 512))
}

#[cfg(test)]
impl Measured {
    /// A volume of 1 GiB that may grow.
    pub fn sample(is_mounted: bool) -> Self {
        Self {
            sizes: Sizes {
                disk: 1 << 30,
                recorded: Some(1 << 30),
                drbd: 1023 << 20,
                file_system: is_mounted.then_some(1023 << 20),
            },
            replica: Replica::Equal,
            room: 1 << 40,
            has_configuration: true,
            is_accepted: true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_system_grows_only_while_it_is_mounted_and_replicated() {
        let mut now = Measured::sample(true);
        may_grow_file_system(&now).unwrap();
        now.replica = Replica::Resyncing;
        may_grow_file_system(&now).unwrap_err();
        may_grow_file_system(&Measured::sample(false)).unwrap_err();
    }
}
