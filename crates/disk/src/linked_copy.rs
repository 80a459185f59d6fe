//! A cheap, verified copy of a directory that nobody writes to. Files that never change are hard-linked; all others are
//! copied without their holes.

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::Path;

use two_node_ha_command::Interrupt;

use crate::compare::{Error, compare, entries, io_error};
use crate::effects::{self, Change};
use crate::sparse::data_ranges;
use crate::{beneath, rename_new, tree};

/// How a regular file is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Treatment {
    /// The file's content never changes again, so a hard link is as good as a copy.
    Link,
    /// The file's content is copied.
    Copy,
    /// The file is not part of the copy.
    Skip,
}

/// Statistics of a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct CopyStats {
    /// Number of hard-linked files.
    pub linked: u64,
    /// Number of copied files.
    pub copied: u64,
    /// Bytes in the copied files, without holes.
    pub bytes: u64,
}

/// Copies the directory `from` to `to`, which must not exist. The copy is private from the first byte and durable. The
/// copy gets its final name only once it is complete and has been compared with the original. `how` decides by a file's
/// name how that file is copied.
///
/// Sockets, FIFOs and devices hold no data and are skipped, because a stray FIFO must not stop a failover.
///
/// # Errors
/// After an error there is no copy at `to`, unless only the final directory sync failed.
pub fn create(from: &Path, to: &Path, how: &dyn Fn(&str) -> Treatment) -> Result<CopyStats, Error> {
    // Refuse a symbolic link in place of a database: following it could copy any local directory onto the volume.
    if beneath::is_link(from) {
        let error = io::Error::new(io::ErrorKind::InvalidInput, "it is a link, not a directory");
        return Err(io_error(from)(error));
    }
    let staging = tree::staging_name(to);
    tree::remove_if_there(&staging).map_err(io_error(&staging))?;
    if let Some(parent) = to.parent() {
        crate::private_directory(parent).map_err(io_error(parent))?;
    }
    let mut kept = CopyStats::default();
    copy_directory(from, &staging, how, &mut kept)?;
    // One flush covers all files: on a replicated volume each flush costs a round trip.
    effects::sync_all(&staging).map_err(io_error(&staging))?;
    compare(from, &staging, &included_by(how), &Interrupt::default())?;
    rename_new(&staging, to).map_err(io_error(to))?;
    Ok(kept)
}

fn copy_directory(
    from: &Path,
    to: &Path,
    how: &dyn Fn(&str) -> Treatment,
    kept: &mut CopyStats,
) -> Result<(), Error> {
    effects::make_directory(to, 0o700).map_err(io_error(to))?;
    for entry in entries(from)? {
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        let kind = entry.file_type().map_err(io_error(&source))?;
        if kind.is_dir() {
            copy_directory(&source, &target, how, kept)?;
        } else if kind.is_symlink() {
            let points_to = fs::read_link(&source).map_err(io_error(&source))?;
            effects::symlink(&points_to, &target).map_err(io_error(&target))?;
        } else if kind.is_file() {
            let how = how(&entry.file_name().to_string_lossy());
            // Hard links fail across file systems, and some file systems have none. Then the file is copied.
            if how == Treatment::Link && effects::hard_link(&source, &target).is_ok() {
                kept.linked += 1;
            } else if how != Treatment::Skip {
                kept.bytes += copy(&source, &target).map_err(io_error(&source))?;
                kept.copied += 1;
            }
        }
    }
    Ok(())
}

fn copy(from: &Path, to: &Path) -> io::Result<u64> {
    let source = File::open(from)?;
    let target = effects::create_private(to)?;
    effects::apply(Change::Write(&target), || {
        let length = source.metadata()?.len();
        target.set_len(length)?;
        let mut bytes = 0;
        for (start, end) in data_ranges(&source, length)? {
            bytes += copy_range(&source, &target, start, end)?;
        }
        Ok(bytes)
    })
}

/// Copies a range, and leaves its zero blocks as holes: an open dqlite log segment is 8 MiB, mostly unused.
fn copy_range(source: &File, mut target: &File, start: u64, end: u64) -> io::Result<u64> {
    let mut reader = source;
    reader.seek(SeekFrom::Start(start))?;
    let mut reader = reader.take(end - start);
    let mut buffer = vec![0; 1 << 16];
    let zeros = buffer.clone();
    let (mut position, mut bytes) = (start, 0);
    loop {
        let n = reader.read(&mut buffer)?;
        if n == 0 {
            return Ok(bytes);
        }
        if buffer[..n] != zeros[..n] {
            target.seek(SeekFrom::Start(position))?;
            target.write_all(&buffer[..n])?;
            bytes += n as u64;
        }
        position += n as u64;
    }
}

/// Whether a copy is what [`create`] would make of the original now.
pub fn is_current(
    original: &Path,
    copy: &Path,
    how: &dyn Fn(&str) -> Treatment,
) -> Result<bool, Error> {
    match compare(original, copy, &included_by(how), &Interrupt::default()) {
        Ok(()) => Ok(true),
        Err(Error::Differs { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

fn included_by(how: &dyn Fn(&str) -> Treatment) -> impl Fn(&str) -> bool {
    |name| how(name) != Treatment::Skip
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;
    use std::os::unix::fs::{FileExt, MetadataExt};

    fn how(name: &str) -> Treatment {
        match name {
            "segment" => Treatment::Link,
            "archive" => Treatment::Skip,
            _ => Treatment::Copy,
        }
    }

    fn same(original: &Path, copy: &Path) -> Result<(), Error> {
        compare(original, copy, &included_by(&how), &Interrupt::default())
    }

    /// Creates an open segment of 8 MiB with a few bytes of data, and other files beside it.
    fn sample(dir: &Path) {
        fs::create_dir_all(dir.join("database")).unwrap();
        let open = File::create(dir.join("database/open-1")).unwrap();
        open.set_len(8 << 20).unwrap();
        open.write_all_at(b"entries", 0).unwrap();
        open.write_all_at(b"more", 3 << 20).unwrap();
        fs::write(dir.join("database/segment"), [7; 70_000]).unwrap();
        fs::write(dir.join("archive"), "old").unwrap();
        fs::write(dir.join("cluster.key"), "secret").unwrap();
        std::os::unix::fs::symlink("database", dir.join("link")).unwrap();
        std::os::unix::net::UnixListener::bind(dir.join("control.socket")).unwrap();
    }

    fn scratch() -> (tempfile::TempDir, std::path::PathBuf, std::path::PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("volume/to"));
        sample(&from);
        (dir, from, to)
    }

    #[test]
    fn immutable_files_are_linked_and_the_rest_copied_without_its_holes() {
        let (_dir, from, to) = scratch();
        let kept = create(&from, &to, &how).unwrap();
        assert_eq!((kept.linked, kept.copied), (1, 2));
        let inode = |path: &Path| fs::metadata(path).unwrap().ino();
        assert_eq!(
            inode(&from.join("database/segment")),
            inode(&to.join("database/segment"))
        );
        let (open, copy) = (from.join("database/open-1"), to.join("database/open-1"));
        assert_ne!(inode(&open), inode(&copy));
        assert!(fs::read(open).unwrap() == fs::read(&copy).unwrap());
        assert!(fs::metadata(&copy).unwrap().blocks() * 512 < 1 << 20);
        assert!(!to.join("archive").exists() && !to.join("control.socket").exists());
        assert_eq!(
            fs::read_link(to.join("link")).unwrap(),
            Path::new("database")
        );
    }

    #[test]
    fn a_link_in_the_place_of_a_directory_is_not_copied_from() {
        let (dir, from, to) = scratch();
        let link = dir.path().join("link");
        std::os::unix::fs::symlink(&from, &link).unwrap();
        let why = create(&link, &to, &how).unwrap_err().to_string();
        assert!(why.contains("it is a link"), "{why}");
        assert!(!to.exists());
    }

    #[test]
    fn only_its_owner_may_read_a_copy() {
        let (_dir, from, to) = scratch();
        create(&from, &to, &how).unwrap();
        for (path, mode) in [("", 0o700), ("database", 0o700), ("cluster.key", 0o600)] {
            let meta = fs::metadata(to.join(path)).unwrap();
            assert_eq!(meta.permissions().mode() & 0o777, mode, "{path}");
        }
    }

    #[test]
    fn a_copy_replaces_nothing_and_what_an_interrupted_one_left_is_started_over() {
        let (_dir, from, to) = scratch();
        fs::create_dir_all(tree::staging_name(&to)).unwrap();
        fs::write(tree::staging_name(&to).join("half"), "a").unwrap();
        create(&from, &to, &how).unwrap();
        assert!(!to.join("half").exists());
        assert!(create(&from, &to, &how).is_err());
    }

    #[test]
    fn a_copy_that_reads_back_differently_is_refused() {
        let (_dir, from, to) = scratch();
        create(&from, &to, &how).unwrap();
        same(&from, &to).unwrap();
        assert!(is_current(&from, &to, &how).unwrap());
        // The changed byte lies in a hole of the original.
        let open = File::options().write(true).open(to.join("database/open-1"));
        open.unwrap().write_all_at(b"x", 6 << 20).unwrap();
        assert!(matches!(same(&from, &to), Err(Error::Differs { .. })));
        assert!(!is_current(&from, &to, &how).unwrap());
        for change in ["cluster.key", "database/segment", "link"] {
            let scratch = to.with_file_name("scratch");
            tree::remove_if_there(&scratch).unwrap();
            create(&from, &scratch, &how).unwrap();
            fs::remove_file(scratch.join(change)).unwrap();
            assert!(same(&from, &scratch).is_err(), "{change}");
        }
    }
}
