//! Primitive file system operations, on which the rest of this crate is built.
//!
//! Each function makes one change, so that tests can cut the power before any of them (`power`). In a release build
//! each function is just the system call, and returns its error.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use tempfile::NamedTempFile;

pub use crate::change::Change;

/// Makes the change. Tests replace this function by one that can cut the power.
#[cfg(not(any(test, feature = "power")))]
#[inline(always)]
pub fn apply<T>(_: Change<'_>, change_disk: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    change_disk()
}
#[cfg(any(test, feature = "power"))]
pub use crate::power::apply;

/// rename(2)
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    apply(Change::Rename(from, to), || fs::rename(from, to))
}

/// renameat2(2) with `RENAME_NOREPLACE`: replaces nothing, not even an empty directory.
pub fn rename_new(from: &Path, to: &Path) -> io::Result<()> {
    apply(Change::Rename(from, to), || {
        renameat2(AT_FDCWD, from, AT_FDCWD, to, RenameFlags::RENAME_NOREPLACE)
            .map_err(io::Error::from)
    })
}

/// renameat2(2) with `RENAME_EXCHANGE`
pub fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    apply(Change::Exchange(one, other), || {
        renameat2(AT_FDCWD, one, AT_FDCWD, other, RenameFlags::RENAME_EXCHANGE)
            .map_err(io::Error::from)
    })
}

/// symlink(2)
pub fn symlink(target: &Path, link: &Path) -> io::Result<()> {
    apply(Change::Make(link), || {
        std::os::unix::fs::symlink(target, link)
    })
}

/// link(2)
pub fn hard_link(original: &Path, link: &Path) -> io::Result<()> {
    apply(Change::Make(link), || fs::hard_link(original, link))
}

/// mkdir(2)
pub fn make_directory(path: &Path, mode: u32) -> io::Result<()> {
    apply(Change::Make(path), || {
        DirBuilder::new().mode(mode).create(path)
    })
}

/// Creates a file with mode 0600 from its first byte.
pub fn create_private(path: &Path) -> io::Result<File> {
    apply(Change::Make(path), || {
        File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
    })
}

/// Creates a file with mode 0600 whose name is `prefix` and a random suffix.
pub(crate) fn create_temporary(directory: &Path, prefix: &OsStr) -> io::Result<NamedTempFile> {
    apply(Change::Other("make a temporary file in", directory), || {
        // tempfile opens the file with 0600 and O_EXCL.
        let file = tempfile::Builder::new()
            .prefix(prefix)
            .tempfile_in(directory)?;
        // Temporary files must survive a simulated power cut.
        #[cfg(any(test, feature = "power"))]
        let file = crate::power::keep_after_cut(file);
        Ok(file)
    })
}

/// Renames a temporary file to its final name, and replaces an existing file.
pub(crate) fn persist(file: NamedTempFile, path: &Path) -> io::Result<()> {
    let from = file.path().to_path_buf();
    apply(Change::Rename(&from, path), || {
        file.persist(path).map(|_| ()).map_err(|error| error.error)
    })
}

/// Renames a temporary file to its final name. Returns the temporary file if the name is taken.
pub(crate) fn persist_new(file: NamedTempFile, path: &Path) -> io::Result<Option<NamedTempFile>> {
    let from = file.path().to_path_buf();
    apply(Change::Rename(&from, path), || {
        match file.persist_noclobber(path) {
            Ok(_) => Ok(None),
            Err(error) if error.error.kind() == io::ErrorKind::AlreadyExists => {
                Ok(Some(error.file))
            }
            Err(error) => Err(error.error),
        }
    })
}

/// Writes all of `source` into a file, by reflink or within the kernel (copy_file_range) where possible. Returns the
/// number of bytes.
pub fn write<R: Read>(source: &mut R, mut target: &File) -> io::Result<u64> {
    apply(Change::Write(target), || io::copy(source, &mut target))
}

/// pwrite(2) of all `bytes`
pub fn write_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    apply(Change::Write(file), || file.write_all_at(bytes, offset))
}

/// ftruncate(2)
pub fn set_size(file: &File, size: u64) -> io::Result<()> {
    apply(Change::Write(file), || file.set_len(size))
}

/// `FICLONE`: `target` shares each block with `source` until one of the files changes the block.
pub fn clone(source: &File, target: &File) -> io::Result<()> {
    apply(Change::Write(target), || crate::sys::clone(source, target))
}

/// fsync(2)
pub fn sync(file: &File) -> io::Result<()> {
    apply(Change::Sync(file), || flush(|| file.sync_all()))
}

/// fsync(2) of a directory.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    apply(Change::SyncDirectory(path), || {
        let directory = File::open(path)?;
        flush(|| directory.sync_all())
    })
}

/// syncfs(2) of the file system of a directory: one flush for many files.
pub fn sync_all(path: &Path) -> io::Result<()> {
    apply(Change::SyncAll(path), || {
        let directory = File::open(path)?;
        flush(|| nix::unistd::syncfs(&directory).map_err(io::Error::from))
    })
}

fn flush(sync: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
    // Tests with a simulated power supply track durability themselves, so real flushes would only cost time.
    #[cfg(any(test, feature = "power"))]
    if crate::power::is_plugged_in() {
        return Ok(());
    }
    sync()
}

/// unlink(2)
pub fn remove_file(path: &Path) -> io::Result<()> {
    apply(Change::Remove(path), || fs::remove_file(path))
}

/// Removes a directory and everything in it.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    apply(Change::RemoveTree(path), || fs::remove_dir_all(path))
}

/// chmod(2)
pub fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    apply(Change::Other("set the mode of", path), || {
        fs::set_permissions(path, Permissions::from_mode(mode))
    })
}
