//! Pacemaker's resources on the disk, while Pacemaker is stopped.

use std::path::{Path, PathBuf};
use std::{fs, io};

use two_node_ha_disk::sync_directory;
use two_node_ha_node::Paths;

use super::dated::{dated, kept};

/// Pacemaker's CIB directory. Pacemaker ignores subdirectories, so the backup can go into one.
const CIB: &str = "/var/lib/pacemaker/cib";
/// Name prefix of the backup directory. A timestamp follows.
const BEFORE: &str = "before";

/// The copies of Pacemaker's resources that [`put_aside`] has made, with the passwords of the fence devices.
pub fn put_aside_before(paths: &Paths) -> Result<Vec<PathBuf>, String> {
    kept(&paths.at(Path::new(CIB)).join(BEFORE))
}

/// Puts the resources of Pacemaker aside: a new cluster on this node would begin with them, and start the volume at
/// once.
pub fn put_aside(paths: &Paths) -> Result<Option<PathBuf>, String> {
    let cib = paths.at(Path::new(CIB));
    move_files(&cib).map_err(|error| format!("putting {} aside: {error}", cib.display()))
}

fn move_files(cib: &Path) -> io::Result<Option<PathBuf>> {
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
