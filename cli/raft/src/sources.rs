//! The state directories that an operator names: by a path, or as a part of an archive.

use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use tempfile::TempDir;
use two_node_ha_disk::io_error;
use two_node_ha_dqlite::{InspectError, ScanError, inspect};

use super::archive::unpack;
use super::shown;

/// A state directory to look into.
pub struct Found {
    /// The path that the operator has typed.
    pub given: PathBuf,
    pub dir: PathBuf,
    /// The path within the archive.
    inside: Option<PathBuf>,
    /// Whether the archive has other state directories.
    several: bool,
    /// The private directory into which an archive was unpacked; deleted with this value.
    _unpacked: Option<Rc<TempDir>>,
}

impl Found {
    /// The directory's name as the operator gave it.
    pub fn name(&self) -> String {
        let given = shown::path(&self.given);
        match &self.inside {
            Some(inside) if self.several => format!("{given} ({})", shown::path(inside)),
            Some(_) | None => given,
        }
    }
}

/// Opens all state directories at the given paths. One archive may contain several, as those made by k8s do.
pub fn open(given: &[PathBuf]) -> Result<Vec<Found>, ScanError> {
    let mut all = Vec::new();
    for path in given {
        all.extend(all_in(path)?);
    }
    Ok(all)
}

/// Opens one state directory; `inside` chooses among those of an archive.
pub fn one(path: &Path, inside: Option<&Path>) -> Result<Found, ScanError> {
    let mut all = all_in(path)?;
    let names = all.iter().filter_map(|found| found.inside.as_deref());
    let names: Vec<_> = names.map(shown::path).collect();
    if let Some(wanted) = inside {
        let mut wanted: PathBuf = wanted
            .components()
            .filter(|part| *part != Component::CurDir)
            .collect();
        if wanted.as_os_str().is_empty() {
            wanted.push(".");
        }
        all.retain(|found| found.inside.as_ref().is_none_or(|inside| *inside == wanted));
    }
    let what = match all.len() {
        0 => "there is no such dqlite directory in the archive",
        1 => "",
        _ => "there are several dqlite directories in the archive",
    };
    match (all.pop(), what) {
        (Some(found), "") => Ok(found),
        _ => Err(io_error("read", path)(io::Error::other(format!(
            "{what}: say which with --inside: {}",
            names.join(", ")
        )))
        .into()),
    }
}

fn all_in(path: &Path) -> Result<Vec<Found>, ScanError> {
    let error = |source| ScanError::from(io_error("read", path)(source));
    if fs::metadata(path).map_err(error)?.is_dir() {
        return Ok(vec![Found {
            given: path.to_owned(),
            dir: path.to_owned(),
            inside: None,
            several: false,
            _unpacked: None,
        }]);
    }
    let unpacked = Rc::new(unpack(path).map_err(error)?);
    let mut dirs = Vec::new();
    state_directories(unpacked.path(), 0, &mut dirs).map_err(error)?;
    // Ignore directories without a raft log, unless none has one.
    let has_any_log = dirs.iter().any(|(_, has_log)| *has_log);
    dirs.retain(|(_, has_log)| *has_log || !has_any_log);
    if dirs.is_empty() {
        return Err(error(io::Error::other(
            "there is no dqlite directory in the archive",
        )));
    }
    let several = dirs.len() > 1;
    let found = dirs.into_iter().map(|(dir, _)| Found {
        given: path.to_owned(),
        inside: dir.strip_prefix(unpacked.path()).ok().map(|inside| {
            if inside.as_os_str().is_empty() {
                PathBuf::from(".")
            } else {
                inside.to_owned()
            }
        }),
        several,
        dir,
        _unpacked: Some(Rc::clone(&unpacked)),
    });
    Ok(found.collect())
}

/// The state directories in an archive, and whether each has a log. A directory with a damaged YAML file counts as one
/// with a log.
fn state_directories(dir: &Path, depth: u32, found: &mut Vec<(PathBuf, bool)>) -> io::Result<()> {
    /// Recursion limit, far above the three levels of an archive made by k8sd.
    const DEEPEST: u32 = 32;
    if depth > DEEPEST {
        return Err(io::Error::other(
            "its folders are nested too deeply: it is not an archive of a state directory",
        ));
    }
    match inspect(dir) {
        Ok(inside) if inside.has_raft_state() || inside.has_data() => {
            found.push((dir.to_owned(), true));
        }
        Ok(inside) if inside.info.is_some() => found.push((dir.to_owned(), false)),
        Err(InspectError::Yaml(_)) => found.push((dir.to_owned(), true)),
        Ok(_) | Err(_) => {}
    }
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            state_directories(&entry.path(), depth + 1, found)?;
        }
    }
    found.sort();
    Ok(())
}
