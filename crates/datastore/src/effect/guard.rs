//! The guards for the invariants I1 and I3, checked right before a step that could destroy something.
//!
//! This process may be paused between a guard and its effect (by SIGSTOP, by swapping, or because its virtual machine
//! is moved). The failover unit then gives up on it, and Pacemaker goes on. Each guard says why its effect does no harm
//! if it comes late.

use std::fs::File;
use std::os::fd::AsFd;
use std::path::Path;

use two_node_ha_host::mounts::{self, DRBD_MAJOR};
use two_node_ha_host::snap::datastore_units;
use two_node_ha_host::systemd::UnitState;
use two_node_ha_planner::observation::Mount;

use super::{Error, StepContext};

/// Keeps the volume mounted: the kernel does not unmount a file system while one of its directories is open. `release`
/// and the volume's resource agent, which have to unmount it, kill this process first, and with it the guarded effect.
#[derive(Debug)]
#[must_use = "the volume is pinned only while this is held"]
pub struct Pin {
    _root: File,
    #[cfg(any(test, feature = "testing"))]
    _counted: super::pins::Counted,
}

impl StepContext<'_> {
    /// Checks that the volume is mounted read-write, and keeps it mounted while the pin is held.
    ///
    /// A pause is harmless because of the pin, which each step that writes to the volume holds to its end.
    pub fn pin_volume(&self) -> Result<Pin, Error> {
        let point = self.paths.mount_point(self.config);
        // Opened before the check, so that the file system that is checked cannot be unmounted afterwards.
        let root = File::open(&point);
        match self.mount()? {
            Mount::ReadWrite => {}
            other => {
                return Err(Error::guard(format!(
                    "the volume is not mounted read-write on {} ({other:?})",
                    self.config.volume.mount_point.display()
                )));
            }
        }
        let root = root.map_err(|error| {
            Error::guard(format!("{} cannot be opened: {error}", point.display()))
        })?;
        // The tests mount nothing.
        if self.paths.root() == Path::new("/") {
            self.require_volume_device(&root)?;
        }
        Ok(Pin {
            _root: root,
            #[cfg(any(test, feature = "testing"))]
            _counted: super::pins::Counted::one(),
        })
    }

    /// Checks the descriptor's device: the directory may have been opened just before the volume was mounted on it.
    fn require_volume_device(&self, root: &File) -> Result<(), Error> {
        nix::sys::stat::fstat(root.as_fd())
            .map_err(|error| error.to_string())
            .and_then(|stat| check_drbd(stat.st_dev, self.config.volume.minor))
            .map_err(|why| {
                Error::guard(format!("the opened directory is not on the volume: {why}"))
            })
    }

    /// Checks that nothing is mounted on the mount point.
    ///
    /// A pause is harmless: the guarded effect sets the immutable flag on a directory that was opened before this
    /// check. If that were the volume's root, the volume would still be mounted, and this check would fail.
    pub fn require_nothing_mounted(&self) -> Result<(), Error> {
        match self.mount()? {
            Mount::None => Ok(()),
            other => Err(Error::guard(format!(
                "something is mounted on {} ({other:?})",
                self.config.volume.mount_point.display()
            ))),
        }
    }

    fn mount(&self) -> Result<Mount, Error> {
        mounts::of_volume(self.paths, self.config)
            .map_err(|error| Error::guard(format!("the mounts cannot be read: {error}")))
    }

    /// Checks that no service that writes a database is running or starting, and that none may start. The other
    /// services open nothing in the databases' directories, and find the datastore's socket again by its path.
    ///
    /// A pause is harmless: only this process creates the token, and without it no gated service starts. Even with a
    /// token, each database's gate checks more. Links and directories on this node's own disk may change late, because
    /// no service is using them.
    pub fn require_services_stopped(&self) -> Result<(), Error> {
        if self.paths.token().exists() {
            return Err(Error::guard("the services are still allowed to start"));
        }
        let units = datastore_units(self.config);
        for (unit, state) in self.systemd.states(&units)? {
            match state {
                UnitState::NotThere | UnitState::Stopped | UnitState::Failed => {}
                UnitState::Active | UnitState::Changing => {
                    return Err(Error::guard(format!("{unit} still runs")));
                }
            }
        }
        Ok(())
    }
}

fn check_drbd(device: libc::dev_t, minor: u32) -> Result<(), String> {
    match (libc::major(device), libc::minor(device)) {
        found if found == (DRBD_MAJOR, minor) => Ok(()),
        (major, minor) => Err(format!("its device is {major}:{minor}")),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::check_drbd;
    use crate::effect::FailureKind;
    use crate::testing::{Node, WRITABLE};

    /// The kernel's behaviour that [`super::Pin`] relies on, tested where mount namespaces are available.
    #[test]
    fn the_kernel_unmounts_nothing_of_which_a_directory_is_open() {
        let dir = tempfile::tempdir().unwrap();
        let script = "mount -t tmpfs none \"$0\" || exit 77
            exec 3<\"$0\"
            umount \"$0\" 2>/dev/null && exit 1
            exec 3<&-
            umount \"$0\"";
        let status = std::process::Command::new("unshare")
            .args(["--map-root-user", "--mount", "sh", "-c", script])
            .arg(dir.path())
            .stderr(std::process::Stdio::null())
            .status();
        match status.map(|status| status.code()) {
            // There are no namespaces here.
            Err(_) | Ok(Some(77)) => {
                two_node_ha_sample::skip::report("no user namespace may be made here")
            }
            Ok(code) => assert_eq!(code, Some(0)),
        }
    }

    #[test]
    fn a_directory_that_was_opened_before_the_volume_came_over_it_is_not_taken_for_the_volume() {
        let node = Node::new(WRITABLE);
        let point = node.paths.mount_point(&node.config);
        let opened = File::open(point).unwrap();
        let error = node.context().require_volume_device(&opened).unwrap_err();
        assert_eq!(error.kind, FailureKind::Guard, "{error}");
        let why = error.to_string();
        assert!(why.contains("not on the volume: its device is"), "{why}");
    }

    #[test]
    fn the_volume_is_known_by_drbds_major_number_and_its_own_minor_number() {
        check_drbd(libc::makedev(147, 3), 3).unwrap();
        check_drbd(libc::makedev(147, 0), 3).unwrap_err();
        check_drbd(libc::makedev(8, 3), 3).unwrap_err();
    }
}
