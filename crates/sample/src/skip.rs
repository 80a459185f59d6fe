//! How a test says that it has not run. `tests/skip` prints that past cargo's capture, collects it for the end of
//! `make test`, and decides whether it fails the test.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/skip");

/// Ends the test as skipped unless it has each of these constants of [`skip`](crate::skip).
#[macro_export]
macro_rules! skip_without {
    ($($need:ident),+) => {
        if $($crate::skip::$need.is_missing())||+ {
            return;
        }
    };
}

/// Something that a test needs, and not every machine has.
#[derive(Debug, Clone, Copy)]
pub enum Need {
    /// To be root.
    Root,
    /// A program, and Debian's package that has it.
    Program(&'static str, &'static str),
    /// bubblewrap, and the right to make its namespaces.
    Sandbox,
}

/// To be root.
pub const ROOT: Need = Need::Root;
/// A bubblewrap that works.
pub const SANDBOX: Need = Need::Sandbox;
/// `cibadmin`, and with it `crm_simulate` and `crm_verify`.
pub const PACEMAKER: Need = Need::Program("cibadmin", "pacemaker-cli-utils");
/// `crm`.
pub const CRMSH: Need = Need::Program("crm", "crmsh");
/// `corosync`.
pub const COROSYNC: Need = Need::Program("corosync", "corosync");
/// `drbdadm`, and with it `drbdmeta`.
pub const DRBD: Need = Need::Program("drbdadm", "drbd-utils");
/// `systemd-analyze`, and with it `systemd-escape`.
pub const SYSTEMD: Need = Need::Program("systemd-analyze", "systemd");
/// `udevadm`.
pub const UDEV: Need = Need::Program("udevadm", "udev");
/// `strace`.
pub const STRACE: Need = Need::Program("strace", "strace");
/// `ip`.
pub const IPROUTE: Need = Need::Program("ip", "iproute2");
/// `ssh-keygen`.
pub const SSH: Need = Need::Program("ssh-keygen", "openssh-client");
/// For a certificate.
pub const OPENSSL: Need = Need::Program("openssl", "openssl");
/// `mkfs.ext4`, and with it `chattr`.
pub const EXT4: Need = Need::Program("mkfs.ext4", "e2fsprogs");
/// `mkfs.xfs`, and with it `xfs_io`.
pub const XFS: Need = Need::Program("mkfs.xfs", "xfsprogs");
/// For the import of a claim.
pub const RSYNC: Need = Need::Program("rsync", "rsync");
/// For backups to a repository.
pub const RESTIC: Need = Need::Program("restic", "restic");
/// A server for restic.
pub const RCLONE: Need = Need::Program("rclone", "rclone");
/// For a packed snapshot.
pub const XZ: Need = Need::Program("xz", "xz-utils");
/// For a packed snapshot.
pub const ZSTD: Need = Need::Program("zstd", "zstd");
/// For a packed snapshot.
pub const BZIP2: Need = Need::Program("bzip2", "bzip2");
/// `mkfs.btrfs`.
pub const BTRFS: Need = Need::Program("mkfs.btrfs", "btrfs-progs");

impl Need {
    /// Whether this machine lacks it, which is [reported](report).
    #[must_use]
    pub fn is_missing(self) -> bool {
        let why = self.explain_absence();
        why.inspect(|why| report(why)).is_some()
    }

    fn explain_absence(self) -> Option<String> {
        match self {
            Self::Root => {
                let is_root = std::fs::metadata("/proc/self").is_ok_and(|own| own.uid() == 0);
                (!is_root).then(|| "it needs root".to_owned())
            }
            Self::Program(name, package) => {
                let mut directories = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"].iter();
                let found = directories.any(|directory| Path::new(directory).join(name).exists());
                (!found).then(|| format!("{name} is missing: apt-get install {package}"))
            }
            Self::Sandbox => Self::Program("bwrap", "bubblewrap")
                .explain_absence()
                .or_else(|| {
                    let tried = Command::new("bwrap")
                        .args(["--ro-bind", "/", "/", "--proc", "/proc", "true"])
                        .output();
                    let works = tried.is_ok_and(|output| output.status.success());
                    (!works).then(|| "bwrap may make no namespaces here".to_owned())
                }),
        }
    }
}

/// Reports that the test of this thread, or a part of it, does not run.
///
/// # Panics
///
/// Under CI, unless `tests/skips.txt` allows the skip.
pub fn report(why: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let status = Command::new(SCRIPT).args([test, why]).status();
    assert!(
        status.as_ref().is_ok_and(std::process::ExitStatus::success),
        "{why}; tests/skip does not let that pass: {status:?}"
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_program_is_named_with_its_package() {
        assert_eq!(Need::Program("sh", "dash").explain_absence(), None);
        let why = Need::Program("no-such-program", "its-package").explain_absence();
        let expected = "no-such-program is missing: apt-get install its-package";
        assert_eq!(why.as_deref(), Some(expected));
    }
}
