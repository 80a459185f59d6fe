//! Safe reading of files that another node has written.
//!
//! The previous voter has written the volume, and root reads it here. A symbolic link on it could lead to any file of
//! this node, a FIFO would block the reader, and a device would be opened. So files are opened only below a directory
//! that this node has chosen, without following links, and only regular files up to a size limit.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Component, Path};

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat, openat2};
use nix::sys::stat::Mode;

/// Size limit for small files: certificates, lists of members, this project's records. The largest of them have some
/// ten kilobytes.
pub const SMALL: u64 = 1 << 20;

/// Opens the regular file `below` for reading. `below` is relative to `root` and must not contain `..`. The path of
/// `root` may lead through symbolic links, because this node has chosen it.
///
/// # Errors
/// `ELOOP` for a symbolic link below `root`; `InvalidInput` or `InvalidData` with the reason as text for a path that
/// leads out of `root`, for anything but a regular file, and for a file longer than `longest` bytes.
pub fn open(root: &Path, below: &Path, longest: u64) -> io::Result<File> {
    let no = |kind, why: String| Err(io::Error::new(kind, why));
    if !below
        .components()
        .all(|c| matches!(c, Component::Normal(_)))
        || below.as_os_str().is_empty()
    {
        return no(
            io::ErrorKind::InvalidInput,
            format!("{} leads out of {}", below.display(), root.display()),
        );
    }
    let root = File::open(root)?;
    // O_PATH only looks the file up: opening a device can have side effects, and opening a FIFO blocks.
    let found = match beneath(&root, below) {
        // openat2 is missing before Linux 5.6, and some seccomp filters refuse it.
        Err(Errno::ENOSYS | Errno::EPERM) => step_by_step(&root, below),
        found => found,
    }?;
    let found = File::from(found);
    let meta = found.metadata()?;
    if !meta.is_file() {
        return no(
            io::ErrorKind::InvalidData,
            "it is not a regular file".into(),
        );
    }
    if meta.len() > longest {
        return no(
            io::ErrorKind::InvalidData,
            format!("it has {} bytes, but the limit is {longest}", meta.len()),
        );
    }
    // /proc/self/fd opens the same file that was checked, even if its name now leads elsewhere.
    File::open(format!("/proc/self/fd/{}", found.as_raw_fd()))
}

/// Reads a regular file below `root` as a whole, under the same conditions as [`open`].
pub fn read(root: &Path, below: &Path, longest: u64) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    // The limit applies again, because the file may have grown.
    open(root, below, longest)?
        .take(longest)
        .read_to_end(&mut content)?;
    Ok(content)
}

/// Whether the path itself is a symbolic link.
#[must_use]
pub fn is_link(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|meta| meta.is_symlink())
}

fn beneath(root: &File, below: &Path) -> nix::Result<OwnedFd> {
    let how = OpenHow::new()
        .flags(OFlag::O_PATH | OFlag::O_CLOEXEC)
        .resolve(
            ResolveFlag::RESOLVE_BENEATH
                | ResolveFlag::RESOLVE_NO_SYMLINKS
                | ResolveFlag::RESOLVE_NO_MAGICLINKS,
        );
    openat2(root.as_fd(), below, how)
}

/// Fallback for openat2: opens one directory after the other, and refuses symbolic links.
fn step_by_step(root: &File, below: &Path) -> nix::Result<OwnedFd> {
    let flags = OFlag::O_PATH | OFlag::O_CLOEXEC | OFlag::O_NOFOLLOW;
    let mut at: Option<OwnedFd> = None;
    let mut names = below.components().peekable();
    while let Some(name) = names.next() {
        let from = at.as_ref().map_or(root.as_fd(), AsFd::as_fd);
        let next = openat(from, name.as_os_str(), flags, Mode::empty())?;
        // O_PATH with O_NOFOLLOW opens the link itself instead of failing.
        let meta = File::from(next.try_clone().map_err(errno)?)
            .metadata()
            .map_err(errno)?;
        if meta.is_symlink() {
            return Err(Errno::ELOOP);
        }
        if names.peek().is_some() && !meta.is_dir() {
            return Err(Errno::ENOTDIR);
        }
        at = Some(next);
    }
    at.ok_or(Errno::ENOENT)
}

fn errno(error: io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or(nix::libc::EIO))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::path::PathBuf;

    use nix::unistd::mkfifo;

    use super::*;

    /// Creates `secret` beside `root`; `root` contains `file`, `directory/file`, and what an attacker would put there.
    fn planted() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().join("root");
        fs::create_dir_all(root.join("directory")).unwrap();
        fs::write(dir.path().join("secret"), "secret").unwrap();
        fs::write(root.join("file"), "good").unwrap();
        fs::write(root.join("directory/file"), "good").unwrap();
        for (to, link) in [
            ("../secret", "out"),
            ("/etc/passwd", "absolute"),
            ("file", "within"),
            ("..", "up"),
            ("directory", "aside"),
            ("/proc/self/root", "magic"),
            ("nowhere", "dangling"),
        ] {
            symlink(to, root.join(link)).unwrap();
        }
        mkfifo(&root.join("pipe"), Mode::S_IRWXU).unwrap();
        (dir, root)
    }

    fn both(root: &Path, below: &str) -> [Result<Vec<u8>, Option<i32>>; 2] {
        let by_the_kernel = read(root, Path::new(below), 100);
        let alone = File::open(root).and_then(|root| Ok(step_by_step(&root, Path::new(below))?));
        let alone =
            alone.and_then(|found| fs::read(format!("/proc/self/fd/{}", found.as_raw_fd())));
        [by_the_kernel, alone].map(|read| read.map_err(|error| error.raw_os_error()))
    }

    #[test]
    fn a_file_is_read_below_its_directory_and_through_no_link_wherever_it_leads() {
        let (_dir, root) = planted();
        for good in ["file", "directory/file"] {
            assert_eq!(
                both(&root, good),
                [Ok(b"good".to_vec()), Ok(b"good".to_vec())]
            );
        }
        let elsewhere = Some(nix::libc::ELOOP);
        for link in [
            "out",
            "absolute",
            "within",
            "dangling",
            "up/secret",
            "aside/file",
            "magic/etc/passwd",
        ] {
            assert_eq!(
                both(&root, link),
                [Err(elsewhere), Err(elsewhere)],
                "{link}"
            );
        }
        let missing = Some(nix::libc::ENOENT);
        assert_eq!(both(&root, "missing"), [Err(missing), Err(missing)]);
        // The root directory itself may be reached through a link.
        let to_root = root.with_file_name("to-root");
        symlink(&root, &to_root).unwrap();
        assert_eq!(read(&to_root, Path::new("file"), 100).unwrap(), b"good");
    }

    #[test]
    fn escaping_paths_special_files_and_oversized_files_are_refused_with_reasons() {
        let (dir, root) = planted();
        for (below, longest, why) in [
            ("../secret", 100, "leads out of"),
            ("directory/../../secret", 100, "leads out of"),
            ("/etc/passwd", 100, "leads out of"),
            ("", 100, "leads out of"),
            ("pipe", 100, "not a regular file"),
            ("directory", 100, "not a regular file"),
            ("file", 3, "has 4 bytes, but the limit is 3"),
        ] {
            let error = read(&root, Path::new(below), longest).unwrap_err();
            assert!(error.to_string().contains(why), "{below}: {error}");
        }
        assert_eq!(read(&root, Path::new("file"), 4).unwrap(), b"good");
        let device = read(Path::new("/dev"), Path::new("zero"), 100).unwrap_err();
        assert!(
            device.to_string().contains("not a regular file"),
            "{device}"
        );
        assert!(is_link(&root.join("out")) && !is_link(&root.join("file")));
        drop(dir);
    }
}
