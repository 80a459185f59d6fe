//! Applies a plan to a copy of a directory.
//!
//! The caller has made the copy, is its only user, and verifies it before anybody else uses it. After a crash the copy
//! is discarded.

use std::fs::{self, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use thiserror::Error;

use two_node_ha_disk::{FileError, io_error};

use super::encode;
use super::plan::Plan;
use super::simulation::{half, next_metadata};
use crate::remedy::{RepairStep, closed_name};
use crate::scan::scan;
use crate::scan_error::ScanError;
use crate::yaml::{format_cluster, format_info};

/// Why a step could not be applied.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// An operation on a file failed.
    #[error(transparent)]
    Io(#[from] FileError),
    /// One of the directories cannot be read.
    #[error(transparent)]
    Scan(#[from] ScanError),
    /// A source has changed since the plan was made.
    #[error("{} has changed since it was checked: stop whatever writes to it", .0.display())]
    Changed(PathBuf),
}

/// Applies a plan in `dir`, a copy of the directory that the plan was made for.
///
/// # Errors
/// After an error the copy is unusable.
pub fn apply(dir: &Path, plan: &Plan) -> Result<(), ApplyError> {
    let owner = fs::metadata(dir).map_err(io_error("look at", dir))?;
    let owner = (owner.uid(), owner.gid());
    for planned in &plan.steps {
        apply_step(dir, owner, plan, &planned.step)?;
    }
    let names = File::open(dir).map_err(io_error("open", dir))?;
    Ok(names.sync_all().map_err(io_error("sync", dir))?)
}

fn apply_step(
    dir: &Path,
    owner: (u32, u32),
    plan: &Plan,
    step: &RepairStep,
) -> Result<(), ApplyError> {
    let source_of = |number: usize| {
        let missing = || ApplyError::Changed(dir.to_owned());
        plan.sources.get(number).ok_or_else(missing)
    };
    match step {
        RepairStep::LeaveOut { file } => {
            let path = dir.join(file);
            Ok(fs::remove_file(&path).map_err(io_error("leave out", &path))?)
        }
        RepairStep::Rename { file, to } => rename(&dir.join(file), &dir.join(to)),
        RepairStep::Cut { file, size, to } => {
            let (path, kept) = (dir.join(file), dir.join(format!("tmp-{file}")));
            let source = File::open(&path).map_err(io_error("open", &path))?;
            let meta = source.metadata().map_err(io_error("look at", &path))?;
            let (owner, mode) = ((meta.uid(), meta.gid()), meta.mode());
            write(&kept, owner, mode, |target| {
                match io::copy(&mut source.take(*size), target)? {
                    copied if copied == *size => Ok(()),
                    _ => Err(io::ErrorKind::UnexpectedEof.into()),
                }
            })?;
            fs::remove_file(&path).map_err(io_error("leave out", &path))?;
            rename(&kept, &dir.join(to))
        }
        RepairStep::Term { term } => {
            let metadata = next_metadata(&scan(dir)?, *term);
            let name = ["metadata1", "metadata2"][half(metadata)];
            replace(&dir.join(name), owner, &metadata.encode())
        }
        RepairStep::Info { node } => {
            let content = format_info(node);
            replace(&dir.join(crate::INFO_FILE), owner, content.as_bytes())
        }
        RepairStep::Cluster { nodes } => {
            let content = format_cluster(nodes);
            replace(&dir.join(crate::CLUSTER_FILE), owner, content.as_bytes())
        }
        RepairStep::Entries { source, range } => {
            let source = source_of(*source)?;
            let all = encode::segments(&mut source.entries_from(range.first), *range, |encoded| {
                let path = dir.join(closed_name(encoded.first, encoded.entries));
                write(&path, owner, 0o600, |file| file.write_all(&encoded.content))
            })?;
            if all {
                Ok(())
            } else {
                Err(ApplyError::Changed(source.dir.clone()))
            }
        }
        RepairStep::Snapshot { source, file } => {
            let source = source_of(*source)?;
            for name in [file.clone(), format!("{file}.meta")] {
                let from = source.dir.join(&name);
                let mut content = File::open(&from).map_err(io_error("open", &from))?;
                write(&dir.join(&name), owner, 0o600, |target| {
                    io::copy(&mut content, target).map(|_| ())
                })?;
            }
            Ok(())
        }
    }
}

/// Replaces a file, or creates it.
fn replace(path: &Path, owner: (u32, u32), content: &[u8]) -> Result<(), ApplyError> {
    match fs::remove_file(path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => {
            return Err(io_error("replace", path)(e).into());
        }
        _ => {}
    }
    write(path, owner, 0o600, |file| file.write_all(content))
}

/// Creates a file, durably. Other users have access only once it is complete.
fn write(
    path: &Path,
    (uid, gid): (u32, u32),
    mode: u32,
    content: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<(), ApplyError> {
    let make = || {
        let mut file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)?;
        content(&mut file)?;
        chown(path, Some(uid), Some(gid))?;
        file.set_permissions(Permissions::from_mode(mode & 0o7777))?;
        file.sync_all()
    };
    Ok(make().map_err(io_error("write", path))?)
}

fn rename(from: &Path, to: &Path) -> Result<(), ApplyError> {
    // No other process uses the copy, so nothing can happen between the check and the rename.
    if to.symlink_metadata().is_ok() {
        return Err(io_error("rename to", to)(io::ErrorKind::AlreadyExists.into()).into());
    }
    Ok(fs::rename(from, to).map_err(io_error("rename to", to))?)
}
