//! Checks that only root controls a file that root trusts or that holds a secret. The check covers the file's owner,
//! its mode, and every directory on the path, including those behind symbolic links.

use std::ffi::OsString;
use std::fmt;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

/// `S_ISVTX`: only the owners of an entry and of the directory may rename or remove the entry.
const STICKY: u32 = 0o1000;
/// Maximum number of symbolic links on a path, as in the kernel (path_resolution(7)).
const LINKS: usize = 40;

/// How another user can get at a file or directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExposureKind {
    /// Another user owns the path.
    Owner,
    /// Other users can write to the file, or replace files in the directory.
    Writable,
    /// Other users can read the file.
    Readable,
}

/// A file or directory that other users can change or read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Exposure {
    /// The exposed file or directory.
    pub path: PathBuf,
    /// The kind of access that other users have.
    pub kind: ExposureKind,
    /// The permission bits.
    pub mode: u32,
    /// The owner's uid.
    pub owner: u32,
}

impl Exposure {
    fn new(path: &Path, kind: ExposureKind, meta: &Metadata) -> Self {
        Self {
            path: path.to_owned(),
            kind,
            mode: meta.mode() & 0o7777,
            owner: meta.uid(),
        }
    }

    /// The command that removes the exposure.
    #[must_use]
    pub fn remedy(&self) -> String {
        let path = self.path.display();
        match self.kind {
            ExposureKind::Owner => format!("chown root: {path}"),
            ExposureKind::Writable => format!("chmod go-w {path}"),
            ExposureKind::Readable => format!("chmod go= {path}"),
        }
    }
}

impl fmt::Display for Exposure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (path, mode) = (self.path.display(), self.mode);
        match self.kind {
            ExposureKind::Owner => write!(f, "{path} belongs to the user {}", self.owner),
            ExposureKind::Writable => write!(f, "others can write to {path} (mode {mode:04o})"),
            ExposureKind::Readable => write!(f, "others can read {path} (mode {mode:04o})"),
        }
    }
}

/// Whether the owner is root or the user of this process.
#[must_use]
pub fn is_trusted(uid: u32) -> bool {
    uid == 0 || uid == effective_uid()
}

fn effective_uid() -> u32 {
    // SAFETY: geteuid(2) takes nothing, changes nothing, and cannot fail.
    unsafe { libc::geteuid() }
}

/// Finds how another user could change this file or replace it.
pub fn find_write_exposure(path: &Path) -> io::Result<Option<Exposure>> {
    Ok(match walk(path)? {
        Walk::Exposed(exposure) => Some(exposure),
        Walk::Reached(path, meta) => {
            let kind = if !is_trusted(meta.uid()) {
                Some(ExposureKind::Owner)
            } else {
                (meta.mode() & 0o022 != 0).then_some(ExposureKind::Writable)
            };
            kind.map(|kind| Exposure::new(&path, kind, &meta))
        }
    })
}

/// Finds how another user could change, replace or read this file.
pub fn find_exposure(path: &Path) -> io::Result<Option<Exposure>> {
    if let Some(exposure) = find_write_exposure(path)? {
        return Ok(Some(exposure));
    }
    let meta = path.metadata()?;
    let open = meta.mode() & 0o077 != 0;
    Ok(open.then(|| Exposure::new(path, ExposureKind::Readable, &meta)))
}

/// Finds a directory on the path in which another user could replace an entry of the path.
pub fn find_path_exposure(path: &Path) -> io::Result<Option<Exposure>> {
    Ok(match walk(path)? {
        Walk::Exposed(exposure) => Some(exposure),
        Walk::Reached(..) => None,
    })
}

enum Walk {
    /// Another user controls this directory.
    Exposed(Exposure),
    /// Only root controls all directories; this is the file itself.
    Reached(PathBuf, Metadata),
}

/// Resolves the path from the root directory down, as the kernel does.
fn walk(path: &Path) -> io::Result<Walk> {
    let path = std::path::absolute(path)?;
    let mut at = PathBuf::from("/");
    let mut meta = at.symlink_metadata()?;
    let mut rest = reversed_names(&path);
    let mut links = 0;
    while let Some(name) = rest.pop() {
        if name == ".." {
            at.pop();
            meta = at.symlink_metadata()?;
            continue;
        }
        let entry = at.join(&name);
        let found = entry.symlink_metadata()?;
        if let Some(kind) = replace_exposure(&meta, &found) {
            return Ok(Walk::Exposed(Exposure::new(&at, kind, &meta)));
        }
        if found.is_symlink() {
            links += 1;
            if links > LINKS {
                return Err(io::Error::from_raw_os_error(libc::ELOOP));
            }
            let target = entry.read_link()?;
            if target.is_absolute() {
                at = PathBuf::from("/");
                meta = at.symlink_metadata()?;
            }
            rest.extend(reversed_names(&target));
        } else {
            (at, meta) = (entry, found);
        }
    }
    Ok(Walk::Reached(at, meta))
}

/// The path's components, the last one first.
fn reversed_names(path: &Path) -> Vec<OsString> {
    let name = |component: Component<'_>| match component {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some("..".into()),
        Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
    };
    path.components().rev().filter_map(name).collect()
}

/// Whether other users could rename or remove an entry of a directory. In a directory with the sticky bit, the kernel
/// allows that only to the owners of the entry and of the directory.
fn replace_exposure(directory: &Metadata, entry: &Metadata) -> Option<ExposureKind> {
    let kept = directory.mode() & STICKY != 0 && is_trusted(entry.uid());
    if !is_trusted(directory.uid()) {
        Some(ExposureKind::Owner)
    } else {
        (directory.mode() & 0o022 != 0 && !kept).then_some(ExposureKind::Writable)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt as _, chown, symlink};

    fn mode(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    /// Creates `above/dir/file`, all of them private.
    fn tree() -> (tempfile::TempDir, [PathBuf; 3]) {
        let root = tempfile::tempdir().unwrap();
        let above = root.path().canonicalize().unwrap().join("above");
        let dir = above.join("dir");
        let file = dir.join("file");
        fs::create_dir_all(&dir).unwrap();
        fs::write(&file, "x").unwrap();
        mode(&above, 0o755);
        mode(&dir, 0o755);
        mode(&file, 0o600);
        (root, [above, dir, file])
    }

    #[test]
    fn write_access_to_a_file_or_its_parents_is_reported_with_a_remedy() {
        let (_root, [above, dir, file]) = tree();
        assert_eq!(find_exposure(&file).unwrap(), None);
        for (open, bits, back) in [
            (&above, 0o777, 0o755),
            (&dir, 0o775, 0o755),
            (&file, 0o602, 0o600),
        ] {
            mode(open, bits);
            for found in [find_write_exposure(&file), find_exposure(&file)] {
                let exposure = found.unwrap().unwrap();
                assert_eq!(
                    (&exposure.path, exposure.kind),
                    (open, ExposureKind::Writable)
                );
                assert!(exposure.remedy().starts_with("chmod go-w /"), "{exposure}");
            }
            mode(open, back);
        }
        mode(&file, 0o640);
        assert_eq!(find_write_exposure(&file).unwrap(), None);
        assert_eq!(
            find_exposure(&file).unwrap().unwrap().kind,
            ExposureKind::Readable
        );
        assert_eq!(find_path_exposure(&file).unwrap(), None);
        assert!(find_exposure(&dir.join("none")).is_err());
    }

    #[test]
    fn a_link_is_no_better_than_the_worst_directory_on_its_way() {
        let (root, [above, _, file]) = tree();
        let open = root.path().canonicalize().unwrap().join("open");
        fs::create_dir(&open).unwrap();
        let link = open.join("link");
        symlink(&file, &link).unwrap();
        let relative = above.join("relative");
        symlink("../open/../open/link", &relative).unwrap();
        assert_eq!(find_write_exposure(&relative).unwrap(), None);
        mode(&open, 0o777);
        for path in [&link, &relative] {
            assert_eq!(find_write_exposure(path).unwrap().unwrap().path, open);
        }
        assert_eq!(find_write_exposure(&file).unwrap(), None);
        let circle = above.join("circle");
        symlink(&circle, &circle).unwrap();
        assert!(find_write_exposure(&circle).is_err());
    }

    #[test]
    fn another_users_entry_is_unsafe_even_in_a_sticky_directory() {
        let (_root, [_, dir, file]) = tree();
        mode(&dir, 0o1777);
        assert_eq!(find_write_exposure(&file).unwrap(), None);
        two_node_ha_sample::skip_without!(ROOT);
        chown(&file, Some(65534), None).unwrap();
        assert_eq!(find_path_exposure(&file).unwrap().unwrap().path, dir);
        mode(&dir, 0o755);
        let exposure = find_write_exposure(&file).unwrap().unwrap();
        assert_eq!(
            (&exposure.path, exposure.kind, exposure.owner),
            (&file, ExposureKind::Owner, 65534)
        );
        assert!(exposure.remedy().starts_with("chown root: /"));
        // Another user's directory is exposed whatever its mode is.
        chown(&dir, Some(65534), None).unwrap();
        assert_eq!(find_path_exposure(&file).unwrap().unwrap().path, dir);
    }
}
