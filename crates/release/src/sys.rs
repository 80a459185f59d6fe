//! System calls that need `unsafe`, each behind one safe function.

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Moves only the calling thread into a mount namespace. All paths that it uses from then on are paths of that
/// namespace.
pub fn enter_mounts(namespace: &File) -> io::Result<()> {
    // The kernel changes the mount namespace only of a thread that does not share its working directory and root, as
    // threads normally do.
    // SAFETY: no memory is passed. Only this thread's working directory, root and umask become its own.
    done(unsafe { libc::unshare(libc::CLONE_FS) })?;
    // SAFETY: no memory is passed, and the descriptor is open for the whole call.
    done(unsafe { libc::setns(namespace.as_raw_fd(), libc::CLONE_NEWNS) })
}

/// Unmounts the topmost mount at `point`, unless it is in use.
pub fn unmount(point: &Path) -> io::Result<()> {
    let point = CString::new(point.as_os_str().as_bytes())?;
    // SAFETY: the path ends with a zero, and lives longer than the call, which only reads it.
    done(unsafe { libc::umount2(point.as_ptr(), libc::UMOUNT_NOFOLLOW) })
}

fn done(result: libc::c_int) -> io::Result<()> {
    match result {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
