//! Small files, replaced as a whole: after a crash a file has its old or its new content, never a part of either.

use std::ffi::OsString;
use std::fs::{Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::change::TEMPORARY_PREFIX;
pub use crate::change::final_name;
use crate::effects;

/// Replaces `path` by `content`, durably. The new file has mode 0600 from the first byte.
///
/// # Errors
/// After an error the old file is still whole.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    replace_with_mode(path, content, 0o600)
}

/// Replaces `path` like [`replace`], but with another mode.
pub fn replace_with_mode(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let file = written(path, content, Access::Mode(mode))?;
    effects::persist(file, path)?;
    effects::sync_directory(parent(path))
}

/// Replaces several files below `directory`, which all lie on one file system. All files get mode 0600 and are durable
/// when this returns. The whole set takes two flushes, instead of two for each file. A crash may leave some files old
/// and others new, but each one whole.
///
/// # Errors
/// The error and the file it concerns; each file is the old or the new one.
pub fn replace_below(
    directory: &Path,
    files: &[(PathBuf, Vec<u8>)],
) -> Result<(), (PathBuf, io::Error)> {
    let of = |path: &Path| {
        let path = path.to_path_buf();
        move |error| (path, error)
    };
    let mut written = Vec::new();
    for (path, content) in files {
        let file = unsynced(path, content, Access::Mode(0o600)).map_err(of(path))?;
        written.push((file, path));
    }
    effects::sync_all(directory).map_err(of(directory))?;
    for (file, path) in written {
        effects::persist(file, path).map_err(of(path))?;
    }
    effects::sync_all(directory).map_err(of(directory))
}

/// Creates a file with `content` (mode 0600) under the first free one of `names`, durably. Returns that name.
///
/// # Errors
/// After an error there is no new file, unless only the final directory sync failed.
pub fn create(mut names: impl FnMut() -> PathBuf, content: &[u8]) -> io::Result<PathBuf> {
    let mut path = names();
    let mut file = written(&path, content, Access::Mode(0o600))?;
    loop {
        match effects::persist_new(file, &path)? {
            None => break,
            Some(back) => (file, path) = (back, names()),
        }
    }
    effects::sync_directory(parent(&path))?;
    Ok(path)
}

/// Creates `path` with the mode and the owner of `neighbour`, durably. Returns false, without any change, if the name
/// is taken.
///
/// # Errors
/// After an error there is no new file, unless only the final directory sync failed.
pub fn create_like(path: &Path, content: &[u8], neighbour: &Metadata) -> io::Result<bool> {
    let file = written(path, content, Access::Like(neighbour))?;
    if effects::persist_new(file, path)?.is_some() {
        return Ok(false);
    }
    effects::sync_directory(parent(path))?;
    Ok(true)
}

/// Removes temporary files that a dead process left in `directory`. `abandoned` receives each file's intended final
/// name, and returns true if the file is safe to remove.
pub fn clear_unfinished(directory: &Path, abandoned: impl Fn(&str) -> bool) -> io::Result<()> {
    for entry in crate::list_if_there(directory)? {
        if entry
            .file_name()
            .to_str()
            .and_then(final_name)
            .is_some_and(&abandoned)
        {
            crate::remove_file_if_there(&entry.path())?;
        }
    }
    Ok(())
}

/// Mode and owner of a new file.
enum Access<'a> {
    /// The given mode, and the owner of this process.
    Mode(u32),
    /// The mode and the owner of that file.
    Like(&'a Metadata),
}

/// Writes a synced temporary file, which has not got its final name yet.
fn written(path: &Path, content: &[u8], access: Access<'_>) -> io::Result<NamedTempFile> {
    let file = unsynced(path, content, access)?;
    effects::sync(file.as_file())?;
    Ok(file)
}

/// Writes a temporary file without syncing it.
fn unsynced(path: &Path, content: &[u8], access: Access<'_>) -> io::Result<NamedTempFile> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let mut prefix = OsString::from(TEMPORARY_PREFIX);
    prefix.push(name);
    prefix.push(".");
    let file = effects::create_temporary(parent(path), &prefix)?;
    effects::write(&mut &*content, file.as_file())?;
    let mode = match access {
        Access::Mode(mode) => mode,
        Access::Like(neighbour) => {
            // The owner is set first, because changing it clears set-id bits.
            fchown(file.as_file(), Some(neighbour.uid()), Some(neighbour.gid()))?;
            neighbour.mode() & 0o7777
        }
    };
    if mode != 0o600 {
        let permissions = Permissions::from_mode(mode);
        file.as_file().set_permissions(permissions)?;
    }
    Ok(file)
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(Path::new("/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::power::{Loss, cut_before};
    use std::fs;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap();
        let name = |entry: io::Result<fs::DirEntry>| entry.unwrap().file_name();
        let mut names: Vec<_> = entries
            .map(|entry| name(entry).into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_replaced_file_is_private_and_leaves_nothing_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record");
        fs::write(&path, "old").unwrap();
        replace(&path, b"new").unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(mode(&path), 0o600);
        replace_with_mode(&path, b"", 0o644).unwrap();
        assert_eq!(mode(&path), 0o644);
        assert_eq!(names(dir.path()), ["record"]);
    }

    #[test]
    fn only_a_dead_processs_unfinished_files_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let all = ["record", "tmp-other.Xy", "tmp-record.Ab1", "tmp-record.Xy"];
        for name in all {
            fs::write(dir.path().join(name), "").unwrap();
        }
        clear_unfinished(dir.path(), |name| name == "record").unwrap();
        assert_eq!(names(dir.path()), all[..2]);
        clear_unfinished(&dir.path().join("missing"), |_| true).unwrap();
    }

    #[test]
    fn a_power_cut_anywhere_leaves_the_old_or_the_new_file_and_the_new_one_stays() {
        for loss in [Loss::Nothing, Loss::Unsynced] {
            for nth in 1.. {
                let dir = tempfile::tempdir().unwrap();
                let path = dir.path().join("record");
                fs::write(&path, "old").unwrap();
                let attic = dir.path().join("attic");
                let work = || {
                    let done = replace(&path, b"new");
                    // Later changes must not take back what was reported as durable.
                    for next in ["one", "two"] {
                        let _ = effects::make_directory(&dir.path().join(next), 0o700);
                    }
                    done
                };
                let (done, cut) = cut_before(nth, loss, &attic, work);
                let found = fs::read_to_string(&path).unwrap();
                match done {
                    Ok(()) => assert_eq!(found, "new", "{loss:?} {nth}"),
                    Err(_) => assert!(["old", "new"].contains(&&*found), "{loss:?} {nth}: {found}"),
                }
                for name in names(dir.path()) {
                    let left = final_name(&name).is_none_or(|final_name| final_name == "record");
                    assert!(left, "{loss:?} {nth}: {name}");
                }
                if cut.is_none() {
                    break;
                }
            }
        }
    }

    #[test]
    fn a_power_cut_anywhere_leaves_a_new_file_whole_or_none_and_one_that_is_made_stays() {
        for loss in [Loss::Nothing, Loss::Unsynced] {
            for nth in 1.. {
                let dir = tempfile::tempdir().unwrap();
                let path = dir.path().join("event");
                let attic = dir.path().join("attic");
                let (done, cut) = cut_before(nth, loss, &attic, || {
                    let done = create(|| path.clone(), b"new");
                    for next in ["one", "two"] {
                        let _ = effects::make_directory(&dir.path().join(next), 0o700);
                    }
                    done
                });
                let found = fs::read_to_string(&path).ok();
                match done {
                    Ok(_) => assert_eq!(found.as_deref(), Some("new"), "{loss:?} {nth}"),
                    Err(_) => assert!([None, Some("new")].contains(&found.as_deref()), "{found:?}"),
                }
                if cut.is_none() {
                    break;
                }
            }
        }
    }

    #[test]
    fn a_new_file_takes_the_first_free_name_and_replaces_nothing() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("1"), "mine").unwrap();
        let mut number = 0;
        let numbered = || {
            number += 1;
            dir.path().join(number.to_string())
        };
        let made = create(numbered, b"new").unwrap();
        assert_eq!(made, dir.path().join("2"));
        assert_eq!(mode(&made), 0o600);
        assert_eq!(fs::read_to_string(made).unwrap(), "new");
        assert_eq!(fs::read_to_string(dir.path().join("1")).unwrap(), "mine");
        assert_eq!(names(dir.path()), ["1", "2"]);
    }

    #[test]
    fn a_file_made_like_its_neighbour_has_its_mode_and_owner_and_replaces_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (dir.path().join("old"), dir.path().join("new"));
        fs::write(&old, "").unwrap();
        fs::set_permissions(&old, Permissions::from_mode(0o640)).unwrap();
        // Only root can give a file to another user.
        let _ = std::os::unix::fs::chown(&old, Some(65_534), Some(65_533));
        let like = fs::metadata(&old).unwrap();
        assert!(create_like(&new, b"new", &like).unwrap());
        let made = fs::metadata(&new).unwrap();
        let access = |meta: &Metadata| (meta.mode() & 0o7777, meta.uid(), meta.gid());
        assert_eq!(access(&made), access(&like));
        assert!(!create_like(&new, b"newer", &like).unwrap());
        assert_eq!(fs::read_to_string(&new).unwrap(), "new");
        assert_eq!(names(dir.path()), ["new", "old"]);
    }

    #[test]
    fn a_power_cuts_leftover_is_named_after_its_target() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("r0.unfinished.json");
        let attic = dir.path().join("attic");
        // The second change is the rename to the final name.
        let (done, cut) = cut_before(2, Loss::Nothing, &attic, || replace(&path, b"new"));
        assert!(done.is_err() && cut.unwrap().starts_with("rename"));
        let left: Vec<_> = names(dir.path())
            .into_iter()
            .filter_map(|name| final_name(&name).map(str::to_owned))
            .collect();
        assert_eq!(left, ["r0.unfinished.json"]);
        for other in ["record", "tmp-", "tmp-record", "tmp-.x", "tmp-record."] {
            assert_eq!(final_name(other), None, "{other}");
        }
    }
}
