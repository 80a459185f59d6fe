//! Moves aside the files that must be gone once two-node-ha is removed. Only the keys that give the peer access are
//! deleted.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_disk::{immutable, remove_file_if_there, rename};
use two_node_ha_node::Paths;
use two_node_ha_site::setup::dated::dated;
use two_node_ha_site::setup::rendered::secret;
use two_node_ha_site::setup::saved_cib;

/// Moves the CIB, the configuration and this node's state to timestamped backups, and returns their paths. The order
/// matters: the snap's services stay gated as long as a configuration exists.
pub fn put(paths: &Paths) -> Result<Vec<PathBuf>, String> {
    forget_the_peer(paths)?;
    // Report the CIB backup to the operator, because it contains the passwords of the fence devices.
    let mut kept = Vec::from_iter(saved_cib::put_aside(paths)?);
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

#[cfg(test)]
mod tests {
    use two_node_ha_site::setup::dated::kept;

    use super::*;

    #[test]
    fn the_configuration_is_kept_where_nothing_reads_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::rooted(root.path().to_path_buf());
        let cib = paths.at(Path::new("/var/lib/pacemaker/cib"));
        fs::create_dir_all(&cib).unwrap();
        fs::write(cib.join("cib.xml"), "<cib/>").unwrap();
        fs::create_dir_all(paths.state()).unwrap();
        fs::write(paths.accepted(), "").unwrap();
        fs::create_dir_all(paths.config().parent().unwrap()).unwrap();
        fs::write(paths.config(), "[[node]]").unwrap();
        fs::write(secret(&paths), "s").unwrap();

        let found = put(&paths).unwrap();
        assert_eq!(found.len(), 4);
        assert_eq!(found[..1], saved_cib::put_aside_before(&paths).unwrap());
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
        if !two_node_ha_sample::skip::ROOT.is_missing() {
            immutable::set_on(&fs::File::open(&point).unwrap(), &point, true).unwrap();
        }
        assert_eq!(give_back(&point), Ok(None));
        assert!(!point.exists());
        fs::create_dir(&point).unwrap();
        fs::write(point.join("somebody's"), "").unwrap();
        assert_eq!(give_back(&point), Ok(Some(point.clone())));
        assert!(point.join("somebody's").exists());
    }
}
