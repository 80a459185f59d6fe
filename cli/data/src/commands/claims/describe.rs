//! `two-node-ha claims describe`: what an import asks of its source, in the current directory.

use std::collections::HashSet;
use std::io::{self, BufWriter, Read as _};
use std::path::Path;

use two_node_ha_trees::{Error, Walk, Writer, digest};

/// With digests, the standard input has the stamps of the files that need none.
pub fn run(has_digests: bool) -> Result<(), Error> {
    let (top, mut stamps) = (Path::new("."), Vec::new());
    if has_digests {
        io::stdin().read_to_end(&mut stamps)?;
    }
    let known: HashSet<_> = stamps.chunks(16).collect();
    let mut writer = Writer::new(BufWriter::with_capacity(64 << 10, io::stdout().lock()))?;
    for entry in if has_digests {
        Walk::flushing(top)
    } else {
        Walk::new(top)
    } {
        let mut entry = entry?;
        if has_digests && entry.has_content() && !known.contains(&entry.stamp[..]) {
            entry.digest = digest(top, &entry, &|| true)?;
        }
        writer.add(&entry)?;
    }
    writer.finish()
}
