//! Gives a copy what the description of its original has. Nothing else writes to the copy meanwhile.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _, lchown, symlink};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, Timespec, Timestamps, UTIME_OMIT, XattrFlags};
use two_node_ha_disk::io_error;

use crate::compare::{Aspect, Pair};
use crate::content::{GoOn, dig_holes};
use crate::entry::{Entry, as_path};
use crate::error::Error;
use crate::walk::list_attributes;

impl Pair {
    /// Returns whether it has changed the copy. Only a further comparison shows whether that has helped.
    pub fn mend(&self, top: &Path, go_on: GoOn<'_>) -> Result<bool, Error> {
        let (Some(original), Some(aspect)) = (&self.original, self.find_difference()) else {
            return Ok(false);
        };
        let (at, first) = (original.locate(top), as_path(&original.first_name));
        let has_first = !original.first_name.is_empty() && are_parents_real(top, first);
        let mended = match aspect {
            Aspect::Missing | Aspect::Links
                if has_first && are_parents_real(top, original.as_path()) =>
            {
                if top.join(first).symlink_metadata().is_err() {
                    return Ok(false);
                }
                replace(&at, || fs::hard_link(top.join(first), &at))
            }
            Aspect::Missing | Aspect::Extra | Aspect::Kind | Aspect::Content | Aspect::Links => {
                return Ok(false);
            }
            Aspect::Target => replace(&at, || symlink(as_path(&original.target), &at))
                .and_then(|()| set_metadata(&at, original)),
            Aspect::Holes => {
                dig_holes(top, original, go_on)?;
                set_metadata(&at, original)
            }
            Aspect::Owner | Aspect::Acl | Aspect::Mode | Aspect::Attributes | Aspect::Time => {
                set_metadata(&at, original)
            }
        };
        mended.map_err(io_error("mend", &at))?;
        Ok(true)
    }

    /// Deletes a copy that is no directory, so that it is made anew.
    pub fn discard(&self, top: &Path) -> Result<(), Error> {
        let Some(copy) = self.copy.as_ref().filter(|copy| !copy.is_directory()) else {
            return Ok(());
        };
        let at = copy.locate(top);
        Ok(fs::remove_file(&at).map_err(io_error("delete", &at))?)
    }
}

impl Entry {
    /// Gives its file back the owner, the attributes, the mode and the time that it had.
    pub fn restore_metadata(&self, top: &Path) -> Result<(), Error> {
        let at = self.locate(top);
        Ok(set_metadata(&at, self).map_err(io_error("mend", &at))?)
    }
}

/// Whether all parents of this path are directories, and none is a symbolic link that could lead out of the tree.
fn are_parents_real(top: &Path, path: &Path) -> bool {
    let mut parents = path.ancestors().skip(1);
    parents.all(|parent| (top.join(parent).symlink_metadata()).is_ok_and(|found| found.is_dir()))
}

/// Its directory keeps its time.
fn replace(at: &Path, create: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    let directory = File::open(at.parent().unwrap_or(at))?;
    let modified = directory.metadata()?.modified()?;
    match fs::remove_file(at) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => create().and_then(|()| directory.set_modified(modified)),
    }
}

/// A change of the owner clears capabilities and the setuid bit, and an ACL changes the mode.
fn set_metadata(at: &Path, entry: &Entry) -> io::Result<()> {
    lchown(at, Some(entry.user), Some(entry.group))?;
    let (present, _) = list_attributes(at, &mut vec![0; 64 << 10])?;
    for one in &present {
        if entry
            .attributes
            .iter()
            .all(|wanted| wanted.name != one.name)
        {
            rustix::fs::lremovexattr(at, as_path(&one.name))?;
        }
    }
    for one in entry.attributes.iter().filter(|one| !present.contains(one)) {
        rustix::fs::lsetxattr(at, as_path(&one.name), &one.value, XattrFlags::empty())?;
    }
    if entry.kind() != FileType::Symlink {
        fs::set_permissions(at, Permissions::from_mode(entry.mode & 0o7777))?;
    }
    let times = Timestamps {
        last_access: Timespec {
            tv_sec: 0,
            tv_nsec: UTIME_OMIT,
        },
        last_modification: Timespec {
            tv_sec: entry.seconds,
            tv_nsec: entry.nanoseconds.into(),
        },
    };
    Ok(rustix::fs::utimensat(
        CWD,
        at,
        &times,
        AtFlags::SYMLINK_NOFOLLOW,
    )?)
}

/// Creates the file as one hole of its whole length, with its directories. `None` if something is in the way.
///
/// XFS allocates ahead of a file that grows, which fills its small holes.
pub fn create_sparse(top: &Path, entry: &Entry) -> Result<Option<File>, Error> {
    let mut at = top.to_owned();
    for name in entry.as_path().parent().into_iter().flatten() {
        at.push(name);
        match at.symlink_metadata() {
            Ok(found) if found.is_dir() => {}
            Ok(_) => return Ok(None),
            Err(_) => two_node_ha_disk::private_directory(&at).map_err(io_error("create", &at))?,
        }
    }
    let at = entry.locate(top);
    let file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&at);
    match file.and_then(|file| file.set_len(entry.length).map(|()| file)) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(None),
        file => Ok(Some(file.map_err(io_error("create", &at))?)),
    }
}
