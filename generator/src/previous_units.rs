//! Loads the generated units that were saved before a package upgrade.
//!
//! They are the last resort if the new generator rejects the configuration and there is no accepted one. systemd
//! empties the output directory before each run, so the package's preinst saves the old units. They remain available
//! until the next boot.

use std::fs;
use std::io;
use std::path::Path;

use crate::generate::Output;
use crate::tree::Tree;
use crate::unit::HEADER;

/// The directory where packaging/debian/preinst saves the old units. A reboot clears the directory.
pub const SAVED: &str = "/run/two-node-ha/units-before";

/// Maximum size of a saved unit file; generated units are far smaller.
const SIZE_LIMIT: u64 = 1 << 16;

/// The saved units; `None` if there are none, or if some of them cannot be read.
pub fn load(dir: &Path) -> Option<Output> {
    let mut tree = Tree::default();
    read_units(dir, "", &mut tree).ok()?;
    let mut output = Output::default();
    for (path, entry) in tree.iter() {
        let to = if path.starts_with("snap.") {
            &mut output.gates
        } else {
            &mut output.units
        };
        to.insert(path.to_owned(), entry.clone());
    }
    // Every configuration generates gates, so saved units without a gate are unusable.
    (output.gates.len() > 0).then_some(output)
}

fn read_units(dir: &Path, within: &str, tree: &mut Tree) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry
            .file_name()
            .into_string()
            .map_err(|_| io::ErrorKind::InvalidData)?;
        let (path, name) = (entry.path(), format!("{within}{name}"));
        let kind = entry.file_type()?;
        if kind.is_dir() && within.is_empty() {
            read_units(&path, &format!("{name}/"), tree)?;
        } else if kind.is_symlink() {
            let target = fs::read_link(&path)?.into_os_string().into_string();
            tree.symlink(name, target.map_err(|_| io::ErrorKind::InvalidData)?);
        } else if kind.is_file() && entry.metadata()?.len() <= SIZE_LIMIT {
            let content = fs::read_to_string(&path)?;
            if content.starts_with(HEADER) {
                tree.file(name, content);
            }
        }
    }
    Ok(())
}
