//! The file operations that steps use most. Their errors name the action and the path.

use std::fs::DirEntry;
use std::path::Path;

use two_node_ha_disk::{self as disk, atomic, effects, tree};

use super::Error;

pub fn private_directory(path: &Path) -> Result<(), Error> {
    disk::private_directory(path).map_err(Error::io("creating", path))
}

/// Removes a directory with all that is in it, if it exists.
pub fn remove_tree(path: &Path) -> Result<(), Error> {
    tree::remove_if_there(path).map_err(Error::io("removing", path))
}

/// Removes a file if it exists.
pub fn remove_file(path: &Path) -> Result<(), Error> {
    disk::remove_file_if_there(path).map_err(Error::io("removing", path))
}

/// Renames durably, and never replaces anything.
pub fn rename_new(from: &Path, to: &Path) -> Result<(), Error> {
    disk::rename_new(from, to).map_err(Error::io("renaming", from))
}

/// Exchanges two directories durably.
pub fn exchange(new: &Path, old: &Path) -> Result<(), Error> {
    effects::exchange(new, old).map_err(Error::io("exchanging", old))?;
    let (from, to) = (new.parent(), old.parent());
    let parents = [from, to.filter(|to| Some(*to) != from)];
    parents.into_iter().flatten().try_for_each(sync_directory)
}

pub fn sync_directory(path: &Path) -> Result<(), Error> {
    disk::sync_directory(path).map_err(Error::io("syncing", path))
}

/// Syncs the whole file system of `path`.
pub fn sync_all(path: &Path) -> Result<(), Error> {
    effects::sync_all(path).map_err(Error::io("syncing", path))
}

/// Replaces a file atomically and durably, with the mode 0600.
pub fn write(path: &Path, content: &[u8]) -> Result<(), Error> {
    atomic::replace(path, content).map_err(Error::io("writing", path))
}

pub fn read(path: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(Error::io("reading", path))
}

pub fn entries(directory: &Path) -> Result<Vec<DirEntry>, Error> {
    std::fs::read_dir(directory)
        .and_then(|entries| entries.collect())
        .map_err(Error::io("reading", directory))
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::rc::Rc;

    use two_node_ha_disk::effects::Change;
    use two_node_ha_disk::power::{self, Loss};

    use super::*;

    #[test]
    fn an_exchange_syncs_each_parent_once() {
        for (other, parents) in [("a/old", &["a"][..]), ("b/old", &["a", "b"])] {
            let dir = tempfile::tempdir().unwrap();
            let at = |name: &str| dir.path().join(name);
            for name in ["a/new", other] {
                std::fs::create_dir_all(at(name)).unwrap();
            }
            let synced = Rc::new(RefCell::new(Vec::new()));
            let noted = Rc::clone(&synced);
            power::plug_in(&at("undo"), Loss::Nothing, Rc::new(|_, _| ()), [].into());
            power::before_each(Some(Rc::new(move |_, change: &Change<'_>| {
                if let Change::SyncDirectory(path) = change {
                    noted.borrow_mut().push(path.to_path_buf());
                }
                Ok(())
            })));
            exchange(&at("a/new"), &at(other)).unwrap();
            power::unplug();
            let expected: Vec<_> = parents.iter().copied().map(at).collect();
            assert_eq!(synced.take(), expected);
        }
    }

    #[test]
    fn a_sync_that_fails_is_an_error_that_names_the_path() {
        let dir = tempfile::tempdir().unwrap();
        let missing = dir.path().join("missing");
        for sync in [sync_directory, sync_all] {
            let why = sync(&missing).unwrap_err().to_string();
            assert!(why.starts_with(&format!("syncing {}", missing.display())));
        }
    }
}
