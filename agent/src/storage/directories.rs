//! The claims on the mounted storage.
//!
//! `claims/VOLUME` has a record, and `data`, which the pods get. It comes from `new` and goes to `deleted` by one rename
//! each, so a claim is whole or absent after any cut.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::{MetadataExt as _, lchown};
use std::path::Path;
use std::{fs, io};

use nix::sys::statvfs::statvfs;
use serde::{Deserialize, Serialize};
use two_node_ha_command::Runner;
use two_node_ha_disk::space::free_and_total;
use two_node_ha_disk::{effects, private_directory, rename_new, tree};
use two_node_ha_host::claims_clone;
use two_node_ha_host::store::Record;
pub use two_node_ha_node::{claim_data as data, claims_root as root};
use two_node_ha_planner::claims::listing::{Content, RESTORING};
use two_node_ha_planner::claims::{Access, Directory, FsGroup};
use two_node_ha_versioned::Versioned;

use super::quota::Quota;

const RECORD: &str = "claim.json";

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
    /// What was last set by the claim's annotations. The pods may have changed it since.
    #[serde(default, skip_serializing_if = "Access::is_default")]
    access: Access,
    /// The pods' group that was last applied to its files. They may have changed those since, too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    group: Option<FsGroup>,
    /// Whether it has only a part of a copy, and has never had a volume.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    importing: bool,
}

impl Versioned for ClaimRecord {
    const VERSION: u32 = 1;
}

impl Record for ClaimRecord {}

pub struct Directories<'a> {
    point: &'a Path,
    quota: &'a dyn Quota,
    pub records: BTreeMap<String, ClaimRecord>,
    /// The directories whose record cannot be read. They stay as they are.
    pub damaged: Vec<String>,
}

fn failed(doing: &str, path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{doing} {}: {error}", path.display())
}

fn require_name(name: &str) -> Result<(), String> {
    let is_valid = name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    is_valid
        .then_some(())
        .ok_or_else(|| format!("{name:?} cannot be the name of a directory"))
}

impl<'a> Directories<'a> {
    /// Reads the records. What has none is no claim, and is never touched.
    pub fn read(point: &'a Path, quota: &'a dyn Quota) -> Result<Self, String> {
        let (root, mut records, mut damaged) = (root(point), BTreeMap::new(), Vec::new());
        private_directory(&root).map_err(failed("making", &root))?;
        for entry in fs::read_dir(&root).map_err(failed("reading", &root))? {
            let entry = entry.map_err(failed("reading", &root))?;
            if entry.path().is_dir() {
                let name = entry.file_name().to_string_lossy().into();
                match ClaimRecord::read(&entry.path().join(RECORD)) {
                    Ok(record) => records.extend(record.map(|record| (name, record))),
                    Err(_) => damaged.push(name),
                }
            }
        }
        Ok(Self {
            point,
            quota,
            records,
            damaged,
        })
    }

    /// For the planner. XFS still has the size of one whose record is damaged.
    pub fn describe(&self) -> BTreeMap<String, Directory> {
        let whole = self.records.iter().map(|(name, record)| {
            let is_empty = self.measure(name).is_some_and(|has| has.files == 1);
            (
                name.clone(),
                Directory {
                    claim: record.claim.clone(),
                    size: record.size,
                    access: record.access,
                    group: record.group.clone(),
                    is_importing: record.importing,
                    is_empty,
                },
            )
        });
        let damaged = self.damaged.iter().map(|name| {
            let size = free_and_total(&data(self.point, name)).map_or(0, |(_, total)| total);
            (
                name.clone(),
                Directory {
                    size,
                    ..Directory::default()
                },
            )
        });
        whole.chain(damaged).collect()
    }

    /// To statvfs, a directory with a quota is a file system of its own.
    pub fn measure(&self, name: &str) -> Option<Content> {
        let path = data(self.point, name);
        let (top, room) = (path.metadata().ok()?, statvfs(&path).ok()?);
        Some(Content {
            bytes: room
                .blocks()
                .saturating_sub(room.blocks_free())
                .saturating_mul(room.fragment_size()),
            files: room.files().saturating_sub(room.files_free()),
            max_files: room.files(),
            owner: format!("{}:{}", top.uid(), top.gid()),
            mode: format!("{:04o}", top.mode() & 0o7777),
        })
    }

    /// Has a directory of at least that size, for pods or for an import. Neither gets one of the other.
    pub fn provide(
        &mut self,
        name: &str,
        claim: &str,
        size: u64,
        importing: bool,
    ) -> Result<(), String> {
        match self.records.get(name) {
            Some(record) if record.importing == importing => return self.enlarge(name, size),
            Some(record) => {
                return Err(format!(
                    "{name} has other data of {}: see `two-node-ha claims list`",
                    record.claim
                ));
            }
            None => require_name(name)?,
        }
        let (new, record) = (
            self.point.join("new"),
            ClaimRecord {
                format: ClaimRecord::VERSION,
                claim: claim.into(),
                project: self.choose_project(name),
                size,
                access: Access::default(),
                group: None,
                importing,
            },
        );
        let data = new.join("data");
        // A pod without an `fsGroup` may be any user. The parents keep the host's users out.
        tree::remove_if_there(&new)
            .and_then(|()| private_directory(&data))
            .and_then(|()| effects::set_mode(&data, 0o777))
            .map_err(failed("making", &data))?;
        self.limit(&new, &record)?;
        rename_new(&new, &root(self.point).join(name)).map_err(failed("renaming", &new))?;
        self.records.insert(name.into(), record);
        Ok(())
    }

    pub fn set_access(&mut self, name: &str, access: Access) -> Result<(), String> {
        if self.require(name)?.access == access {
            return Ok(());
        }
        let (path, (user, group)) = (data(self.point, name), access.owner.unzip());
        effects::apply(effects::Change::Other("set the owner of", &path), || {
            lchown(&path, user, group)
        })
        .and_then(|()| {
            access
                .mode
                .map_or(Ok(()), |mode| effects::set_mode(&path, mode))
        })
        .map_err(failed("setting the owner and the mode of", &path))?;
        self.update(name, |record| record.access = access)
    }

    /// For a directory that is empty.
    pub fn set_group(&mut self, name: &str, wanted: &FsGroup) -> Result<(), String> {
        let path = data(self.point, name);
        effects::apply(effects::Change::Other("set the group of", &path), || {
            lchown(&path, None, Some(wanted.group))
        })
        .and_then(|()| path.metadata())
        .and_then(|top| {
            effects::set_mode(
                &path,
                wanted.widen_mode(top.uid(), top.mode() & 0o7777, true),
            )
        })
        .map_err(failed("setting the group of", &path))?;
        self.note_group(name, wanted)
    }

    pub fn note_group(&mut self, name: &str, group: &FsGroup) -> Result<(), String> {
        self.update(name, |record| record.group = Some(group.clone()))
    }

    /// Ends an import, whose files have been flushed.
    pub fn complete(&mut self, name: &str) -> Result<(), String> {
        self.update(name, |record| record.importing = false)
    }

    /// Gives an import or a restore up. The repository still has what a restore has fetched.
    pub fn abandon(&mut self, name: &str) -> Result<(), String> {
        match self.require(name)?.importing || name.starts_with(RESTORING) {
            true => self.discard(name),
            false => Err(format!("{name} is no unfinished copy, and is kept")),
        }
    }

    /// Gives a directory to another claim. Its quota goes with it.
    pub fn rename(&mut self, from: &str, to: &str, claim: &str) -> Result<(), String> {
        require_name(to)?;
        self.update(from, |record| record.claim = claim.into())?;
        if from != to {
            let [old, new] = [from, to].map(|name| root(self.point).join(name));
            rename_new(&old, &new).map_err(failed("renaming a directory to", &new))?;
            let moved = self.records.remove(from);
            self.records.extend(moved.map(|record| (to.into(), record)));
        }
        Ok(())
    }

    fn require(&self, name: &str) -> Result<&ClaimRecord, String> {
        self.records.get(name).ok_or_else(|| {
            format!(
                "{} is missing or damaged",
                root(self.point).join(name).join(RECORD).display()
            )
        })
    }

    fn update(&mut self, name: &str, change: impl FnOnce(&mut ClaimRecord)) -> Result<(), String> {
        let mut record = self.require(name)?.clone();
        change(&mut record);
        record
            .write(&root(self.point).join(name).join(RECORD))
            .map_err(|error| error.to_string())?;
        self.records.insert(name.into(), record);
        Ok(())
    }

    /// Never makes a claim smaller: after a restore, Kubernetes may have an older size.
    pub fn enlarge(&mut self, name: &str, size: u64) -> Result<(), String> {
        self.resize(name, self.require(name)?.size.max(size))
    }

    pub fn resize(&mut self, name: &str, size: u64) -> Result<(), String> {
        let record = self.require(name)?;
        if record.size != size {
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

    /// Deletes what was discarded, and returns whether there was any.
    pub fn sweep(&self, runner: &dyn Runner) -> Result<bool, String> {
        let deleted = self.point.join("deleted");
        if !deleted.exists() {
            return Ok(false);
        }
        claims_clone::sweep(&deleted, runner)
            .map(|()| true)
            .map_err(|why| why.to_string())
    }
}
