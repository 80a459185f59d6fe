//! Which claims a backup or a snapshot has to have.

use std::collections::{BTreeMap, BTreeSet};

use two_node_ha_kube::{Api, ApiError, claim, claim_template};
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::backup::Mode;
use two_node_ha_planner::claims::listing::{Entry, RESTORING, State};

use crate::manifest::{Manifest, Saved};

pub fn is_backed_up(claim: &Claim) -> bool {
    !claim.is_scratch && claim.backup != Some(Mode::Off)
}

/// A claim that has lost its data, or waits for it, is missing: a backup without it must not push out one that has it.
pub fn select(
    api: &dyn Api,
    entries: &[Entry],
    root: &str,
    is_meant: &dyn Fn(&Claim) -> bool,
) -> Result<Manifest, ApiError> {
    let (volumes, mut templates, mut manifest) = (
        claim::list_volumes(api)?,
        claim_template::list(api)?,
        Manifest::default(),
    );
    let volumes: BTreeMap<_, _> = volumes.iter().map(|one| (&one.name, one)).collect();
    let directories: BTreeMap<_, _> = entries.iter().map(|one| (&*one.volume, one)).collect();
    let waiting: BTreeSet<_> = entries
        .iter()
        .filter(|one| one.state == State::NoVolume || one.volume.starts_with(RESTORING))
        .map(|one| &one.claim)
        .collect();
    for claim in claim::list(api)?.iter().filter(|one| is_meant(one)) {
        let (name, volume) = (
            claim.full_name(),
            volumes
                .get(&claim.volume)
                .filter(|one| one.claim_uid == claim.uid),
        );
        match volume.and_then(|one| directories.get(one.directory(root)?)) {
            Some(Entry {
                content: Some(content),
                volume,
                size,
                ..
            }) => manifest.claims.push(Saved {
                claim: name,
                volume: volume.clone(),
                size: *size,
                needs: content.choose_size(),
                frozen: claim.backup != Some(Mode::Live),
                template: templates.remove(&claim.uid).unwrap_or_default(),
                ..Saved::default()
            }),
            own if own.is_some_and(|one| one.state != State::Pending)
                || volume.is_none() && waiting.contains(&name) =>
            {
                manifest.missing.insert(
                    name,
                    "it has no data or no volume: see `two-node-ha claims list`".into(),
                );
            }
            _ => {}
        }
    }
    Ok(manifest)
}
