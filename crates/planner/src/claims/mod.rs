//! Which claims get a directory on the storage, which grow, and whose data is deleted.
//!
//! Each step may be repeated, and the next plan goes on after an interruption. What is missing from Kubernetes is never
//! a reason to delete (V4): a restore takes objects away whose data is still wanted.

mod access;
pub mod backup;
pub mod import;
pub mod listing;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use access::Access;
use listing::State;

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
    let lost = entries
        .iter()
        .filter(|one| one.state == State::NoVolume && has_files(&one.volume));
    let lost: BTreeMap<_, _> = lost.map(|one| (&one.claim, &one.volume)).collect();
    let (mut steps, mut free, unclaimed) = (
        find_deletions(view),
        view.free,
        listing::sum_unclaimed(&entries),
    );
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
                None => (
                    ClaimStep::Provide(claim),
                    claim.wanted.saturating_sub(own.map_or(0, |own| own.size)),
                ),
            }
        } else {
            continue;
        };
        steps.push(if more > free {
            ClaimStep::Refuse(claim, explain_shortage(more, free, unclaimed))
        } else {
            free -= more;
            step
        });
    }
    steps
}

const BAD_ACCESS: &str = "the annotation two-node-ha/owner takes numbers such as 999:999, and two-node-ha/mode an octal one such as 0750";

/// `earlier` is a directory that has the claim's name and no volume.
fn find_refusal(claim: &Claim, earlier: Option<String>) -> Option<String> {
    match (claim.unsupported, earlier) {
        (Some(what), _) => Some(format!(
            "the storage has only empty directories, and cannot serve {what}"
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
pub fn explain_shortage(more: u64, free: u64, unclaimed: u64) -> String {
    let first = match unclaimed.div_ceil(1 << 20) {
        0 => "Ask for less".into(),
        held => format!(
            "{held} MiB are kept for claims that are gone: `two-node-ha claims list`. Delete those, ask for less"
        ),
    };
    format!(
        "it needs {} MiB more, and the storage has {} MiB that are not claimed. {first}, or grow the storage: two-node-ha-storage(7)",
        more.div_ceil(1 << 20),
        free >> 20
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
