//! What `two-node-ha claims export` has left to do. That follows from Kubernetes alone, so it goes on after any interruption.
//!
//! As in an [import](super::import), the claim stays, and its volume is replaced by one of the same name. The copy is made
//! in the volume of a second claim, the staging claim. No mark says that the copy is complete: until the claim has its new
//! volume, every run compares all files again.

use super::{Claim, Volume};

/// One export, as it is found.
#[derive(Debug, Clone, Copy)]
pub struct View<'a> {
    /// The claim.
    pub claim: &'a Claim,
    /// The volume that it names.
    pub volume: Option<&'a Volume>,
    /// That volume, as an earlier run has saved it under another name.
    pub saved: Option<&'a Volume>,
    /// The staging claim.
    pub staging: Option<&'a Claim>,
    /// The directory with those of the claims.
    pub root: &'a str,
    /// The class that is asked for.
    pub class: Option<&'a str>,
    /// The least size that is asked for, in bytes.
    pub size: u64,
}

/// What is left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Way {
    /// The files at this path are copied, and the claim gets the copy.
    Copy(String),
    /// The claim has its new volume. What the export has made is removed.
    CleanUp,
    /// The claim is elsewhere, and no export has left anything.
    Elsewhere,
}

/// Decides.
///
/// # Errors
/// The reason for a refusal, and what to type.
pub fn decide(view: &View<'_>) -> Result<Way, String> {
    let name = view.claim.full_name();
    let Some(volume) = view.volume.or(view.saved) else {
        return Err(format!(
            "{name} has no PersistentVolume: see `two-node-ha claims list`"
        ));
    };
    let path = volume.directory(view.root).and(volume.path.clone());
    match (path, view.staging) {
        (None, None) if view.saved.is_none() => Ok(Way::Elsewhere),
        (None, _) => Ok(Way::CleanUp),
        (Some(_), Some(staging)) if view.class.is_some() && staging.is_terminating => Err(format!(
            "the claim {} of an earlier export is being deleted. Run this with --cancel first",
            staging.full_name()
        )),
        (Some(_), Some(staging))
            if (view.class)
                .is_some_and(|class| class != staging.class || view.size > staging.wanted) =>
        {
            Err(format!(
                "an export of {name} has begun with the class {} and {} MiB. Go on with those, or run this with --cancel first",
                staging.class,
                staging.wanted >> 20
            ))
        }
        (Some(path), _) => Ok(Way::Copy(path)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_volume_on_the_storage_is_copied_and_the_claims_own_counts_before_the_saved_one() {
        let at = |path: &str| Volume {
            path: Some(path.into()),
            ..Volume::default()
        };
        let (old, new) = (at("/claims/db/data"), at("/srv/db"));
        let staging = Claim {
            class: "san".into(),
            wanted: 8 << 20,
            ..Claim::default()
        };
        let way = |volume, saved, staging, class, size| {
            decide(&View {
                claim: &Claim::default(),
                volume,
                saved,
                staging,
                root: "/claims",
                class,
                size,
            })
            .ok()
        };
        let (copy, san) = (Some(Way::Copy("/claims/db/data".into())), Some("san"));
        let (old, new, staging) = (Some(&old), Some(&new), Some(&staging));
        assert_eq!(way(old, None, None, san, 0), copy);
        assert_eq!(way(None, old, staging, san, 8 << 20), copy);
        assert_eq!(way(None, old, staging, None, 0), copy);
        assert_eq!(way(old, None, staging, Some("nfs"), 0), None);
        assert_eq!(way(old, None, staging, san, 9 << 20), None);
        assert_eq!(way(None, None, staging, san, 0), None);
        assert_eq!(way(new, old, None, san, 0), Some(Way::CleanUp));
        assert_eq!(way(new, None, staging, san, 0), Some(Way::CleanUp));
        assert_eq!(way(new, None, None, san, 0), Some(Way::Elsewhere));
    }
}
