//! The immutable flag of the mount point (invariant I2 in ARCHITECTURE.md). While nothing is mounted there, the flag
//! keeps everybody from writing files that the next mount would hide.

use std::fs::File;
use std::io;
use std::path::Path;

use crate::effects::{self, Change};
use crate::sys;

/// `FS_IMMUTABLE_FL` of linux/fs.h.
const IMMUTABLE: libc::c_long = 0x0000_0010;

/// Whether the directory has the immutable flag. `None` if its file system does not support such flags (tmpfs,
/// overlayfs on older kernels).
pub fn get(path: &Path) -> io::Result<Option<bool>> {
    #[cfg(any(test, feature = "power"))]
    if let Some(noted) = crate::power::flag(path, None) {
        return noted;
    }
    Ok(sys::flags(&File::open(path)?)?.map(|flags| flags & IMMUTABLE != 0))
}

/// Sets or clears the immutable flag of an open directory, even if its path now leads elsewhere. Does nothing on a file
/// system without such flags.
///
/// # Errors
/// `EPERM` without `CAP_LINUX_IMMUTABLE`, among others.
pub fn set_on(directory: &File, path: &Path, immutable: bool) -> io::Result<()> {
    #[cfg(any(test, feature = "power"))]
    if let Some(noted) = crate::power::flag(path, Some(immutable)) {
        return noted.map(|_| ());
    }
    let Some(now) = sys::flags(directory)? else {
        return Ok(());
    };
    let wanted = if immutable {
        now | IMMUTABLE
    } else {
        now & !IMMUTABLE
    };
    if wanted == now {
        return Ok(());
    }
    effects::apply(Change::Other("set the immutable flag of", path), || {
        sys::set_flags(directory, wanted)
    })
}
