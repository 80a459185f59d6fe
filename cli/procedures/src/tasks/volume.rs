//! The tasks that concern DRBD, its backing device and the file system.

use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::fcntl::posix_fallocate;
use two_node_ha_command::describe_error;
use two_node_ha_config::Backing;
use two_node_ha_copies::postponed::Postponed;
use two_node_ha_disk::{effects, remove_file_if_there, rename_new};
use two_node_ha_drbd as drbd;
use two_node_ha_host::live;
use two_node_ha_site::setup::file;
use two_node_ha_site::setup::file::State;
use two_node_ha_site::setup::rendered::secret;

use super::backing_device::{has_disk, zero_both_ends};
use super::local::{Node, part};
use super::{Answer, BackingDevice, Content};

impl Node<'_> {
    /// Updates DRBD's resource file, and applies it if the resource is up. Otherwise DRBD reads it at the next start.
    pub(super) fn adjust(&self) -> Result<(), String> {
        let secret = secret::wanted(self.config, self.paths)?;
        let file = file::resource(self.config, secret.as_deref());
        if file.state(self.paths)? != State::Right {
            file.write(self.paths)?;
        }
        if self.drbd()?.is_some() {
            self.connect_by("adjust")?;
        }
        if let Some(file) = file::of_storage(self.config, self.paths, secret.as_deref()) {
            file.write(self.paths)?;
            // A storage without its disk must not stop work on the datastore (V2). The status shows what follows.
            if let Err(why) = self.with_storage(|node| node.adjust()) {
                errln!("warning: {why}");
            }
        }
        Ok(())
    }

    /// Runs a command of drbdadm that may connect from another address or port than before.
    pub(super) fn connect_by(&self, verb: &str) -> Result<(), String> {
        self.encryption()
            .protect()
            .map_err(|error| error.to_string())?;
        self.run("drbdadm", &[verb, &self.config.volume.resource])
    }

    /// The backing file or device of DRBD.
    pub(super) fn backing_path(&self) -> PathBuf {
        self.paths.at(self.config.volume.backing.path())
    }

    pub(super) fn backing(&self) -> Result<Option<BackingDevice>, String> {
        let path = self.backing_path();
        BackingDevice::look(&path).map_err(|error| format!("reading {}: {error}", path.display()))
    }

    pub(super) fn make_backing(&self, overwrite: bool) -> Result<BackingDevice, String> {
        let path = self.backing_path();
        if let Backing::File { size, symlink, .. } = &self.config.volume.backing {
            if !path.exists() {
                allocate(&path, *size)
                    .map_err(|error| format!("making {}: {error}", path.display()))?;
            }
            self.run("systemctl", &["start", "resource-agents-deps.target"])?;
            // A systemd target starts even if its units have failed.
            if !self.paths.at(symlink).exists() {
                return Err(format!(
                    "{} was not attached to a loop device; see `systemctl --failed`",
                    path.display()
                ));
            }
        }
        let missing = || format!("{} is not there", path.display());
        let backing = self.backing()?.ok_or_else(missing)?;
        if backing.drbd.is_some() {
            return Ok(backing);
        }
        if let Content::FileSystem(what) | Content::Data(what) = &backing.content {
            if !overwrite {
                return Err(format!("{} holds {what}", path.display()));
            }
            let file = fs::File::options().read(true).write(true).open(&path);
            file.and_then(|file| zero_both_ends(&file))
                .map_err(|error| format!("overwriting {}: {error}", path.display()))?;
        }
        let resource = &self.config.volume.resource;
        self.run("drbdadm", &["create-md", "--force", resource])?;
        self.backing()?.ok_or_else(missing)
    }

    /// The resource, if it is up.
    pub(super) fn drbd(&self) -> Result<Option<drbd::Resource>, String> {
        let state = drbd::query::now(self.runner).map_err(|error| describe_error(&error))?;
        Ok(state.resource(&self.config.volume.resource).cloned())
    }

    pub(super) fn replication(&self) -> Result<Answer, String> {
        let (seen, resource) = (live::drbd(self.runner, self.config), self.drbd()?);
        let sides = resource.as_ref().map(drbd::lead::Sides::of);
        Ok(Answer::Replication {
            // A resync is postponed only once the peer was reached.
            connected: seen.connected || Postponed::new(&self.paths.run_of_volume()).is_under_way(),
            equal: seen.equal,
            lacks_disk: sides.is_some_and(|sides| {
                sides.is_connected && [sides.own, sides.peer].contains(&drbd::DiskState::Diskless)
            }),
            done: resource.and_then(|resource| resource.resync_done()),
            summary: seen.summary,
        })
    }

    /// Makes both copies the same. If one of them is current, DRBD synchronises from it by itself.
    pub(super) fn equal(&self, nothing_to_copy: bool) -> Result<(), String> {
        let resource = &self.config.volume.resource;
        let seen = self.drbd()?;
        let seen = seen.ok_or_else(|| format!("DRBD's resource {resource} is not up"))?;
        if seen.is_uptodate() || seen.peer_uptodate() {
            Ok(())
        } else if nothing_to_copy {
            let volume = format!("{resource}/0");
            self.run(
                "drbdadm",
                &["--", "--clear-bitmap", "new-current-uuid", &volume],
            )
        } else {
            self.run("drbdadm", &["primary", "--force", resource])
        }
    }

    pub(super) fn file_system(&self) -> Result<(), String> {
        let volume = &self.config.volume;
        let device = self.paths.at(&volume.device);
        let name = device.display().to_string();
        let found =
            BackingDevice::look(&device).map_err(|error| format!("reading {name}: {error}"))?;
        match found.map(|found| found.content) {
            None => Err(format!("{name} is not there")),
            Some(Content::FileSystem(there)) if there == volume.fstype => Ok(()),
            Some(Content::FileSystem(what) | Content::Data(what)) => Err(format!(
                "{name} holds {what}, and no {} is made over it. If that data is not needed: `drbdadm primary {}`, \
                 `wipefs --all {name}`, `drbdadm secondary {}`",
                volume.fstype, volume.resource, volume.resource
            )),
            // Disable discard (`-K`, `nodiscard`), which would punch holes in the backing file.
            Some(Content::Zero | Content::Blank) if volume.fstype == "xfs" => {
                self.run("mkfs.xfs", &["-q", "-K", &name])
            }
            Some(Content::Zero | Content::Blank) => {
                self.run("mkfs.ext4", &["-q", "-E", "nodiscard", &name])
            }
        }
    }

    /// Gives the backing device new metadata, unless DRBD uses it.
    pub(super) fn forget_copy(&self) -> Result<(), String> {
        // DRBD 8.4 never ends an attach that has met a split brain.
        let is_stuck = |resource: &drbd::Resource| {
            (resource.volumes.iter()).any(|volume| volume.disk == drbd::DiskState::Negotiating)
        };
        if self.drbd()?.as_ref().is_some_and(is_stuck) {
            self.run("drbdadm", &["detach", &self.config.volume.resource])?;
        }
        match self.drbd()?.as_ref().is_some_and(has_disk) {
            true => Ok(()),
            false => self.run(
                "drbdadm",
                &["create-md", "--force", &self.config.volume.resource],
            ),
        }
    }
}

/// Creates a fully allocated, zero-filled file that only root can access.
fn allocate(path: &Path, size: u64) -> io::Result<()> {
    let part = part(path);
    remove_file_if_there(&part)?;
    let file = effects::create_private(&part)?;
    let length = i64::try_from(size).map_err(|_| io::ErrorKind::InvalidInput)?;
    // posix_fallocate(3) writes zeros if the file system cannot allocate blocks.
    if let Err(error) = posix_fallocate(&file, 0, length) {
        remove_file_if_there(&part)?;
        return Err(error.into());
    }
    effects::sync(&file)?;
    rename_new(&part, path)
}
