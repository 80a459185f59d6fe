//! Which claims get a directory on the storage, which grow, and whose data is deleted.
//!
//! Each step may be repeated, and the next plan goes on after an interruption. What is missing from Kubernetes is never
//! a reason to delete (V4): a restore takes objects away whose data is still wanted.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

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
}

/// A PersistentVolume of any kind.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Volume {
    /// Its name.
    pub name: String,
    /// The version that was read.
    pub version: String,
    /// Its `hostPath`.
    pub path: Option<String>,
    /// The uid of its claim.
    pub claim_uid: String,
    /// The namespace and the name of its claim.
    pub claim: (String, String),
    /// Whether this project has made it.
    pub is_ours: bool,
    /// Whether it is released, and has the policy `Delete`.
    pub is_given_up: bool,
    /// Whether its affinity names a single host.
    pub is_pinned: bool,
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

/// What a plan is made from. The volumes are read before the claims.
#[derive(Debug, Clone, Default)]
pub struct View {
    /// The directory with those of the claims.
    pub root: String,
    /// The volumes.
    pub volumes: Vec<Volume>,
    /// The claims.
    pub claims: Vec<Claim>,
    /// The size of each directory.
    pub directories: BTreeMap<String, u64>,
    /// How many more bytes can be promised.
    pub free: u64,
}

/// One change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimStep<'a> {
    /// Make the directory, and then the volume.
    Provide(&'a Claim),
    /// Raise the quota of this directory, then the volume's size, then the claim's.
    Enlarge(&'a Claim, &'a Volume, &'a str),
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
    let (mut steps, mut free) = (find_deletions(view), view.free);
    for claim in &view.claims {
        let name = volume_name(&claim.uid);
        let bound = by_claim.get(&claim.uid).and_then(|volume| {
            let (directory, size) = view
                .directories
                .get_key_value(volume.directory(&view.root)?)?;
            Some((ClaimStep::Enlarge(claim, volume, directory), *size))
        });
        let (step, has) = match bound {
            Some(growth) if claim.granted.is_some_and(|size| size < claim.wanted) => growth,
            None if claim.waits && !names.contains(&name) => (
                ClaimStep::Provide(claim),
                view.directories.get(&name).copied().unwrap_or(0),
            ),
            _ => continue,
        };
        let more = claim.wanted.saturating_sub(has);
        steps.push(match claim.unsupported {
            Some(what) if claim.waits => ClaimStep::Refuse(claim, format!("the storage has only empty directories, and cannot serve {what}")),
            _ if more > free => ClaimStep::Refuse(claim, format!(
                "it needs {} MiB more, and the storage has {} MiB that are not claimed. Ask for less, or grow the storage: \
                 two-node-ha-storage(7)", more.div_ceil(1 << 20), free >> 20)),
            _ => {
                free -= more;
                step
            }
        });
    }
    steps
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
