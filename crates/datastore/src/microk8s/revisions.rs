//! Prepares the current revision of MicroK8s for two-node-ha, and finds the others.

use std::io;
use std::path::{Path, PathBuf};

use two_node_ha_config::Config;
use two_node_ha_disk::link::{self, PathKind};
use two_node_ha_host::links::revision::Backend;
use two_node_ha_node::Paths;

use crate::effect::quarantine::set_aside;

/// Makes the revision's state directory the constant link. A real directory is kept beside the role link, since snapd
/// would copy it at each refresh. The datastore must not run on it. After a crash this can be called again.
pub fn link(backend: &Backend) -> io::Result<()> {
    put_away(backend)?;
    backend.link()?;
    put_away(backend)
}

fn put_away(backend: &Backend) -> io::Result<()> {
    let kept = link::kept_name(&backend.directory);
    if link::inspect(&kept)? != PathKind::Directory {
        return Ok(());
    }
    let beside = |path: &Path| {
        let named = link::kept_name(path);
        let name = named.file_name().unwrap_or_default().to_string_lossy();
        set_aside(&kept, path.parent().unwrap_or(path), &name).map(drop)
    };
    match beside(&backend.role_link) {
        // `common` may be a disk of its own.
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => beside(&backend.directory),
        moved => moved,
    }
}

/// The same path in each revision that snapd keeps. `path` is below the snap's `current`.
pub fn in_each(paths: &Paths, config: &Config, path: &Path) -> Vec<PathBuf> {
    let data = paths.at(&config.k8s.data());
    let Ok(below) = path.strip_prefix(data.join("current")) else {
        return Vec::new();
    };
    let is_revision = |entry: &std::fs::DirEntry| {
        let name = entry.file_name();
        name.to_string_lossy()
            .trim_start_matches('x')
            .parse::<u32>()
            .is_ok()
    };
    let entries = data.read_dir().into_iter().flatten().flatten();
    let mut all: Vec<_> = entries
        .filter(is_revision)
        .map(|entry| entry.path().join(below))
        .collect();
    all.sort();
    all
}
