//! Makes a backup that may be restored later: one at a time, and only of a datastore that is whole.

use std::path::{Path, PathBuf};

use two_node_ha_backup::KeyStore;
use two_node_ha_datastore::key_store::Keys;
use two_node_ha_disk::private_directory;
use two_node_ha_host::lock;
use two_node_ha_host::store::hold;

use super::{Made, make, names};
use crate::Site;

/// Each of two backups would count the other's file as an old one, and might delete it.
pub fn lock_backups(site: &Site) -> Result<lock::Lock, String> {
    let file = site.paths.backup_lock();
    let taken = private_directory(&site.paths.run()).and_then(|()| lock::take(&site.paths, &file));
    taken.map_err(|error| format!("locking {}, as only root may: {error}", file.display()))?
        .map_err(|other| format!("nothing was done: another backup is under way, or a restore, by {other}. See `journalctl -u two-node-ha-backup`"))
}

/// A backup of a datastore that has keys, and is not being restored.
pub fn whole(site: &Site, directory: &Path) -> Result<Made, String> {
    make_whole(site, &Keys::new(&site.paths, &site.config), directory)
}

pub fn make_whole(site: &Site, store: &dyn KeyStore, directory: &Path) -> Result<Made, String> {
    let not_restoring = || match hold::mark(&site.paths)? {
        None => Ok(()),
        Some(_) => Err(format!("no backup was made: {}", hold::WARNING)),
    };
    not_restoring()?;
    let made = make(site, store, directory)?;
    not_restoring()?;
    if made.contents.keys == 0 {
        return Err("no backup was made: the datastore has no key of Kubernetes. See `two-node-ha status`; `two-node-ha restore` takes an earlier backup".into());
    }
    Ok(made)
}

pub fn own_directory(site: &Site) -> Result<PathBuf, String> {
    let directory = names::directory(site);
    private_directory(&directory)
        .map_err(|error| format!("creating {}: {error}", directory.display()))?;
    Ok(directory)
}
