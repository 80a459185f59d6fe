//! What the kernel says about this boot.

use std::path::Path;
use std::{fs, io};

use crate::Paths;

/// The identifier of this boot, as a kubelet reports it.
pub fn read_id(paths: &Paths) -> io::Result<String> {
    Ok(read(&paths.boot_id())?.trim().into())
}

/// The whole seconds since the boot, which no change of the clock disturbs.
pub fn read_uptime(paths: &Paths) -> io::Result<u64> {
    let text = read(&paths.at(Path::new("/proc/uptime")))?;
    let whole = text.split('.').next().unwrap_or_default();
    whole.parse().map_err(io::Error::other)
}

fn read(file: &Path) -> io::Result<String> {
    fs::read_to_string(file)
        .map_err(|error| io::Error::other(format!("reading {}: {error}", file.display())))
}
