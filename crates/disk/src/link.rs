//! Switches the symlink of a state directory with one atomic rename (invariant I2 in ARCHITECTURE.md).

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::effects;

/// The type of file at a state directory's path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PathKind {
    /// The path does not exist.
    Missing,
    /// A real directory, as the snap has created it.
    Directory,
    /// A symbolic link with this target.
    Link(PathBuf),
    /// Any other kind of file, such as a regular file or a socket.
    Foreign,
}

/// Returns the kind of a path without following a link.
pub fn inspect(path: &Path) -> io::Result<PathKind> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(PathKind::Missing),
        Err(error) => Err(error),
        Ok(meta) if meta.is_symlink() => Ok(PathKind::Link(fs::read_link(path)?)),
        Ok(meta) if meta.is_dir() => Ok(PathKind::Directory),
        Ok(_) => Ok(PathKind::Foreign),
    }
}

/// `NAME.two-node-ha-new`: the new link before it is renamed to its final name.
fn new_name(path: &Path) -> PathBuf {
    with_suffix(path, ".two-node-ha-new")
}

/// `NAME.before-two-node-ha`: where the snap's original directory is kept.
#[must_use]
pub fn kept_name(path: &Path) -> PathBuf {
    with_suffix(path, ".before-two-node-ha")
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Makes `path` a link to `target`, atomically: the path exists at every moment. A real directory is exchanged with the
/// link and kept under [`kept_name`]. After a crash the function can be called again.
///
/// # Errors
/// `EEXIST` if an original directory has already been kept and `path` is a directory again.
pub fn flip(path: &Path, target: &Path) -> io::Result<()> {
    let new = new_name(path);
    // A crash may have left a new link that was not renamed, or a directory that was already exchanged.
    finish_exchange(path)?;
    match inspect(path)? {
        PathKind::Link(now) if now == target => return Ok(()),
        PathKind::Missing | PathKind::Link(_) => {
            effects::symlink(target, &new)?;
            effects::rename(&new, path)?;
        }
        PathKind::Directory => {
            if inspect(&kept_name(path))? != PathKind::Missing {
                return Err(io::Error::new(
                    io::ErrorKind::AlreadyExists,
                    format!(
                        "{} is a directory again, although the original one is kept as {}: compare \
                         both, and move one away",
                        path.display(),
                        kept_name(path).display()
                    ),
                ));
            }
            effects::symlink(target, &new)?;
            effects::exchange(&new, path)?;
            finish_exchange(path)?;
        }
        PathKind::Foreign => {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{} is neither a directory nor a link", path.display()),
            ));
        }
    }
    if let Some(parent) = path.parent() {
        effects::sync_directory(parent)?;
    }
    Ok(())
}

/// Reverts [`flip`]: replaces the link at `path` by the real directory `directory`, atomically. After a crash the
/// function can be called again.
///
/// # Errors
/// `EINVAL` if `path` is no link or `directory` is no directory.
pub fn restore_directory(path: &Path, directory: &Path) -> io::Result<()> {
    match (inspect(path)?, inspect(directory)?) {
        (PathKind::Directory, PathKind::Missing) => return Ok(()),
        // A crash came after the exchange.
        (PathKind::Directory, PathKind::Link(_)) => effects::remove_file(directory)?,
        (PathKind::Link(_), PathKind::Directory) => {
            effects::exchange(directory, path)?;
            effects::remove_file(directory)?;
        }
        (PathKind::Missing, PathKind::Directory) => effects::rename(directory, path)?,
        _ => {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!(
                    "{} is not a link, or {} is not a directory that can replace it",
                    path.display(),
                    directory.display()
                ),
            ));
        }
    }
    path.parent().map_or(Ok(()), effects::sync_directory)
}

/// Completes an exchange that a crash has interrupted.
fn finish_exchange(path: &Path) -> io::Result<()> {
    let new = new_name(path);
    match inspect(&new)? {
        PathKind::Missing => Ok(()),
        PathKind::Directory => crate::rename(&new, &kept_name(path)),
        PathKind::Link(_) | PathKind::Foreign => effects::remove_file(&new),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    fn scratch() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("k8s-dqlite");
        (dir, path)
    }

    #[test]
    fn a_directory_becomes_a_link_and_is_kept_beside_it() {
        let (_dir, path) = scratch();
        fs::create_dir(&path).unwrap();
        fs::write(path.join("info.yaml"), "ID: 1").unwrap();
        flip(&path, Path::new("/mnt/drbd0/k8s-dqlite")).unwrap();
        assert_eq!(
            inspect(&path).unwrap(),
            PathKind::Link("/mnt/drbd0/k8s-dqlite".into())
        );
        assert_eq!(
            fs::read_to_string(kept_name(&path).join("info.yaml")).unwrap(),
            "ID: 1"
        );
    }

    #[test]
    fn a_link_is_flipped_and_flipping_twice_changes_nothing() {
        let (dir, path) = scratch();
        for target in ["/a", "/b", "/b"] {
            flip(&path, Path::new(target)).unwrap();
            assert_eq!(inspect(&path).unwrap(), PathKind::Link(target.into()));
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_crash_between_exchange_and_rename_is_brought_to_its_end() {
        let (_dir, path) = scratch();
        symlink("/volume", &path).unwrap();
        fs::create_dir(new_name(&path)).unwrap();
        flip(&path, Path::new("/volume")).unwrap();
        assert_eq!(inspect(&kept_name(&path)).unwrap(), PathKind::Directory);
        assert_eq!(inspect(&new_name(&path)).unwrap(), PathKind::Missing);
    }

    #[test]
    fn a_directory_takes_the_links_place_and_a_crash_in_between_is_brought_to_its_end() {
        let (dir, path) = scratch();
        let real = dir.path().join("real");
        for crashed in [false, true] {
            fs::create_dir(&real).unwrap();
            fs::write(real.join("metadata1"), "").unwrap();
            symlink("/volume", &path).unwrap();
            if crashed {
                effects::exchange(&real, &path).unwrap();
            }
            for _ in 0..2 {
                restore_directory(&path, &real).unwrap();
                assert!(path.join("metadata1").exists() && !path.is_symlink());
                assert_eq!(inspect(&real).unwrap(), PathKind::Missing);
            }
            fs::remove_dir_all(&path).unwrap();
        }
        assert!(restore_directory(&path, &real).is_err(), "neither is there");
    }

    #[test]
    fn a_second_initial_setup_directory_is_refused_and_both_stay() {
        let (_dir, path) = scratch();
        fs::create_dir(&path).unwrap();
        fs::create_dir(kept_name(&path)).unwrap();
        assert!(flip(&path, Path::new("/volume")).is_err());
        assert_eq!(inspect(&path).unwrap(), PathKind::Directory);
        assert_eq!(inspect(&kept_name(&path)).unwrap(), PathKind::Directory);
    }
}
