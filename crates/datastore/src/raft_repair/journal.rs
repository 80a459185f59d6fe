//! The record of a repair, in the folder beside the directory.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use two_node_ha_config::format_time;
use two_node_ha_disk::io_error;
use two_node_ha_disk::{self as disk, atomic, effects};
use two_node_ha_dqlite::IndexRange;
use two_node_ha_dqlite::repair::{Plan, Planned};
use two_node_ha_planner::record::time;
use two_node_ha_versioned::Versioned;

use super::Error;

/// The format version of a repair's `journal.json`. A repair recorded in a newer format is left untouched.
const VERSION: u32 = 1;
const FILE: &str = "journal.json";
const MARK: &str = ".repair-";

/// The identity of a directory, which does not depend on its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inode {
    device: u64,
    inode: u64,
}

impl Inode {
    pub fn of(path: &Path) -> Result<Self, Error> {
        let meta = fs::metadata(path).map_err(io_error("look at", path))?;
        Ok(Self {
            device: meta.dev(),
            inode: meta.ino(),
        })
    }
}

/// The phase of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The copy is being made: the directory is the original.
    Building,
    /// The directory and its copy are being exchanged: their inodes tell whether that is done.
    Exchanging,
    /// The directory is the repaired copy.
    Done,
    /// The directory is the original again.
    Undone,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Journal {
    format: u32,
    /// The directory that is repaired.
    pub directory: PathBuf,
    /// The original directory.
    pub original: Inode,
    /// The inode of the repaired copy. Set just before the exchange.
    pub other: Option<Inode>,
    pub phase: Phase,
    /// The repair steps, recorded for information only.
    steps: Vec<Planned>,
    /// The other state directories from which the repair could take entries or snapshots.
    sources: Vec<PathBuf>,
    /// The entries that are lost.
    lost: Option<IndexRange>,
}

impl Versioned for Journal {
    const VERSION: u32 = VERSION;
    const REMEDY: &'static str = "finish the repair with the two-node-ha that wrote it";
}

impl Journal {
    pub fn new(dir: &Path, original: Inode, plan: &Plan) -> Self {
        Self {
            format: VERSION,
            directory: dir.to_owned(),
            original,
            other: None,
            phase: Phase::Building,
            steps: plan.steps.clone(),
            sources: plan.sources.iter().map(|s| s.dir.clone()).collect(),
            lost: plan.lost,
        }
    }

    pub fn write(&self, aside: &Path) -> Result<(), Error> {
        let path = aside.join(FILE);
        let text = serde_json::to_vec_pretty(self)
            .map_err(|error| io_error("write", &path)(io::Error::other(error)))?;
        Ok(atomic::replace(&path, &text).map_err(io_error("write", &path))?)
    }

    /// `None` if there is no record, or no complete one yet.
    pub fn read(aside: &Path) -> Result<Option<Self>, Error> {
        let path = aside.join(FILE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(io_error("read", &path)(error).into()),
        };
        let read = Self::from_json(&text).map_err(|why| Error::Journal {
            path,
            detail: why.clause(),
        });
        read.map(Some)
    }
}

/// Whether this is the name of a repair's folder.
pub fn is_aside(name: &str) -> bool {
    name.contains(MARK)
}

/// The folders of all repairs of a directory, the oldest first. A repair that was interrupted at its beginning has no
/// journal.
pub fn all(dir: &Path) -> Result<Vec<(PathBuf, Option<Journal>)>, Error> {
    let (parent, name) = split(dir);
    let entries = fs::read_dir(parent).map_err(io_error("read", parent))?;
    let mut found = Vec::new();
    for entry in entries {
        let path = entry.map_err(io_error("read", parent))?.path();
        let other = path.file_name().unwrap_or_default().to_string_lossy();
        if !other.starts_with(&format!("{name}{MARK}")) {
            continue;
        }
        match Journal::read(&path)? {
            Some(journal) if journal.directory != dir => {}
            // Skip entries that have a matching name but were not created by a repair.
            None if !path.is_dir() || path.join(super::STATE).exists() => {}
            journal => found.push((path, journal)),
        }
    }
    found.sort_by(|one, other| one.0.cmp(&other.0));
    Ok(found)
}

/// Creates the repair's folder, `NAME.repair-DATE`, beside `dir` with mode 0700.
pub fn new_aside(dir: &Path) -> Result<PathBuf, Error> {
    let (parent, name) = split(dir);
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let seconds = now.map_or(0, |now| now.as_secs());
    let mut number = 0;
    loop {
        let suffix = match number {
            0 => String::new(),
            n => format!("-{n}"),
        };
        let aside = parent.join(format!("{name}{MARK}{}{suffix}", date(seconds)));
        match effects::make_directory(&aside, 0o700) {
            Ok(()) => {
                disk::sync_directory(parent).map_err(io_error("sync", parent))?;
                return Ok(aside);
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(io_error("make", &aside)(error).into()),
        }
    }
}

fn split(dir: &Path) -> (&Path, String) {
    let name = dir.file_name().unwrap_or_default().to_string_lossy();
    (dir.parent().unwrap_or(Path::new("/")), name.into_owned())
}

/// Formats a time as `20261124T203015Z`, which sorts chronologically and is safe in a file name.
fn date(seconds: u64) -> String {
    // `format_time` returns `2026-11-24 20:30:15 UTC`.
    let text = format_time(time(seconds)).replace(['-', ':'], "");
    text.replacen(' ', "T", 1).replace(" UTC", "Z")
}

#[cfg(test)]
mod tests {
    use super::*;
    use two_node_ha_sample::contract::fixtures;

    fn read(text: &str) -> Result<Option<Journal>, Error> {
        let aside = tempfile::tempdir().unwrap();
        fs::write(aside.path().join(FILE), text).unwrap();
        Journal::read(aside.path())
    }

    #[test]
    fn the_journals_of_repairs_are_read_and_written_in_the_form_of_their_version() {
        let here = fixtures(env!("CARGO_MANIFEST_DIR"));
        let journal = read(&here.read(1, "repair.json")).unwrap().unwrap();
        assert_eq!(journal.phase, Phase::Done);
        let text = serde_json::to_string_pretty(&journal).unwrap();
        here.assert_current(VERSION, "repair.json", &text);
    }

    #[test]
    fn a_newer_journal_of_a_repair_says_which_version_it_has_and_what_to_do() {
        let why = read(r#"{"format": 2, "step": 1}"#).unwrap_err().to_string();
        let said = "journal.json is invalid: it has format 2, and this version knows 1: finish the repair with the \
                    two-node-ha that wrote it. It was not touched";
        assert!(why.ends_with(said), "{why}");
    }

    #[test]
    fn a_date_is_that_of_the_calendar() {
        for (seconds, text) in [
            (0, "19700101T000000Z"),
            (951_782_399, "20000228T235959Z"),
            (951_782_400, "20000229T000000Z"),
            (1_795_552_215, "20261124T203015Z"),
            (4_107_542_400, "21000301T000000Z"),
        ] {
            assert_eq!(date(seconds), text);
        }
    }
}
