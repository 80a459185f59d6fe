//! Moves aside the files that must be gone once two-node-ha is removed. Only the keys that give the peer access are
//! deleted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use two_node_ha_disk::{immutable, remove_file_if_there, rename, sync_directory};
use two_node_ha_node::Paths;

use crate::setup::rendered::secret;

/// Pacemaker's CIB directory. Pacemaker ignores subdirectories, so the backup can go into one.
const CIB: &str = "/var/lib/pacemaker/cib";
/// Name prefix of the backup directory. A timestamp follows.
const BEFORE: &str = "before";

/// Moves the CIB, the configuration and this node's state to timestamped backups, and returns their paths. The order
/// matters: the snap's services stay gated as long as a configuration exists.
pub fn put(paths: &Paths) -> Result<Vec<PathBuf>, String> {
    forget_the_peer(paths)?;
    let cib = paths.at(Path::new(CIB));
    let resources =
        resources(&cib).map_err(|error| format!("putting {} aside: {error}", cib.display()))?;
    // Report the CIB backup to the operator, because it contains the passwords of the fence devices.
    let mut kept = Vec::from_iter(resources);
    // `paths.state()` includes the last accepted configuration. Move DRBD's secret last: if this is interrupted while
    // either configuration still exists, the next `remove` needs the secret.
    for path in [paths.config(), paths.state(), secret(paths)] {
        let to = dated(&path);
        match rename(&path, &to) {
            Ok(()) => kept.push(to),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(format!("putting {} aside: {error}", path.display())),
        }
    }
    Ok(kept)
}

/// The path of the DRBD secret that `init` generates. A custom `shared_secret_file` belongs to the operator, and is
/// left alone.
pub fn secret(paths: &Paths) -> PathBuf {
    paths.at(Path::new(secret::PATH))
}

/// The copies of Pacemaker's resources that [`put`] has made, with the passwords of the fence devices.
pub fn kept_resources(paths: &Paths) -> Result<Vec<PathBuf>, String> {
    kept(&paths.at(Path::new(CIB)).join(BEFORE))
}

/// Puts the resources of Pacemaker aside: a new cluster on this node would begin with them, and start the volume at
/// once.
fn resources(cib: &Path) -> io::Result<Option<PathBuf>> {
    let entries = match fs::read_dir(cib) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        entries => entries?,
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            files.push(entry.path());
        }
    }
    if files.is_empty() {
        return Ok(None);
    }
    let aside = dated(&cib.join(BEFORE));
    fs::create_dir_all(&aside)?;
    for file in files {
        fs::rename(&file, aside.join(file.file_name().unwrap_or_default()))?;
    }
    sync_directory(cib)?;
    Ok(Some(aside))
}

/// Removes the mount point of the volume, which the agent has made immutable. A directory that is not empty, or on
/// which something is mounted, stays and is returned.
pub fn give_back(point: &Path) -> Result<Option<PathBuf>, String> {
    let failed = |error: io::Error| format!("taking {} away: {error}", point.display());
    let directory = match fs::File::open(point) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        directory => directory.map_err(failed)?,
    };
    immutable::set_on(&directory, point, false).map_err(failed)?;
    let left = fs::remove_dir(point).is_err();
    Ok(left.then(|| point.to_owned()))
}

/// Deletes the keys that let the peer in.
fn forget_the_peer(paths: &Paths) -> Result<(), String> {
    let keys = Path::new(two_node_ha_config::PEER_HOME).join(".ssh/authorized_keys");
    let keys = paths.at(&keys);
    remove_file_if_there(&keys).map_err(|error| format!("removing {}: {error}", keys.display()))
}

/// Appends the current Unix time to the path's name.
pub fn dated(path: &Path) -> PathBuf {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    with(path, &format!("-{}", now.map_or(0, |now| now.as_secs())))
}

/// Lists the siblings of `path` that have a timestamp suffix (`NAME-1795636861`), oldest first.
pub fn kept(path: &Path) -> Result<Vec<PathBuf>, String> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return Ok(Vec::new());
    };
    let name = format!("{}-", name.to_string_lossy());
    let entries = match fs::read_dir(parent) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(|error| format!("reading {}: {error}", parent.display()))?,
    };
    let entries = entries.flatten();
    let number = |entry: &fs::DirEntry| {
        let entry = entry.file_name();
        entry.to_str()?.strip_prefix(&name)?.parse::<u64>().ok()
    };
    let mut found: Vec<(u64, PathBuf)> = entries
        .filter_map(|entry| Some((number(&entry)?, entry.path())))
        .collect();
    found.sort();
    Ok(found.into_iter().map(|(_, path)| path).collect())
}

/// Appends `ending` to the path's name.
pub fn with(path: &Path, ending: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(ending);
    name.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_configuration_is_kept_where_nothing_reads_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let cib = paths.at(Path::new(CIB));
        fs::create_dir_all(&cib).unwrap();
        fs::write(cib.join("cib.xml"), "<cib/>").unwrap();
        fs::create_dir_all(paths.state()).unwrap();
        fs::write(paths.accepted(), "").unwrap();
        fs::create_dir_all(paths.config().parent().unwrap()).unwrap();
        fs::write(paths.config(), "[[node]]").unwrap();
        fs::write(secret(&paths), "s").unwrap();

        let found = put(&paths).unwrap();
        assert_eq!(found.len(), 4);
        assert_eq!(found[..1], kept_resources(&paths).unwrap());
        assert_eq!(fs::read_to_string(&found[1]).unwrap(), "[[node]]");
        assert_eq!(found[3..], kept(&secret(&paths)).unwrap());
        for path in [paths.config(), paths.state(), secret(&paths)] {
            assert!(!path.exists(), "{}", path.display());
        }
        let left: Vec<_> = fs::read_dir(&cib).unwrap().flatten().collect();
        assert_eq!(left.len(), 1);
        assert!(left[0].path().join("cib.xml").exists());
        assert!(put(&paths).unwrap().is_empty(), "nothing is left to do");
    }

    #[test]
    fn an_empty_mount_point_is_removed_and_a_nonempty_one_reported() {
        let root = tempfile::tempdir().unwrap();
        let point = root.path().join("drbd0");
        assert_eq!(give_back(&point), Ok(None));
        fs::create_dir(&point).unwrap();
        immutable::set_on(&fs::File::open(&point).unwrap(), &point, true).unwrap();
        assert_eq!(give_back(&point), Ok(None));
        assert!(!point.exists());
        fs::create_dir(&point).unwrap();
        fs::write(point.join("somebody's"), "").unwrap();
        assert_eq!(give_back(&point), Ok(Some(point.clone())));
        assert!(point.join("somebody's").exists());
    }

    #[test]
    fn only_what_remove_has_dated_is_found_and_not_its_neighbours() {
        let dir = tempfile::tempdir().unwrap();
        for name in [
            "two-node-ha-1800000000",
            "two-node-ha-900",
            "two-node-ha-peer",
            "two-node-ha",
            "two-node-ha-9x",
        ] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = kept(&dir.path().join("two-node-ha")).unwrap();
        assert_eq!(
            found,
            ["two-node-ha-900", "two-node-ha-1800000000"].map(|name| dir.path().join(name))
        );
    }
}
