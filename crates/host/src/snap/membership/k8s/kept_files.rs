//! The administrator's files that `k8s remove-node` deletes, and that no option of a join brings back: containerd's
//! configuration with the registry mirrors, and whatever lies beside the services' arguments.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use two_node_ha_disk::{atomic, list_if_there, private_directory};
use two_node_ha_node::Paths;

/// For all files together, in bytes. They travel in one message.
const LIMIT: u64 = 1 << 20;
/// Of directories. It also ends a loop of links.
const DEEPEST: usize = 8;
/// containerd's main file, below its base directory. Each join overwrites it.
pub(super) const MAIN_FILE: &str = "etc/containerd/config.toml";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("reading {0}: {1}")]
    Read(PathBuf, io::Error),
    #[error("writing {0}: {1}")]
    Write(PathBuf, io::Error),
}

/// The text of each file. It may have secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptFiles(BTreeMap<PathBuf, String>);

impl KeptFiles {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&PathBuf, &String)> {
        self.0.iter()
    }

    /// Takes these files, and returns those that are no text, or for which there is no room.
    pub fn add(&mut self, paths: &Paths, all: Vec<PathBuf>) -> Result<Vec<PathBuf>, Error> {
        let mut room = LIMIT - self.0.values().map(|text| text.len() as u64).sum::<u64>();
        let mut left_out = Vec::new();
        for file in all {
            let mut bytes = Vec::new();
            File::open(paths.at(&file))
                .and_then(|opened| opened.take(room + 1).read_to_end(&mut bytes))
                .map_err(|error| Error::Read(file.clone(), error))?;
            match String::from_utf8(bytes) {
                Ok(text) if text.len() as u64 <= room && file.to_str().is_some() => {
                    room -= text.len() as u64;
                    self.0.insert(file, text);
                }
                _ => left_out.push(file),
            }
        }
        Ok(left_out)
    }

    /// Before a join, so that the services start with them. A file that is there stays as it is.
    pub fn write_missing(&self, paths: &Paths) -> Result<(), Error> {
        self.iter()
            .filter(|(file, _)| !paths.at(file).exists())
            .try_for_each(|(file, text)| write(paths, file, text))
    }

    /// After a join. Returns whether containerd has to restart.
    pub fn restore_overwritten(&self, paths: &Paths) -> Result<bool, Error> {
        let main = self.iter().find(|(file, _)| file.ends_with(MAIN_FILE));
        let changed = main
            .filter(|(file, text)| fs::read_to_string(paths.at(file)).ok().as_ref() != Some(text));
        changed.map_or(Ok(false), |(file, text)| {
            write(paths, file, text).map(|()| true)
        })
    }
}

fn write(paths: &Paths, file: &Path, text: &str) -> Result<(), Error> {
    let at = paths.at(file);
    at.parent()
        .map_or(Ok(()), private_directory)
        .and_then(|()| atomic::replace(&at, text.as_bytes()))
        .map_err(|error| Error::Write(file.into(), error))
}

/// With its mode. A file that is there stays as it is.
pub(super) fn copy_missing(paths: &Paths, from: &Path, to: &Path) -> Result<(), Error> {
    let (source, at) = (paths.at(from), paths.at(to));
    if at.exists() {
        return Ok(());
    }
    let (bytes, mode) = (fs::read(&source)
        .and_then(|bytes| Ok((bytes, source.metadata()?.mode()))))
    .map_err(|error| Error::Read(from.into(), error))?;
    (at.parent().map_or(Ok(()), private_directory))
        .and_then(|()| atomic::replace_with_mode(&at, &bytes, mode & 0o777))
        .map_err(|error| Error::Write(to.into(), error))
}

/// The files below a directory that need not exist, in the order of their names. Links are followed.
pub(super) fn list(paths: &Paths, directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let (mut open, mut files) = (vec![(directory.to_owned(), 0)], Vec::new());
    while let Some((directory, depth)) = open.pop() {
        let entries = list_if_there(&paths.at(&directory));
        for entry in entries.map_err(|error| Error::Read(directory.clone(), error))? {
            let path = directory.join(entry.file_name());
            if entry.path().is_file() {
                files.push(path);
            } else if entry.path().is_dir() && depth < DEEPEST {
                open.push((path, depth + 1));
            }
        }
    }
    files.sort();
    Ok(files)
}
