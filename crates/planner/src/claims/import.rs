//! What `two-node-ha claims import` has left to do. That follows from Kubernetes and the storage alone, so it goes on
//! after any interruption, and on either node.
//!
//! The claim stays, and its volume is replaced by one of the same name. While there is none, no pod can start with the
//! claim, and no controller has a reason to make an empty one. A directory is written only while it is
//! [`State::Importing`], and gets its volume only afterwards.

use super::Claim;
use super::listing::{Entry, State};

/// One import, as it is found.
#[derive(Debug, Clone, Copy)]
pub struct View<'a> {
    /// The claim.
    pub claim: &'a Claim,
    /// Whether the volume that it names exists.
    pub has_volume: bool,
    /// Whether an earlier run has saved that volume under another name.
    pub has_saved_source: bool,
    /// What the storage has.
    pub entries: &'a [Entry],
    /// The directory that a person has chosen.
    pub adopt: Option<&'a str>,
}

/// What is left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Way {
    /// Nothing: the claim is on the storage.
    Done,
    /// The claim waits for a directory of the second name, and gets the first one.
    Rename(String, String),
    /// The volume is replaced by this directory, as it is.
    Replace(String),
    /// The volume is replaced by a copy.
    Copy,
}

/// Decides.
///
/// # Errors
/// The reason for a refusal, and what to type.
pub fn decide(view: &View<'_>) -> Result<Way, String> {
    let View { claim, entries, .. } = *view;
    let name = claim.full_name();
    let own = entries.iter().find(|one| {
        one.claim == name && matches!(one.state, State::Bound | State::NoData | State::Pending)
    });
    let is_meant = |one: &&Entry| {
        view.adopt
            .map_or(one.claim == name, |chosen| one.volume == chosen)
    };
    let lost = entries
        .iter()
        .filter(|one| one.state == State::NoVolume)
        .filter(is_meant);
    let lost: Vec<_> = lost.map(|one| one.volume.as_str()).collect();
    match (own, &lost[..]) {
        (_, []) if view.adopt.is_some() => Err("--adopt takes a volume that `two-node-ha claims list` has as no-volume. A released one \
             becomes that by `kubectl delete pv`. If an adoption was interrupted, run this without --adopt".into()),
        (Some(own), []) if own.state == State::Bound => Ok(Way::Done),
        (Some(own), [other, ..]) if own.state == State::Bound => Err(format!(
            "{name} has {} on the storage already. To give it {other} instead, delete the claim and its pods, \
             create them again, and run this again", own.volume)),
        (Some(_), []) => Err(format!(
            "no directory without a volume has the name {name}. `two-node-ha claims list` shows what there is, and --adopt takes one of another name")),
        (_, [_, _, ..]) => Err(format!("the storage has data of {name} in {}. Choose one with --adopt", lost.join(" and "))),
        (Some(own), [one]) => Ok(Way::Rename((*one).into(), own.volume.clone())),
        (None, _) if claim.volume.is_empty() => Err(format!("{name} has no volume yet. Create it with the storage's class instead")),
        (None, [one]) if view.adopt.is_some() || !view.has_volume && *one == claim.volume => Ok(Way::Replace((*one).into())),
        (None, [one]) => Err(format!(
            "the storage has data of {name} already. After a restore that is the newer; after an export or a failed import, the older. `--adopt {one}` gives the claim \
             that data. To copy anew, delete the directory {one} on the storage first")),
        (None, []) if view.has_volume || view.has_saved_source => Ok(Way::Copy),
        (None, []) => Err(format!("the PersistentVolume {} of {name} does not exist. Create it again", claim.volume)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use State::*;

    fn way(found: &[(&str, State)], has_volume: bool, adopt: Option<&str>) -> Option<Way> {
        let claim = &Claim {
            namespace: "shop".into(),
            name: "db".into(),
            volume: "own".into(),
            ..Claim::default()
        };
        let entry = |&(volume, state): &(&str, State)| Entry {
            claim: "shop/db".into(),
            volume: volume.into(),
            state,
            ..Entry::default()
        };
        let entries: &Vec<_> = &found.iter().map(entry).collect();
        decide(&View {
            claim,
            has_volume,
            has_saved_source: true,
            entries,
            adopt,
        })
        .ok()
    }

    #[test]
    fn data_that_pods_may_have_written_is_neither_overwritten_nor_chosen_unasked() {
        let replace = Some(Way::Replace("own".into()));
        assert_eq!(way(&[("own", NoVolume)], true, None), None);
        assert_eq!(way(&[("own", NoVolume)], true, Some("own")), replace);
        assert_eq!(way(&[("own", NoVolume)], false, None), replace);
        assert_eq!(way(&[("old", NoVolume)], false, None), None);
        assert_eq!(
            way(&[("own", Bound), ("old", NoVolume)], true, Some("old")),
            None
        );
        assert_eq!(
            way(&[("own", Bound), ("old", Released)], true, None),
            Some(Way::Done)
        );
    }

    #[test]
    fn half_a_copy_is_continued_and_never_adopted() {
        for has_volume in [false, true] {
            assert_eq!(
                way(&[("own", Importing)], has_volume, None),
                Some(Way::Copy)
            );
            assert_eq!(way(&[("own", Importing)], has_volume, Some("own")), None);
        }
    }

    #[test]
    fn a_claim_without_data_gets_the_one_directory_of_its_name_or_the_chosen_one() {
        let rename = Some(Way::Rename("a".into(), "own".into()));
        for state in [Pending, NoData] {
            let all = [("own", state), ("a", NoVolume), ("b", NoVolume)];
            assert_eq!(way(&all[..1], true, None), None);
            assert_eq!(way(&all[..2], true, None), rename);
            assert_eq!(way(&all, true, None), None);
            assert_eq!(way(&all, true, Some("a")), rename);
        }
    }
}
