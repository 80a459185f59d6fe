//! Locks on files. The kernel releases one when its process ends, in whatever way, so none is ever stale.

use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::fcntl::{FcntlArg, fcntl};
use rustix::fs::{FlockOperation, flock};

/// The pause between two tries: the kernel has no time-out for a lock.
const PAUSE: Duration = Duration::from_millis(20);

/// The two kinds do not see each other. A file keeps its kind, because the programs of two versions meet in an upgrade.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// flock(2), which also locks a directory, or a file that is open for reading. [`is_held`] takes it for a moment.
    Flock,
    /// A lock of the open file description, fcntl(2). [`is_held`] disturbs nobody.
    Record,
}

/// A lock, held until it is dropped.
#[derive(Debug)]
pub struct Lock {
    file: File,
    kind: Kind,
}

impl Lock {
    /// Locks a file, which is created if necessary. `None` if another holder has kept it for `within`.
    pub fn take(path: &Path, kind: Kind, within: Duration) -> io::Result<Option<Self>> {
        let mut options = File::options();
        options
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600);
        Self::take_open(options.open(path)?, kind, within)
    }

    /// The same for a file that is open.
    pub fn take_open(file: File, kind: Kind, within: Duration) -> io::Result<Option<Self>> {
        let (lock, began) = (Self { file, kind }, Instant::now());
        loop {
            match lock.set(FlockOperation::NonBlockingLockExclusive, libc::F_WRLCK) {
                Ok(()) => return Ok(Some(lock)),
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                Err(_) if began.elapsed() >= within => return Ok(None),
                Err(_) => std::thread::sleep(PAUSE),
            }
        }
    }

    /// The file that is locked.
    #[must_use]
    pub fn file(&self) -> &File {
        &self.file
    }

    fn set(&self, operation: FlockOperation, record: libc::c_int) -> io::Result<()> {
        match self.kind {
            Kind::Flock => flock(&self.file, operation)?,
            Kind::Record => _ = fcntl(&self.file, FcntlArg::F_OFD_SETLK(&whole_file(record)))?,
        }
        Ok(())
    }
}

impl Drop for Lock {
    /// Closing the file is not enough: a child that another thread is starting has it open until its `exec`.
    fn drop(&mut self) {
        let _ = self.set(FlockOperation::Unlock, libc::F_UNLCK);
    }
}

/// Whether anybody holds the lock on this file.
pub fn is_held(path: &Path, kind: Kind) -> io::Result<bool> {
    let probe = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        file => Lock { file: file?, kind },
    };
    if kind == Kind::Flock {
        return Ok(flock(&probe.file, FlockOperation::NonBlockingLockShared)
            == Err(rustix::io::Errno::WOULDBLOCK));
    }
    let mut record = whole_file(libc::F_WRLCK);
    fcntl(&probe.file, FcntlArg::F_OFD_GETLK(&mut record))?;
    Ok(record.l_type != libc::F_UNLCK as libc::c_short)
}

fn whole_file(kind: libc::c_int) -> libc::flock {
    libc::flock {
        l_type: kind as libc::c_short,
        l_whence: libc::SEEK_SET as libc::c_short,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_exclusive_and_visible_until_it_is_dropped_whatever_a_child_has_inherited() {
        for kind in [Kind::Flock, Kind::Record] {
            let dir = tempfile::tempdir().unwrap();
            let path = &dir.path().join("lock");
            let take = || Lock::take(path, kind, 2 * PAUSE).unwrap();
            assert!(!is_held(path, kind).unwrap());
            let lock = take().unwrap();
            assert!(is_held(path, kind).unwrap() && is_held(path, kind).unwrap());
            assert!(take().is_none() && is_held(path, kind).unwrap());
            let _of_a_child_before_its_exec = lock.file().try_clone().unwrap();
            drop(lock);
            assert!(
                !is_held(path, kind).unwrap() && take().is_some(),
                "{kind:?}"
            );
        }
    }
}
