//! Gives an unfinished restore up. It needs no repository, and may be interrupted: the fetched files go last.

use two_node_ha_config::Storage;
use two_node_ha_kube::claim;
use two_node_ha_kube::source;
use two_node_ha_kube::survey::Survey;
use two_node_ha_node::{claim_data, claims_root};
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::listing::{Entry, KEPT, RESTORING, State};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::workloads::claim_pods::ClaimPods;
use two_node_ha_site::workloads::drain::retried;

use super::error::Error;
use super::wanted::name_keeper;

pub struct Cancel<'a> {
    pub storage: &'a Storage,
    pub pods: ClaimPods<'a>,
    /// Asks this node's agent.
    pub order: &'a dyn Fn(ClaimsOrder) -> Result<Vec<Entry>, Error>,
}

/// What is undone for one claim.
pub struct Undoing {
    pub name: String,
    fetched: String,
    /// If it names a volume.
    claim: Option<Claim>,
    back: Option<Back>,
    /// Whether the restore has created the claim.
    is_new: bool,
}

/// The data from before, which the restore has taken from the claim.
struct Back {
    claim: Claim,
    from: Entry,
    /// The directory that the claim's volume has, or will have.
    to: String,
    has_volume: bool,
}

impl Undoing {
    pub fn describe(&self) -> String {
        let name = &self.name;
        let rest = match &self.back {
            Some(back) => format!(", and it gets its data in {} back", back.from.volume),
            None if self.is_new => {
                ". The restore has created that claim, which stays without data: delete it with kubectl".into()
            }
            None => ", and it stays as it is".into(),
        };
        format!("The files that were fetched for {name} are deleted{rest}.")
    }
}

impl Cancel<'_> {
    /// For these claims, or for all if none is named.
    pub fn plan(&self, names: &[String]) -> Result<Vec<Undoing>, Error> {
        let survey = retried(|| Survey::read_beside(self.pods.api, Vec::new()))?;
        let entries = (self.order)(ClaimsOrder::Look)?;
        let plan = |fetched: &Entry| {
            let digest = fetched.volume.strip_prefix(RESTORING)?;
            let claim = survey
                .claims
                .iter()
                .find(|one| one.full_name() == fetched.claim);
            let back = claim.filter(|_| fetched.state == State::NoVolume);
            let back = back.and_then(|claim| self.find_back(claim, digest, &survey, &entries));
            Some(Undoing {
                name: fetched.claim.clone(),
                fetched: fetched.volume.clone(),
                is_new: claim.is_some_and(|claim| {
                    claim.volume.ends_with(digest)
                        && entries
                            .iter()
                            .all(|one| one.volume != claim.volume || one.content.is_none())
                }),
                claim: claim
                    .filter(|one| !one.volume.is_empty() && !one.is_terminating)
                    .cloned(),
                back,
            })
        };
        let meant = entries
            .iter()
            .filter(|one| names.is_empty() || names.contains(&one.claim));
        match Vec::from_iter(meant.filter_map(plan)) {
            all if all.is_empty() => Err(Error::Refused(
                "the storage has no files of such an unfinished restore: see `two-node-ha claims list`".into(),
            )),
            all => require_unmixed(&all, &survey, &entries).map(|()| all),
        }
    }

    fn find_back(
        &self,
        claim: &Claim,
        digest: &str,
        survey: &Survey,
        entries: &[Entry],
    ) -> Option<Back> {
        let root = claims_root(&self.storage.volume.mount_point)
            .display()
            .to_string();
        let volume = survey.volumes.iter().find(|one| one.name == claim.volume);
        let to = volume.map_or(Some(&*claim.volume), |own| own.directory(&root))?;
        let is_kept = |one: &&Entry| one.volume.starts_with(KEPT) && one.volume.ends_with(digest);
        let in_place = entries
            .iter()
            .find(|one| one.volume == to && one.content.is_some());
        let from =
            in_place.or_else(|| entries.iter().filter(is_kept).max_by_key(|one| &one.volume))?;
        (from.state == State::NoVolume && !claim.waits).then(|| Back {
            claim: claim.clone(),
            from: from.clone(),
            to: to.into(),
            has_volume: volume.is_some(),
        })
    }

    pub fn carry_out(&self, all: &[Undoing]) -> Result<(), Error> {
        let api = self.pods.api;
        for Back {
            claim,
            from,
            to,
            has_volume,
        } in all.iter().filter_map(|one| one.back.as_ref())
        {
            // The room comes from the fetched files.
            let size = from.size.max(claim.granted.unwrap_or(claim.wanted));
            (self.order)(ClaimsOrder::Resize {
                volume: from.volume.clone(),
                size,
            })?;
            if from.volume != *to {
                (self.order)(ClaimsOrder::Adopt {
                    from: from.volume.clone(),
                    to: to.clone(),
                    claim: claim.full_name(),
                })?;
            }
            if !retried(|| source::bring_back(api, claim))? && !has_volume {
                let classed = Claim {
                    class: self.storage.class.clone(),
                    ..claim.clone()
                };
                let path = claim_data(&self.storage.volume.mount_point, to);
                claim::create_volume(api, &classed, (to, size), &path, false)?;
            }
            claim::touch(api, claim)?;
        }
        // A claim that still has its data may have a volume that is half removed.
        for claim in all.iter().filter_map(|one| one.claim.as_ref()) {
            retried(|| source::bring_back(api, claim))?;
        }
        all.iter()
            .try_for_each(|one| (self.order)(ClaimsOrder::Abandon(one.fetched.clone())).map(drop))
    }

    /// Waits for the pods of the claims that have got their data back.
    pub fn start(&self, all: &[Undoing]) -> Result<(), Error> {
        let survey = retried(|| Survey::read_beside(self.pods.api, Vec::new()))?;
        for Back { claim, .. } in all.iter().filter_map(|one| one.back.as_ref()) {
            outln!("waiting for {} and its pods", claim.full_name());
            self.pods.start_successors(claim, &survey)?;
        }
        Ok(())
    }
}

/// The last step of a restore gives one claim after the other its files. A pod must not start on claims of two different days.
fn require_unmixed(all: &[Undoing], survey: &Survey, entries: &[Entry]) -> Result<(), Error> {
    let is_ahead = |name: &String, has_left: bool| {
        // No claim gets the backup's files before each has left its own.
        let is_kept = |one: &Entry| has_left && one.claim == name_keeper(name);
        let is_fetched = |one: &Entry| one.claim == *name && one.volume.starts_with(RESTORING);
        all.iter().all(|one| one.name != *name)
            && entries.iter().any(|one| is_kept(one) || is_fetched(one))
    };
    for Back {
        claim, from, to, ..
    } in all.iter().filter_map(|one| one.back.as_ref())
    {
        let mut others = survey
            .list_users([claim])
            .into_iter()
            .flat_map(|pod| pod.list_claims());
        if let Some(other) = others.find(|name| is_ahead(name, from.volume != *to)) {
            return Err(Error::Refused(format!(
                "a pod has both {} and {other}, which is restored or being restored, and would start on data of two \
                 different days. Finish the restore by running it again, or give up without --claim. If \
                 {other}-before-restore in `two-node-ha claims list` is from an earlier restore, delete its directory first",
                claim.full_name()
            )));
        }
    }
    Ok(())
}
