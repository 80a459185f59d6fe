//! Finds the processes that have a file or device open.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

/// A process that has a file open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holder {
    /// The process id.
    pub pid: u32,
    /// The process name.
    pub name: String,
}

/// The other processes that have one of the paths open. Users within the kernel (DRBD, a mount, a loop device) are not
/// included, and neither are processes that end meanwhile.
#[must_use]
pub fn holders(paths: &[&Path]) -> Vec<Holder> {
    let wanted: Vec<_> = paths.iter().filter_map(|path| identity(path)).collect();
    let mut found = Vec::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let name = entry.file_name();
        let Some(pid) = name.to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        if pid == std::process::id() {
            continue;
        }
        let files = fs::read_dir(entry.path().join("fd"));
        let holds = |file: &Path| identity(file).is_some_and(|file| wanted.contains(&file));
        if files
            .into_iter()
            .flatten()
            .flatten()
            .any(|file| holds(&file.path()) && !is_inherited(&entry.path(), &file))
        {
            let name = fs::read_to_string(entry.path().join("comm")).unwrap_or_default();
            found.push(Holder {
                pid,
                name: name.trim_end().to_owned(),
            });
        }
    }
    found
}

/// A child of this process has all its files until it has loaded its own program.
fn is_inherited(process: &Path, file: &fs::DirEntry) -> bool {
    let read = |path, key, radix| {
        let text = fs::read_to_string(path).ok()?;
        i64::from_str_radix(
            text.lines().find_map(|line| line.strip_prefix(key))?.trim(),
            radix,
        )
        .ok()
    };
    read(process.join("status"), "PPid:", 10) == Some(std::process::id().into())
        && read(process.join("fdinfo").join(file.file_name()), "flags:", 8)
            .is_none_or(|flags| flags & i64::from(nix::libc::O_CLOEXEC) != 0)
}

/// Identifies a file by device number and inode, and a block device by its own number.
fn identity(path: &Path) -> Option<(bool, u64, u64)> {
    let meta = fs::metadata(path).ok()?;
    if meta.file_type().is_block_device() {
        return Some((true, meta.rdev(), 0));
    }
    meta.is_file().then(|| (false, meta.dev(), meta.ino()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::{Command, Stdio};

    #[test]
    fn a_file_that_closes_at_exec_counts_in_any_process_but_a_child() {
        let script = tempfile::NamedTempFile::new().unwrap();
        fs::write(&script, "echo; read -r line").unwrap();
        // A shell has its script open in that way.
        for (line, count) in [("exec sh $0", 0), ("sh $0; :", 1)] {
            let mut child = Command::new("sh")
                .args(["-c", line])
                .arg(script.path())
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            assert_eq!(holders(&[script.path()]).len(), count, "{line}");
            child.wait().unwrap();
        }
    }

    #[test]
    fn a_process_that_has_the_file_open_is_named_and_this_one_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("image");
        fs::write(&path, "x").unwrap();
        let _own = fs::File::open(&path).unwrap();
        assert_eq!(holders(&[&path]), []);
        let mut child = Command::new("sleep")
            .arg("1000")
            .stdin(Stdio::from(fs::File::open(&path).unwrap()))
            .spawn()
            .unwrap();
        let found = holders(&[&path]);
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].pid, child.id());
    }
}
