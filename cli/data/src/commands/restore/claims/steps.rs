//! The steps, each of which may be interrupted.

use std::collections::BTreeSet;
use std::path::Path;

use two_node_ha_config::Storage;
use two_node_ha_kube::claim;
use two_node_ha_kube::source;
use two_node_ha_kube::survey::Survey;
use two_node_ha_node::{claim_data, claims_root};
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::backup::Mode;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_repository::fill::Quota;
use two_node_ha_repository::manifest::Saved;
use two_node_ha_site::workloads::claim_pods::ClaimPods;
use two_node_ha_site::workloads::drain::retried;

use super::error::Error;
use super::wanted::{Place, Wanted, name_keeper};

type Fill<'a> = &'a dyn Fn(&Saved, &Path) -> Result<(), two_node_ha_repository::Error>;

pub struct Restore<'a> {
    pub storage: &'a Storage,
    pub pods: ClaimPods<'a>,
    /// Asks this node's agent.
    pub order: &'a dyn Fn(ClaimsOrder) -> Result<Vec<Entry>, Error>,
    /// Fetches and compares the files of a claim.
    pub fill: Fill<'a>,
    pub wanted: &'a [Wanted<'a>],
    /// Whether these are all claims of the backup.
    pub is_all: bool,
}

impl Restore<'_> {
    fn look(&self) -> Result<(Survey, Vec<Entry>), Error> {
        Ok((
            retried(|| Survey::read_beside(self.pods.api, Vec::new()))?,
            (self.order)(ClaimsOrder::Look)?,
        ))
    }

    /// Changes nothing.
    pub fn check(&self) -> Result<(), Error> {
        self.admit(true).map(drop)
    }

    /// Creates the claims that are gone. Returns those that can be restored: of a whole site, one without data
    /// holds up no other. One with data does, or its pod would start on claims of two different days.
    fn admit(&self, dry_run: bool) -> Result<Vec<&Wanted<'_>>, Error> {
        let ((survey, entries), mut admitted, mut directories) =
            (self.look()?, Vec::new(), BTreeSet::new());
        for one in self.wanted {
            let found = one
                .locate(self.storage, &survey, &entries)
                .and_then(|place| match place {
                    None => Ok(one.create_claim(self.pods.api, self.storage, dry_run)?),
                    Some(place) => directories
                        .insert(place.directory)
                        .then_some(())
                        .ok_or_else(|| {
                            Error::Refused("it has the directory of another claim".into())
                        }),
                });
            let has_data = entries
                .iter()
                .any(|own| own.claim == one.name && own.state == State::Bound);
            match found {
                Ok(()) => admitted.push(one),
                Err(why) if self.is_all && !has_data => {
                    errln!("warning: {} is left out: {why}", one.name)
                }
                Err(why) => return Err(why),
            }
        }
        Ok(admitted)
    }

    /// The claims that were left out, and of a whole site those without data.
    pub fn list_unrestored(&self) -> Result<BTreeSet<String>, Error> {
        let is_left = |own: &Entry| {
            self.is_all && own.state == State::NoData
                || self
                    .wanted
                    .iter()
                    .any(|one| one.name_fetched() == own.volume)
        };
        Ok((self.order)(ClaimsOrder::Look)?
            .into_iter()
            .filter(is_left)
            .map(|own| own.claim)
            .collect())
    }

    /// The room that the claims keep is reserved before the first file. Data that is replaced shrinks to what it has, and leaves
    /// the rest of its size to the new. What a claim needs only while it is fetched, it gives back for the next.
    pub fn fetch(&self) -> Result<(), Error> {
        let entries = (self.order)(ClaimsOrder::Look)?;
        let is_fetched = |one: &Wanted<'_>| {
            entries
                .iter()
                .any(|own| own.volume == one.name_fetched() && own.state == State::NoVolume)
        };
        let left: Vec<_> = self.wanted.iter().filter(|one| !is_fetched(one)).collect();
        let advice = if left.len() < self.wanted.len() {
            ". --claim alone finishes one that `two-node-ha status` has as being restored"
        } else {
            ""
        };
        let reserve = |one: &Wanted<'_>, size| {
            let (volume, claim) = (one.name_fetched(), one.name.clone());
            let reserved = (self.order)(ClaimsOrder::Reserve {
                volume,
                claim,
                size,
            });
            reserved.map_err(|why| {
                Error::Refused(format!("making room for {}: {why}{advice}", one.name))
            })
        };
        let mut sizes = Vec::new();
        for one in &left {
            let old = entries.iter().find(|own| {
                own.claim == one.name
                    && own.state == State::Bound
                    && (!self.is_all || own.volume == one.saved.volume)
            });
            let more = old.and_then(|old| {
                Some(
                    old.content
                        .as_ref()?
                        .choose_size()
                        .saturating_add(one.saved.size.saturating_sub(old.size)),
                )
            });
            let size = more.unwrap_or(one.saved.size).max(one.saved.needs);
            reserve(one, size)?;
            sizes.push(size);
        }
        for (one, size) in left.into_iter().zip(sizes) {
            let Quota { ample, least } = one.quota;
            if ample > size {
                reserve(one, ample).or_else(|_| reserve(one, least))?;
            }
            outln!("fetching and comparing the files of {}", one.saved.claim);
            let volume = one.name_fetched();
            (self.fill)(
                one.saved,
                &claim_data(&self.storage.volume.mount_point, &volume),
            )?;
            (self.order)(ClaimsOrder::Complete(volume.clone()))?;
            if ample > size {
                (self.order)(ClaimsOrder::Resize { volume, size })?;
            }
        }
        Ok(())
    }

    /// Returns what there was before the pods ended.
    pub fn replace(&self) -> Result<Survey, Error> {
        let api = self.pods.api;
        let admitted = self.admit(false)?;
        let ((survey, entries), mut places, mut removed) =
            (self.look()?, Vec::new(), BTreeSet::new());
        for one in &admitted {
            let place = one.locate(self.storage, &survey, &entries)?;
            places.push((
                one,
                place.ok_or_else(|| {
                    Error::Refused(format!("the claim {} has just been deleted", one.name))
                })?,
            ));
        }
        for (one, place) in places.iter().filter(|(_, place)| place.old.is_some()) {
            removed.insert(&one.name);
            retried(|| source::set_aside(api, place.claim))?;
        }
        if !survey
            .list_users(places.iter().map(|(_, place)| place.claim))
            .is_empty()
        {
            outln!("ending the pods");
        }
        // Without data a pod has never started, but a restored datastore may call it ready.
        let names: BTreeSet<_> = admitted.iter().map(|one| &one.name).collect();
        self.pods.end(|pod| {
            pod.list_claims().any(|claim| {
                removed.contains(&claim) || names.contains(&claim) && pod.has_controller()
            })
        })?;
        for (one, place) in &places {
            self.prepare_place(one, place, one.name_kept(&entries))?;
        }
        if self.is_all {
            self.provide_empty(&survey, &entries)?;
        }
        for (one, place) in places {
            (self.order)(ClaimsOrder::Adopt {
                from: one.name_fetched(),
                to: place.directory,
                claim: one.name.clone(),
            })?;
        }
        Ok(survey)
    }

    /// Leaves the claim with a volume whose directory is missing.
    fn prepare_place(
        &self,
        one: &Wanted<'_>,
        place: &Place<'_>,
        kept: String,
    ) -> Result<(), Error> {
        let (
            api,
            point,
            Place {
                claim, directory, ..
            },
        ) = (self.pods.api, &self.storage.volume.mount_point, place);
        let size = one
            .saved
            .size
            .max(claim.granted.unwrap_or(0))
            .max(place.old.map_or(0, |old| old.size));
        (self.order)(ClaimsOrder::Resize {
            volume: one.name_fetched(),
            size,
        })?;
        if place.old.is_some() {
            (self.order)(ClaimsOrder::Adopt {
                from: directory.clone(),
                to: kept.clone(),
                claim: one.name.clone(),
            })?;
            (self.order)(ClaimsOrder::Adopt {
                from: kept.clone(),
                to: kept.clone(),
                claim: name_keeper(&one.name),
            })?;
            (self.order)(ClaimsOrder::Resize {
                volume: kept,
                size: 0,
            })?;
        }
        if claim.waits || retried(|| source::bring_back(api, claim))? || place.has_volume {
            return Ok(());
        }
        outln!(
            "{} gets a new PersistentVolume, with the policy Retain",
            one.name
        );
        let classed = Claim {
            class: self.storage.class.clone(),
            ..Claim::clone(claim)
        };
        let path = claim_data(point, directory);
        Ok(claim::create_volume(
            api,
            &classed,
            (directory, size),
            &path,
            false,
        )?)
    }

    /// For the claims that no backup is meant to have, unless data of their name is there.
    fn provide_empty(&self, survey: &Survey, entries: &[Entry]) -> Result<(), Error> {
        for claim in survey
            .claims
            .iter()
            .filter(|one| one.is_scratch || one.backup == Some(Mode::Off))
        {
            let name = claim.full_name();
            if let [
                own @ Entry {
                    state: State::NoData,
                    ..
                },
            ] = Vec::from_iter(entries.iter().filter(|one| one.claim == name))[..]
            {
                begin_empty(self.order, own)?;
            }
        }
        Ok(())
    }

    /// The directories from before, each with the name of its claim. The oldest of a claim comes first.
    pub fn list_kept(&self) -> Result<Vec<(&str, Entry)>, Error> {
        let find = |entry: Entry| {
            Some((
                &*self.wanted.iter().find(|one| one.has_left(&entry))?.name,
                entry,
            ))
        };
        Ok((self.order)(ClaimsOrder::Look)?
            .into_iter()
            .filter_map(find)
            .collect())
    }

    pub fn show_kept(&self) -> Result<(), Error> {
        let root = claims_root(&self.storage.volume.mount_point);
        for (claim, kept) in self.list_kept()? {
            outln!(
                "what {claim} had is kept. Once it is not needed: rm -r {}",
                root.join(kept.volume).display()
            );
        }
        Ok(())
    }

    pub fn start(&self, before: &Survey) -> Result<(), Error> {
        for claim in before
            .claims
            .iter()
            .filter(|claim| self.wanted.iter().any(|one| one.name == claim.full_name()))
        {
            outln!("waiting for {} and its pods", claim.full_name());
            self.pods.start_successors(claim, before)?;
        }
        Ok(())
    }
}

/// Gives a claim without data, which no backup is meant to have, an empty directory.
pub fn begin_empty(
    order: &dyn Fn(ClaimsOrder) -> Result<Vec<Entry>, Error>,
    Entry {
        claim,
        volume,
        size,
        ..
    }: &Entry,
) -> Result<(), Error> {
    outln!("{claim} is left out of backups, and begins empty");
    order(ClaimsOrder::Reserve {
        volume: volume.clone(),
        claim: claim.clone(),
        size: *size,
    })?;
    order(ClaimsOrder::Complete(volume.clone())).map(drop)
}
