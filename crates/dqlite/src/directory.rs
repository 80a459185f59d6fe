//! A quick inventory of a state directory, which reads no log.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use two_node_ha_disk::{FileError, io_error};

use crate::metadata::{METADATA_SIZE, Metadata};
use crate::name::{FileKind, SnapshotName};
use crate::node::NodeInfo;
use crate::yaml::{ReadError, read_cluster, read_info};

/// The content of a state directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Directory {
    /// `info.yaml`
    pub info: Option<NodeInfo>,
    /// `cluster.yaml`
    pub cluster: Option<Vec<NodeInfo>>,
    /// Whether the file `join` exists.
    pub join: bool,
    /// Whether `metadata1` and `metadata2` contain a raft term. Files that are short, of another format or of term 0 do
    /// not count: dqlite deletes a short one, and bootstraps in spite of term 0.
    pub metadata: [bool; 2],
    /// Number of snapshots with a meta file and a non-empty data file.
    pub snapshots: usize,
    /// Number of closed segments.
    pub segments: usize,
    /// Number of open segments.
    pub open_segments: usize,
    /// Names of all other files, sorted: certificates, sockets, leftovers.
    pub other: Vec<String>,
}

/// Why a state directory could not be inspected.
#[derive(Debug, Error)]
pub enum InspectError {
    /// The directory does not exist.
    #[error("{} is not there", .0.display())]
    Absent(PathBuf),
    /// A file or directory cannot be read.
    #[error(transparent)]
    Io(#[from] FileError),
    /// A YAML file is invalid.
    #[error(transparent)]
    Yaml(#[from] ReadError),
}

impl Directory {
    /// Whether raft has run here, which means that a term is recorded. Without a term dqlite would bootstrap or wait,
    /// even if there are segments.
    #[must_use]
    pub fn has_raft_state(&self) -> bool {
        self.metadata.contains(&true)
    }

    /// Whether the directory contains snapshots or segments.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.snapshots > 0 || self.segments > 0 || self.open_segments > 0
    }
}

/// Lists the content of a state directory without changing it.
///
/// # Errors
/// The directory does not exist or cannot be read, or a YAML file is invalid.
pub fn inspect(dir: &Path) -> Result<Directory, InspectError> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(e) if e.kind() == io::ErrorKind::NotFound => {
            return Err(InspectError::Absent(dir.to_owned()));
        }
        Err(e) => return Err(io_error("read", dir)(e).into()),
    };
    let mut found = Directory {
        info: read_info(dir)?,
        cluster: read_cluster(dir)?,
        ..Directory::default()
    };
    let mut halves: [Vec<SnapshotName>; 2] = [Vec::new(), Vec::new()];
    for entry in entries {
        let entry = entry.map_err(io_error("read", dir))?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let kind = entry.file_type().map_err(io_error("read", &path))?;
        match FileKind::of(&name) {
            _ if !kind.is_file() => found.other.push(name),
            FileKind::Yaml => {}
            FileKind::Join => found.join = true,
            FileKind::Metadata(index) => {
                found.metadata[index] = holds_a_term(&path).map_err(io_error("read", &path))?;
            }
            FileKind::Closed { .. } => found.segments += 1,
            FileKind::Open { .. } => found.open_segments += 1,
            FileKind::Snapshot(snapshot) => {
                if entry.metadata().map_err(io_error("read", &path))?.len() > 0 {
                    halves[0].push(snapshot);
                }
            }
            FileKind::Meta(snapshot) => halves[1].push(snapshot),
            FileKind::Other => found.other.push(name),
        }
    }
    let [data, meta] = &halves;
    found.snapshots = data.iter().filter(|name| meta.contains(name)).count();
    found.other.sort_unstable();
    Ok(found)
}

/// Whether dqlite would accept this metadata file, and its term is above 0.
fn holds_a_term(path: &Path) -> io::Result<bool> {
    let file = fs::File::open(path)?;
    let size = file.metadata()?.len();
    let mut content = Vec::new();
    file.take(METADATA_SIZE as u64).read_to_end(&mut content)?;
    Ok(Metadata::decode(&content, size).is_ok_and(|metadata| metadata.term > 0))
}
