//! A file of `etcdctl snapshot save` as a backup. It says nothing of its origin.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use two_node_ha_backup::{Contents, Error, Origin, Snapshot, write};

/// Reads all of it.
pub fn check(file: &File) -> Result<Contents, Error> {
    write(&open(file)?, origin(file), b"", std::io::sink())
}

/// Writes it into a backup without a name, in `directory`.
pub fn convert(file: &File, directory: &Path) -> Result<File, Error> {
    Ok(super::make::once(&open(file)?, origin(file), b"", directory)?.file)
}

fn open(file: &File) -> Result<Snapshot<'_>, Error> {
    let snapshot = Snapshot::open(file)?;
    if !snapshot.has_checksum {
        errln!(
            "warning: this is etcd's own database, which has no checksum: a damaged value would not show, and its last writes may be missing"
        );
    }
    Ok(snapshot)
}

fn origin(file: &File) -> Origin {
    Origin {
        cluster: "in this snapshot".into(),
        time: file
            .metadata()
            .map_or(0, |file| file.mtime().unsigned_abs()),
        datastore: "etcd".into(),
        ..Origin::default()
    }
}
