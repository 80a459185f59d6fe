//! Consistent listings of a directory, and opening its files.

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use crate::name::FileKind;
use crate::scan_error::{ScanError, io_error};

/// Maximum number of files to open up front, safely below the default limit of 1024 descriptors.
const MOST_OPEN: usize = 800;
/// Identifies one version of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Version {
    inode: u64,
    /// Size in bytes.
    pub size: u64,
    /// Modification time in seconds and nanoseconds.
    pub modified: (i64, i64),
}

impl Version {
    fn inode_alone(self) -> Self {
        Self {
            size: 0,
            modified: (0, 0),
            ..self
        }
    }

    pub fn of(metadata: &fs::Metadata) -> Self {
        Self {
            inode: metadata.ino(),
            size: metadata.size(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
        }
    }
}

pub(crate) type FileVersions = HashMap<String, Option<Version>>;

/// Lists a directory: regular files with their versions, everything else without.
pub(crate) fn list(dir: &Path) -> Result<FileVersions, ScanError> {
    let mut listing = FileVersions::new();
    for entry in fs::read_dir(dir).map_err(io_error(dir))? {
        let entry = entry.map_err(io_error(dir))?;
        let metadata = match entry.metadata() {
            Ok(metadata) => metadata,
            // The entry was renamed or deleted meanwhile, which the next listing will show.
            Err(e) if e.kind() == io::ErrorKind::NotFound => continue,
            Err(e) => return Err(io_error(&entry.path())(e)),
        };
        let version = metadata.is_file().then(|| Version::of(&metadata));
        listing.insert(entry.file_name().to_string_lossy().into_owned(), version);
    }
    Ok(listing)
}

/// Whether two listings show the same state of the directory. Open segments may have grown.
pub(crate) fn is_same_state(before: &FileVersions, after: &FileVersions) -> bool {
    let relevant = |listing: &FileVersions| -> BTreeMap<String, Option<Version>> {
        let files = listing
            .iter()
            .filter_map(|(name, version)| match FileKind::of(name) {
                FileKind::Other => None,
                FileKind::Open { .. } => Some((name.clone(), version.map(Version::inode_alone))),
                FileKind::Yaml
                | FileKind::Join
                | FileKind::Metadata(_)
                | FileKind::Closed { .. }
                | FileKind::Snapshot(_)
                | FileKind::Meta(_) => Some((name.clone(), *version)),
            });
        files.collect()
    };
    relevant(before) == relevant(after)
}

/// Opens the files that have to be read, up to a limit; `None` if a file no longer exists.
pub(crate) fn open_files(
    dir: &Path,
    listing: &FileVersions,
    is_known: &dyn Fn(&str, Version) -> bool,
) -> Result<Option<HashMap<String, File>>, ScanError> {
    let mut sources = HashMap::new();
    for (file, version) in listing {
        match FileKind::of(file) {
            FileKind::Yaml | FileKind::Join | FileKind::Other => continue,
            FileKind::Metadata(_)
            | FileKind::Closed { .. }
            | FileKind::Open { .. }
            | FileKind::Snapshot(_)
            | FileKind::Meta(_) => {}
        }
        if version.is_none_or(|version| is_known(file, version)) || sources.len() >= MOST_OPEN {
            continue;
        }
        match open_file(dir, file)? {
            Some(source) => sources.insert(file.clone(), source),
            None => return Ok(None),
        };
    }
    Ok(Some(sources))
}

pub(crate) fn open_file(dir: &Path, file: &str) -> Result<Option<File>, ScanError> {
    let path = dir.join(file);
    match File::open(&path) {
        Ok(source) => Ok(Some(source)),
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(e) => Err(io_error(&path)(e)),
    }
}
