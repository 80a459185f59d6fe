//! Which claims get a directory on the storage, which grow, and whose data is deleted.
//!
//! Each step may be repeated, and the next plan goes on after an interruption. What is missing from Kubernetes is never
//! a reason to delete (V4): a restore takes objects away whose data is still wanted.

mod access;
pub mod backup;
pub mod export;
pub mod import;
pub mod listing;
pub mod snapshots;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use access::{Access, FsGroup};
use listing::{CLONING, Entry, RESTORING, State};
use snapshots::Snapshot;

/// A claim has a file for so many bytes, as on ext4. Files take room that no quota of blocks counts.
pub const BYTES_PER_FILE: u64 = 16 << 10;

/// A PersistentVolumeClaim.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Claim {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its uid.
    pub uid: String,
    /// Its StorageClass.
    pub class: String,
    /// Its access modes.
    pub modes: Vec<String>,
    /// Whether Kubernetes waits for this project to make its volume.
    pub waits: bool,
    /// What it asks for that a directory cannot be.
    pub unsupported: Option<&'static str>,
    /// The size that it asks for, in bytes.
    pub wanted: u64,
    /// The size that its status has, once it is bound.
    pub granted: Option<u64>,
    /// The name of its volume, once it has one.
    pub volume: String,
    /// Whether it belongs to a pod, and ends with that.
    pub is_scratch: bool,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// What its annotations ask for. `None` if they are not valid.
    pub access: Option<Access>,
    /// How a backup copies it. `None` if that annotation is not valid.
    pub backup: Option<backup::Mode>,
    /// Whether a person has accepted that its data is on one node alone.
    pub may_be_unreplicated: bool,
    /// The full name of the claim of which it begins as a clone.
    pub source: Option<String>,
}

impl Claim {
    /// `NAMESPACE/NAME`
    #[must_use]
    pub fn full_name(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }
}

/// A PersistentVolume of any kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Volume {
    /// Its name.
    pub name: String,
    /// The version that was read.
    pub version: String,
    /// The path of a `hostPath`.
    pub path: Option<String>,
    /// The uid of its claim.
    pub claim_uid: String,
    /// The namespace and the name of its claim.
    pub claim: (String, String),
    /// Whether this project has made it.
    pub is_ours: bool,
    /// Whether it is released, and has the policy `Delete`.
    pub is_given_up: bool,
    /// The single host that its affinity names.
    pub host: Option<String>,
    /// Its capacity, in bytes.
    pub size: u64,
}

impl Volume {
    /// The name of its directory among the `claims`.
    #[must_use]
    pub fn directory(&self, claims: &str) -> Option<&str> {
        let mut own = split_path(self.path.as_ref()?);
        let is_below = split_path(claims).all(|part| own.next() == Some(part));
        own.next().filter(|_| is_below)
    }
}

fn split_path(path: &str) -> impl Iterator<Item = &str> {
    path.split('/').filter(|part| !matches!(*part, "" | "."))
}

/// The name of the volume that is made for the claim with this uid, and of its directory.
#[must_use]
pub fn volume_name(uid: &str) -> String {
    format!("pvc-{uid}")
}

/// A directory on the storage.
#[derive(Debug, Clone, Default)]
pub struct Directory {
    /// The full name of the claim for which it was made.
    pub claim: String,
    /// Its quota, in bytes.
    pub size: u64,
    /// What was last set on it.
    pub access: Access,
    /// What was last applied to its files.
    pub group: Option<FsGroup>,
    /// Whether an import has yet to complete it.
    pub is_importing: bool,
    /// Whether it has no file.
    pub is_empty: bool,
}

/// What a plan is made from. The volumes are read before the claims.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// The directory with those of the claims.
    pub root: String,
    /// The volumes.
    pub volumes: Vec<Volume>,
    /// The claims.
    pub claims: Vec<Claim>,
    /// The directories, by their names.
    pub directories: BTreeMap<String, Directory>,
    /// How many more bytes can be promised.
    pub free: u64,
    /// The bytes that no claim is promised, with those of the snapshots.
    pub unpromised: u64,
    /// The snapshots, sorted.
    pub snapshots: Vec<Snapshot>,
    /// Whether a command is working on a snapshot or a clone.
    pub is_cloning: bool,
    /// What the pods ask for, by the full names of their claims.
    pub groups: BTreeMap<String, FsGroup>,
}

impl View {
    /// Whether a restore or a rollback is unfinished. It may need any snapshot, and its shared blocks are counted twice.
    #[must_use]
    pub fn is_restoring(&self) -> bool {
        self.directories
            .keys()
            .any(|name| name.starts_with(RESTORING))
    }
}

/// Work on all files of a claim. A process of its own does it, which a release of the storage may kill.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Chore {
    /// Give the claim of this full name the files of its source.
    Clone(String),
    /// Apply a pod's group to the files in this directory.
    SetGroup(String, FsGroup),
    /// Take the snapshot that is due.
    Snapshot,
}

/// One change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimStep<'a> {
    /// Make the directory, and then the volume.
    Provide(&'a Claim),
    /// Raise the quota of this directory to so many bytes, then the volume's size, then the claim's.
    Enlarge(&'a Claim, &'a Volume, &'a str, u64),
    /// Set the owner and the mode of this directory.
    SetAccess(&'a str, Access),
    /// Set the group of this directory, which is empty.
    SetGroup(&'a str, &'a FsGroup),
    /// Have this done.
    Start(Chore),
    /// Give the claim the directory of its clone.
    AdoptClone(&'a Claim, &'a str),
    /// Delete the directory of a clone whose claim is gone. No pod has ever had it.
    DiscardClone(&'a str),
    /// Delete these snapshots, whose room the claim needs.
    GiveWay(&'a Claim, &'a [Snapshot]),
    /// Give the claim an event with this text.
    Refuse(&'a Claim, String),
    /// Put the directory aside for deletion, and then delete the volume.
    Delete(&'a Volume),
}

/// The steps that are due. None depends on another one.
#[must_use]
pub fn plan(view: &View) -> Vec<ClaimStep<'_>> {
    let names: BTreeSet<_> = view.volumes.iter().map(|volume| &volume.name).collect();
    let by_claim: BTreeMap<_, _> = view
        .volumes
        .iter()
        .map(|volume| (&volume.claim_uid, volume))
        .collect();
    let entries = listing::list(view);
    let has_files = |name| view.directories.get(name).is_some_and(|own| !own.is_empty);
    let lost = entries.iter().filter(|one| {
        one.state == State::NoVolume && has_files(&one.volume) && !one.volume.starts_with(CLONING)
    });
    let lost: BTreeMap<_, _> = lost.map(|one| (&one.claim, &one.volume)).collect();
    let (mut steps, mut free, unclaimed) = (
        find_deletions(view),
        view.free,
        listing::sum_unclaimed(&entries),
    );
    steps.extend(find_abandoned_clones(view));
    for claim in &view.claims {
        let name = volume_name(&claim.uid);
        let bound = by_claim.get(&claim.uid).and_then(|volume| {
            Some((
                *volume,
                view.directories
                    .get_key_value(volume.directory(&view.root)?)?,
            ))
        });
        let (step, more) = if let Some((volume, (directory, own))) = bound {
            steps.extend(match claim.access {
                None => Some(ClaimStep::Refuse(claim, BAD_ACCESS.into())),
                Some(access) => {
                    (access != own.access).then_some(ClaimStep::SetAccess(directory, access))
                }
            });
            let group = choose_group(view, claim).filter(|group| own.group.as_ref() != Some(group));
            steps.extend(group.map(|group| match own.is_empty {
                true => ClaimStep::SetGroup(directory, group),
                false => ClaimStep::Start(Chore::SetGroup(directory.clone(), group.clone())),
            }));
            // Kubernetes lets an imported claim ask for more only if its old class allows that.
            let size = claim.wanted.max(volume.size);
            if claim.granted.is_none_or(|granted| granted >= size) {
                continue;
            }
            (
                ClaimStep::Enlarge(claim, volume, directory, size),
                size.saturating_sub(own.size),
            )
        } else if claim.waits && !names.contains(&name) {
            let own = view.directories.get(&name);
            let earlier = lost
                .get(&claim.full_name())
                .filter(|_| own.is_none() && !claim.is_scratch);
            match find_refusal(claim, earlier.map(|name| format!("{}/{name}", view.root))) {
                Some(why) => (ClaimStep::Refuse(claim, why), 0),
                None if claim.source.is_some() && own.is_none() => {
                    plan_clone(view, &entries, claim)
                }
                None => (
                    ClaimStep::Provide(claim),
                    claim.wanted.saturating_sub(own.map_or(0, |own| own.size)),
                ),
            }
        } else {
            continue;
        };
        steps.push(if more > free {
            let limit = view
                .unpromised
                .checked_sub(more.saturating_add(view.free - free));
            match limit.and_then(|limit| snapshots::choose_victims(&view.snapshots, limit, 0)) {
                // A rollback may be reading one.
                Some(victims)
                    if !victims.is_empty() && !view.is_cloning && !view.is_restoring() =>
                {
                    ClaimStep::GiveWay(claim, victims)
                }
                _ => ClaimStep::Refuse(
                    claim,
                    explain_shortage(more, free, unclaimed, &view.snapshots),
                ),
            }
        } else {
            free -= more;
            step
        });
    }
    steps
}

/// The annotations of a claim go before the wishes of its pods.
#[must_use]
pub fn choose_group<'a>(view: &'a View, claim: &Claim) -> Option<&'a FsGroup> {
    view.groups
        .get(&claim.full_name())
        .filter(|_| claim.access.is_some_and(|access| access.is_default()))
}

/// The name of the directory in which a claim's clone is made.
#[must_use]
pub fn name_clone(claim: &Claim) -> String {
    format!("{CLONING}{}", claim.uid)
}

/// The next step for a claim with a source, and the bytes that it needs.
fn plan_clone<'a>(view: &'a View, entries: &[Entry], claim: &'a Claim) -> (ClaimStep<'a>, u64) {
    let (own, name) = (
        view.directories.get_key_value(&name_clone(claim)),
        claim.source.as_deref().unwrap_or_default(),
    );
    let is_bound = entries
        .iter()
        .any(|one| one.claim == name && one.state == State::Bound);
    let why = match (
        own,
        view.claims
            .iter()
            .find(|one| is_bound && one.full_name() == name),
    ) {
        (Some((directory, own)), _) if !own.is_importing => {
            return (ClaimStep::AdoptClone(claim, directory), 0);
        }
        (_, None) => format!(
            "its dataSource {name} is no bound claim on the storage: see `two-node-ha claims list`"
        ),
        (_, Some(source)) if source.granted.unwrap_or(0).max(source.wanted) > claim.wanted => {
            format!(
                "it asks for less than its dataSource {name}. Delete it, and ask for at least as much"
            )
        }
        _ => {
            let more = claim
                .wanted
                .saturating_sub(own.map_or(0, |(_, own)| own.size));
            return (ClaimStep::Start(Chore::Clone(claim.full_name())), more);
        }
    };
    (ClaimStep::Refuse(claim, why), 0)
}

fn find_abandoned_clones(view: &View) -> impl Iterator<Item = ClaimStep<'_>> {
    let is_awaited = |name: &str| {
        view.claims
            .iter()
            .any(|claim| claim.waits && name_clone(claim) == name)
    };
    let has_volume = |name: &str| {
        view.volumes
            .iter()
            .any(|one| one.directory(&view.root) == Some(name))
    };
    let all = view
        .directories
        .keys()
        .filter(|name| name.starts_with(CLONING) && !view.is_cloning);
    all.filter(move |name| !is_awaited(name) && !has_volume(name))
        .map(|name| ClaimStep::DiscardClone(name))
}

const BAD_ACCESS: &str = "the annotation two-node-ha/owner takes numbers such as 999:999, and two-node-ha/mode an octal one such as 0750";

/// `earlier` is a directory that has the claim's name and no volume.
fn find_refusal(claim: &Claim, earlier: Option<String>) -> Option<String> {
    match (claim.unsupported, earlier) {
        (Some(what), _) => Some(format!(
            "the storage has only directories, and cannot serve {what}"
        )),
        (_, Some(path)) => Some(format!(
            "the storage has data of an earlier claim of this name. `two-node-ha claims import {}` on the voter adopts it; \
             to begin empty, delete {path} there",
            claim.full_name()
        )),
        _ => claim.access.is_none().then(|| BAD_ACCESS.into()),
    }
}

/// Says that so many more bytes cannot be promised, and what to do.
#[must_use]
pub fn explain_shortage(more: u64, free: u64, unclaimed: u64, snapshots: &[Snapshot]) -> String {
    let holders = [
        (unclaimed, "claims that are gone", "claims"),
        (snapshots::sum(snapshots), "snapshots", "snapshots"),
    ];
    let held: String = (holders.iter().filter(|(bytes, ..)| *bytes > 0))
        .map(|(bytes, what, command)| {
            format!(
                "{} MiB are kept for {what}: `two-node-ha {command} list`. ",
                bytes.div_ceil(1 << 20)
            )
        })
        .collect();
    format!(
        "it needs {} MiB more, and the storage has {} MiB that are not claimed. {held}{} for less, or grow the storage: two-node-ha-storage(7)",
        more.div_ceil(1 << 20),
        free >> 20,
        if held.is_empty() {
            "Ask"
        } else {
            "Delete those, ask"
        },
    )
}

fn find_deletions(view: &View) -> Vec<ClaimStep<'_>> {
    let claims: BTreeSet<_> = view.claims.iter().map(|claim| &claim.uid).collect();
    let is_due = |volume: &&Volume| {
        volume.is_ours
            && volume.is_given_up
            && !claims.contains(&volume.claim_uid)
            && volume.directory(&view.root) == Some(&volume.name)
    };
    let (due, kept): (Vec<_>, Vec<_>) = view.volumes.iter().partition(is_due);
    let in_use: BTreeSet<_> = kept
        .iter()
        .filter_map(|volume| volume.directory(&view.root))
        .collect();
    due.into_iter()
        .filter(|volume| !in_use.contains(&*volume.name))
        .map(ClaimStep::Delete)
        .collect()
}
