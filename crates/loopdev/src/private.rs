//! Permissions of the backing file. The file holds the whole datastore with every secret of the cluster, so only root
//! may read or replace it.

use std::fs::{File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::Path;

use two_node_ha_disk::access::{self, Exposure};

use crate::Error;
use crate::error::io as failed;

/// Removes other users' permissions and ownership from a backing file; returns a warning if there were any. Works on
/// the open descriptor, so that it changes exactly the file that is attached.
pub(crate) fn restrict(path: &Path, file: &File) -> Result<Option<String>, Error> {
    let meta = file.metadata().map_err(failed("look at", path))?;
    let (mode, owner) = (meta.mode() & 0o7777, meta.uid());
    let foreign = !access::is_trusted(owner);
    if mode & 0o077 == 0 && !foreign {
        return Ok(None);
    }
    let mut was = format!("mode {mode:04o}");
    if foreign {
        fchown(file, Some(0), None).map_err(failed("take the ownership of", path))?;
        was += &format!(" and belonged to the user {owner}");
    }
    file.set_permissions(Permissions::from_mode(mode & 0o700))
        .map_err(failed("restrict the mode of", path))?;
    Ok(Some(format!(
        "{path:?} had {was}, so that other users could read every secret in it, or change it \
         without DRBD; the file belongs to root now, with mode {:04o}",
        mode & 0o700
    )))
}

/// Refuses a path on which other users can replace the file.
pub(crate) fn check_directories(path: &Path) -> Result<(), Error> {
    match access::find_path_exposure(path).map_err(failed("look at", path))? {
        None => Ok(()),
        Some(Exposure {
            path: dir,
            mode,
            owner,
            ..
        }) => Err(Error::OpenDirectory {
            path: path.into(),
            dir,
            mode,
            owner,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    fn mode(path: &Path, mode: u32) {
        fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[test]
    fn a_backing_file_that_others_can_use_is_narrowed_and_reported() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backing");
        fs::write(&path, "x").unwrap();
        for (before, after) in [
            (0o644, 0o600),
            (0o660, 0o600),
            (0o601, 0o600),
            (0o4777, 0o700),
        ] {
            mode(&path, before);
            let file = File::open(&path).unwrap();
            let said = restrict(&path, &file).unwrap().unwrap();
            assert!(said.contains(&format!("{before:04o}")), "{said}");
            assert_eq!(path.metadata().unwrap().mode() & 0o7777, after);
            assert_eq!(restrict(&path, &file).unwrap(), None);
        }
    }

    #[test]
    fn a_backing_file_of_another_user_becomes_roots_before_it_is_attached() {
        two_node_ha_sample::skip_without!(ROOT);
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backing");
        fs::write(&path, "x").unwrap();
        std::os::unix::fs::chown(&path, Some(65534), None).unwrap();
        mode(&path, 0o600);
        let file = File::open(&path).unwrap();
        let said = restrict(&path, &file).unwrap().unwrap();
        assert!(said.contains("the user 65534"), "{said}");
        let meta = path.metadata().unwrap();
        assert_eq!((meta.uid(), meta.mode() & 0o7777), (0, 0o600));
        assert_eq!(restrict(&path, &file).unwrap(), None);
    }

    #[test]
    fn a_directory_on_the_way_that_others_can_write_into_is_refused_with_what_to_type() {
        let root = tempfile::tempdir().unwrap();
        let above = root.path().canonicalize().unwrap().join("above");
        let dir = above.join("dir");
        fs::create_dir_all(&dir).unwrap();
        let path = dir.join("backing");
        fs::write(&path, "x").unwrap();
        for open in [&dir, &above] {
            for bits in [0o777, 0o775, 0o757] {
                mode(open, bits);
                let error = check_directories(&path).unwrap_err();
                assert!(matches!(&error, Error::OpenDirectory { dir, .. } if dir == open));
                assert!(error.to_string().contains("chmod go-w"), "{error}");
            }
            mode(open, 0o755);
            check_directories(&path).unwrap();
        }
    }

    #[test]
    fn in_a_sticky_directory_root_s_own_entry_is_safe_and_another_user_s_is_not() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().canonicalize().unwrap().join("dir");
        fs::create_dir(&dir).unwrap();
        mode(&dir, 0o1777);
        let path = dir.join("backing");
        fs::write(&path, "x").unwrap();
        check_directories(&path).unwrap();
        two_node_ha_sample::skip_without!(ROOT);
        std::os::unix::fs::chown(&path, Some(65534), None).unwrap();
        assert!(check_directories(&path).is_err());
        // Another user's directory is refused whatever its mode is.
        mode(&dir, 0o755);
        std::os::unix::fs::chown(&dir, Some(65534), None).unwrap();
        assert!(check_directories(&path).is_err());
    }
}
