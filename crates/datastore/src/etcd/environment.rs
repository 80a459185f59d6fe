//! The variables with which etcd starts sooner. The gate writes them for each start, because etcd refuses to run with a
//! variable for a flag that is among its arguments.

use std::path::Path;
use std::{fs, io};

use two_node_ha_host::snap::arguments::Arguments;
use two_node_ha_node::{ETCD_ENVIRONMENT, Paths};

/// Writes the file for `EnvironmentFile=`.
pub fn write(paths: &Paths, arguments: &Arguments) -> io::Result<()> {
    let file = paths.at(Path::new(ETCD_ENVIRONMENT));
    if arguments.0.contains("max-wals") {
        return two_node_ha_disk::remove_file_if_there(&file);
    }
    // etcd reads all its log files at each start, by default five of 64 MB. It keeps those that it needs, whatever this says.
    fs::write(file, "ETCD_MAX_WALS=1\n")
}
