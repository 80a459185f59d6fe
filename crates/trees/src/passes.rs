//! Quick passes over a tree, in any order and without a description.

use std::fs::{self, DirEntry, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use two_node_ha_disk::io_error;

use crate::content::{GoOn, has_vanished, open_below};
use crate::error::Error;

/// `each` also gets the path of the entry's directory below the top. What vanishes meanwhile is passed over. Returns the number
/// of entries, with the top.
fn visit(
    top: &Path,
    go_on: GoOn<'_>,
    mut each: impl FnMut(&Path, &DirEntry) -> io::Result<()>,
) -> Result<u64, Error> {
    let (mut open, mut count) = (vec![PathBuf::new()], 1);
    let tolerate = |done: io::Result<()>, at: &dyn Fn() -> PathBuf| match done {
        Err(error) if !has_vanished(&error) => Err(Error::from(io_error("read", &at())(error))),
        _ => Ok(()),
    };
    while let Some(directory) = open.pop() {
        let mut entries = Vec::<DirEntry>::new();
        let listed = fs::read_dir(top.join(&directory)).and_then(Iterator::collect);
        tolerate(listed.map(|all| entries = all), &|| top.join(&directory))?;
        for entry in entries {
            go_on().then_some(()).ok_or(Error::Interrupted)?;
            count += 1;
            open.extend(
                entry
                    .file_type()
                    .is_ok_and(|kind| kind.is_dir())
                    .then(|| directory.join(entry.file_name())),
            );
            tolerate(each(&directory, &entry), &|| entry.path())?;
        }
    }
    Ok(count)
}

/// Has the kernel read all inodes into its cache.
pub fn load_inodes(top: &Path, go_on: GoOn<'_>) -> Result<(), Error> {
    visit(top, go_on, |_, entry| entry.metadata().map(drop)).map(drop)
}

/// Passes on the start and the length of each range of the disk that a regular file has. Returns the number of all entries.
pub fn visit_extents(
    top: &Path,
    go_on: GoOn<'_>,
    mut each: impl FnMut(u64, u64),
) -> Result<u64, Error> {
    let opened = File::open(top).map_err(io_error("open", top))?;
    visit(top, go_on, |directory, entry| {
        if !entry.file_type()?.is_file() {
            return Ok(());
        }
        let file = open_below(&opened, &directory.join(entry.file_name()), OFlags::RDONLY)?;
        fiemap::Fiemap::new(file)
            .try_for_each(|extent| extent.map(|one| each(one.fe_physical, one.fe_length)))
    })
}
