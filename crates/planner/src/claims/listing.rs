//! Claims, volumes and directories as one list.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{View, volume_name};

/// Which of claim, volume and directory there are.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// All three.
    #[default]
    Bound,
    /// The claim is gone.
    Released,
    /// Only the directory is left.
    NoVolume,
    /// The directory is missing.
    NoData,
    /// The claim waits for its volume.
    Pending,
    /// The directory has a copy that is not complete.
    Importing,
}

impl State {
    /// The name in JSON and in the metrics.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bound => "bound",
            Self::Released => "released",
            Self::NoVolume => "no-volume",
            Self::NoData => "no-data",
            Self::Pending => "pending",
            Self::Importing => "importing",
        }
    }
}

/// What the file system says about a directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// In use.
    pub bytes: u64,
    /// In use, with the directories.
    pub files: u64,
    /// The quota of files.
    pub max_files: u64,
    /// `UID:GID`
    pub owner: String,
    /// In octal.
    pub mode: String,
}

impl Content {
    /// A size for a claim that just holds this.
    #[must_use]
    pub fn choose_size(&self) -> u64 {
        let used = self
            .bytes
            .max(self.files.saturating_mul(super::BYTES_PER_FILE));
        (used.saturating_add(used / 16).div_ceil(1 << 20) + 1).saturating_mul(1 << 20)
    }
}

/// One line of `two-node-ha claims list`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// `NAMESPACE/NAME` of the claim that has it, or had it last.
    pub claim: String,
    /// Its state.
    pub state: State,
    /// The name of its directory, which is that of its PersistentVolume unless that was made by hand.
    pub volume: String,
    /// In bytes.
    pub size: u64,
    /// If it has a directory.
    pub content: Option<Content>,
    /// The names of its pods.
    pub pods: Vec<String>,
}

/// How the name of a directory begins while a restore fills it.
pub const RESTORING: &str = "restoring-";
/// The same for a clone of another claim.
pub const CLONING: &str = "cloning-";
/// How the name of a directory begins that has what a claim had before a restore.
pub const KEPT: &str = "before-";

impl Entry {
    /// Whether over 95 % of its bytes or of its files are in use.
    #[must_use]
    pub fn is_full(&self) -> bool {
        let is_near = |used: u64, limit: u64| used > limit - limit / 20;
        self.content
            .as_ref()
            .is_some_and(|has| is_near(has.bytes, self.size) || is_near(has.files, has.max_files))
    }
}

/// One entry for each directory that is there or should be, without content and pods.
#[must_use]
pub fn list(view: &View) -> Vec<Entry> {
    let mut all = BTreeMap::new();
    let mut note = |name: &str, claim: String, state, size| {
        let size = view.directories.get(name).map_or(size, |own| own.size);
        all.insert(
            name.to_owned(),
            Entry {
                claim,
                state,
                volume: name.into(),
                size,
                ..Entry::default()
            },
        );
    };
    for (name, own) in &view.directories {
        note(
            name,
            own.claim.clone(),
            if own.is_importing {
                State::Importing
            } else {
                State::NoVolume
            },
            0,
        );
    }
    for claim in view.claims.iter().filter(|claim| claim.waits) {
        note(
            &volume_name(&claim.uid),
            claim.full_name(),
            State::Pending,
            claim.wanted,
        );
    }
    let uids: BTreeSet<_> = view.claims.iter().map(|claim| &claim.uid).collect();
    let mut volumes: Vec<_> = view
        .volumes
        .iter()
        .map(|one| (uids.contains(&one.claim_uid), one))
        .collect();
    // Of two volumes for one directory, the one with a claim counts.
    volumes.sort_by_key(|(has_claim, _)| *has_claim);
    for (has_claim, volume) in volumes {
        let Some(name) = volume.directory(&view.root) else {
            continue;
        };
        let state = match (has_claim, view.directories.contains_key(name)) {
            (true, true) => State::Bound,
            (true, false) => State::NoData,
            (false, true) => State::Released,
            (false, false) => continue,
        };
        note(
            name,
            format!("{}/{}", volume.claim.0, volume.claim.1),
            state,
            volume.size,
        );
    }
    let mut all: Vec<_> = all.into_values().collect();
    all.sort_by(|one, other| one.claim.cmp(&other.claim));
    all
}

/// The bytes that are promised to data without a claim.
#[must_use]
pub fn sum_unclaimed(all: &[Entry]) -> u64 {
    let unclaimed = all
        .iter()
        .filter(|one| matches!(one.state, State::Released | State::NoVolume));
    unclaimed.fold(0, |sum, one| sum.saturating_add(one.size))
}
