//! Opens a backup's file, and describes it to a person.

use std::fs::File;
use std::path::Path;

use two_node_ha_backup::Contents;
use two_node_ha_node::clock;
use two_node_ha_planner::printable::printable;

use super::unpack::unpack;

pub fn open(file: &Path) -> Result<File, String> {
    let opened =
        File::open(file).map_err(|error| format!("opening {}: {error}", file.display()))?;
    unpack(opened).map_err(|why| format!("{}: {why}", file.display()))
}

/// A backup in a few words.
pub fn describe(contents: &Contents) -> String {
    let origin = &contents.manifest.origin;
    let text = format!(
        "{} keys of the cluster {} ({}, Kubernetes {}), as of {}",
        contents.keys,
        origin.cluster,
        origin.datastore,
        origin
            .kubernetes
            .as_deref()
            .unwrap_or("of an unknown version"),
        clock::text(origin.time)
    );
    printable(&text).into_owned()
}
