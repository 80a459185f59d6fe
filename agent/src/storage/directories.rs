//! The claims on the mounted storage.
//!
//! `claims/VOLUME` has a record, and `data`, which the pods get. It comes from `new` and goes to `deleted` by one rename
//! each, so a claim is whole or absent after any cut.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use serde::{Deserialize, Serialize};
use two_node_ha_command::{Call, Error, Runner, describe_error};
use two_node_ha_disk::{effects, private_directory, rename_new, tree};
use two_node_ha_host::store::Record;
pub use two_node_ha_node::claims_root as root;
use two_node_ha_versioned::Versioned;

use super::quota::Quota;

const RECORD: &str = "claim.json";

/// How long one turn deletes files.
const DELETING: Duration = Duration::from_secs(2);

/// `claim.json`
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimRecord {
    format: u32,
    /// Namespace and name of the claim for which the directory was made.
    pub claim: String,
    /// The project in XFS.
    pub project: u32,
    /// In bytes.
    pub size: u64,
}

impl Versioned for ClaimRecord {
    const VERSION: u32 = 1;
}

impl Record for ClaimRecord {}

pub struct Directories<'a> {
    point: &'a Path,
    quota: &'a dyn Quota,
    pub records: BTreeMap<String, ClaimRecord>,
}

/// What the pods get of a claim.
pub fn data(point: &Path, name: &str) -> PathBuf {
    root(point).join(name).join("data")
}

fn failed(doing: &str, path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{doing} {}: {error}", path.display())
}

impl<'a> Directories<'a> {
    /// Reads the records. What has none is no claim, and is never touched.
    pub fn read(point: &'a Path, quota: &'a dyn Quota) -> Result<Self, String> {
        let (root, mut records) = (root(point), BTreeMap::new());
        private_directory(&root).map_err(failed("making", &root))?;
        for entry in fs::read_dir(&root).map_err(failed("reading", &root))? {
            let entry = entry.map_err(failed("reading", &root))?;
            if entry.path().is_dir() {
                let record = ClaimRecord::read(&entry.path().join(RECORD))
                    .map_err(|error| error.to_string())?;
                records.extend(
                    record.map(|record| (entry.file_name().to_string_lossy().into(), record)),
                );
            }
        }
        Ok(Self {
            point,
            quota,
            records,
        })
    }

    /// Has a directory of at least that size.
    pub fn provide(&mut self, name: &str, claim: &str, size: u64) -> Result<(), String> {
        if self.records.contains_key(name) {
            return self.enlarge(name, size);
        }
        if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-') {
            return Err(format!("{name:?} cannot be the name of a directory"));
        }
        let (new, record) = (
            self.point.join("new"),
            ClaimRecord {
                format: ClaimRecord::VERSION,
                claim: claim.into(),
                project: self.choose_project(name),
                size,
            },
        );
        let data = new.join("data");
        // Kubernetes applies no `fsGroup` to such a volume. The parents keep the host's users out.
        tree::remove_if_there(&new)
            .and_then(|()| private_directory(&data))
            .and_then(|()| effects::set_mode(&data, 0o777))
            .map_err(failed("making", &data))?;
        self.limit(&new, &record)?;
        rename_new(&new, &root(self.point).join(name)).map_err(failed("renaming", &new))?;
        self.records.insert(name.into(), record);
        Ok(())
    }

    /// Never makes a claim smaller: after a restore, Kubernetes may have an older size.
    pub fn enlarge(&mut self, name: &str, size: u64) -> Result<(), String> {
        if let Some(record) = self.records.get(name).filter(|record| record.size < size) {
            let record = ClaimRecord {
                size,
                ..record.clone()
            };
            self.limit(&root(self.point).join(name), &record)?;
            self.records.insert(name.into(), record);
        }
        Ok(())
    }

    /// XFS has one log, so the record's flush makes the quota durable, too.
    fn limit(&self, directory: &Path, record: &ClaimRecord) -> Result<(), String> {
        self.quota.set(
            self.point,
            &directory.join("data"),
            record.project,
            record.size,
        )?;
        record
            .write(&directory.join(RECORD))
            .map_err(|error| error.to_string())
    }

    /// Not the lowest that is free: files that are still being deleted count against their old project.
    fn choose_project(&self, name: &str) -> u32 {
        let taken: BTreeSet<_> = self.records.values().map(|record| record.project).collect();
        let mut project = name.bytes().fold(0_u32, |sum, byte| {
            sum.wrapping_mul(31).wrapping_add(byte.into())
        }) / 4
            + 1;
        while taken.contains(&project) {
            project += 1;
        }
        project
    }

    /// Leaves a directory to [`Self::sweep`].
    pub fn discard(&mut self, name: &str) -> Result<(), String> {
        if self.records.contains_key(name) {
            let (from, deleted) = (root(self.point).join(name), self.point.join("deleted"));
            private_directory(&deleted)
                .and_then(|()| rename_new(&from, &deleted.join(name)))
                .map_err(failed("renaming", &from))?;
            self.records.remove(name);
        }
        Ok(())
    }

    /// Deletes what was discarded, and returns whether there was any. A release would kill an agent that did this itself.
    pub fn sweep(&self, runner: &dyn Runner) -> Result<bool, String> {
        let deleted = self.point.join("deleted");
        if !deleted.exists() {
            return Ok(false);
        }
        let call = Call::new("rm", DELETING)
            .args(["-rf", "--one-file-system", "--"])
            .args([deleted]);
        match runner.run(&call) {
            Ok(output) if !output.success() => Err(output.failure(&call)),
            Ok(_) | Err(Error::Deadline { .. }) => Ok(true),
            Err(error) => Err(describe_error(&error)),
        }
    }
}
