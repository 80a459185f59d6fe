//! Which claims a backup copies together.

use std::collections::{BTreeMap, BTreeSet};

/// The annotation `two-node-ha/backup`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// All files as of one moment.
    Freeze,
    /// Each file as of its own moment.
    Live,
    /// Not at all.
    Off,
}

impl Mode {
    /// `None` if it is not valid.
    #[must_use]
    pub fn parse(annotation: Option<&str>) -> Option<Self> {
        match annotation
            .map(|text| text.trim().to_ascii_lowercase())
            .as_deref()
        {
            None | Some("freeze" | "on" | "true") => Some(Self::Freeze),
            Some("live") => Some(Self::Live),
            Some("off" | "false") => Some(Self::Off),
            Some(_) => None,
        }
    }
}

/// Splits the claims so that no pod has claims in two groups. Each of `pods` is the list of one pod's claims.
#[must_use]
pub fn group<'a>(mut claims: BTreeSet<&'a str>, pods: &[&[String]]) -> Vec<BTreeSet<&'a str>> {
    let mut neighbours = BTreeMap::<_, Vec<_>>::new();
    for own in pods {
        own.iter()
            .for_each(|claim| neighbours.entry(&**claim).or_default().push(*own));
    }
    let mut groups = Vec::new();
    while let Some(first) = claims.pop_first() {
        let (mut group, mut open) = (BTreeSet::new(), vec![first]);
        while let Some(claim) = open.pop() {
            group.insert(claim);
            open.extend(
                neighbours
                    .remove(claim)
                    .into_iter()
                    .flatten()
                    .flatten()
                    .filter_map(|other| claims.take(&**other)),
            );
        }
        groups.push(group);
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claims_go_together_through_any_chain_of_pods_but_not_through_a_claim_that_is_left_out() {
        let pods = [["a", "d"], ["b", "d"], ["b", "cache"], ["cache", "c"]]
            .map(|own| own.map(String::from));
        let groups = group(
            ["a", "b", "c", "d", "idle"].into(),
            &pods.each_ref().map(|own| &own[..]),
        );
        assert_eq!(
            groups,
            [["a", "b", "d"].into(), ["c"].into(), ["idle"].into()]
        );
    }
}
