//! Gives a tree to a group, while pods may change it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use two_node_ha_disk::io_error;

use crate::content::has_vanished;
use crate::error::Error;
use crate::walk::Walk;

/// `widen` gets the owner, the mode and whether it is a directory, and returns the new mode. Only regular files and directories are changed.
pub fn set_group(
    top: &Path,
    group: u32,
    widen: &dyn Fn(u32, u32, bool) -> u32,
) -> Result<(), Error> {
    let opened = File::open(top).map_err(io_error("open", top))?;
    for entry in Walk::new(top) {
        let entry = entry?;
        match change(&opened, &Path::new(".").join(entry.as_path()), group, widen) {
            Err(error) if has_vanished(&error) => {}
            changed => changed.map_err(io_error("set the group of", &entry.locate(top)))?,
        }
    }
    Ok(())
}

/// By a descriptor: a pod could put a link to one of the node's files into the place of a name.
fn change(
    top: &File,
    path: &Path,
    group: u32,
    widen: &dyn Fn(u32, u32, bool) -> u32,
) -> io::Result<()> {
    let within = ResolveFlags::NO_SYMLINKS | ResolveFlags::BENEATH | ResolveFlags::NO_XDEV;
    let file = File::from(openat2(
        top,
        path,
        OFlags::PATH | OFlags::CLOEXEC,
        Mode::empty(),
        within,
    )?);
    let (found, name) = (
        file.metadata()?,
        format!("/proc/self/fd/{}", file.as_raw_fd()),
    );
    if !found.is_file() && !found.is_dir() {
        return Ok(());
    }
    if found.gid() != group {
        chown(&name, None, Some(group))?;
    }
    // The change of the group has cleared a file's setuid bit, which stays so.
    let mode = file.metadata()?.mode() & 0o7777;
    match widen(found.uid(), mode, found.is_dir()) {
        wider if wider == mode => Ok(()),
        wider => fs::set_permissions(&name, Permissions::from_mode(wider)),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn no_link_leads_out_of_the_tree_also_if_it_appears_after_the_listing() {
        let root = tempfile::tempdir().unwrap();
        let at = |name: &str| root.path().join(name);
        for file in ["top/a/file", "top/b/file", "node/file"] {
            fs::create_dir_all(at(file).parent().unwrap()).unwrap();
            fs::write(at(file), "").unwrap();
            fs::set_permissions(at(file), Permissions::from_mode(0o600)).unwrap();
        }
        symlink(at("node/file"), at("top/link")).unwrap();
        let calls = std::cell::Cell::new(0);
        let widen = |_, mode, _| {
            // At `b`, whose names are listed by then.
            if calls.replace(calls.get() + 1) == 3 {
                fs::rename(at("top/b"), at("gone")).unwrap();
                symlink(at("node"), at("top/b")).unwrap();
            }
            mode | 0o060
        };
        set_group(&at("top"), at("top").metadata().unwrap().gid(), &widen).unwrap();
        assert_eq!(
            ["top/a/file", "node/file", "gone/file"].map(|name| at(name)
                .metadata()
                .unwrap()
                .mode()
                & 0o777),
            [0o660, 0o600, 0o600]
        );
    }
}
