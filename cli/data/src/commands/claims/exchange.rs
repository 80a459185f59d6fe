//! What an import and an export share: a claim's volume is copied, and replaced by another one of the same name.

use std::time::Duration;

use two_node_ha_kube::source::{self, Direction, Source};
use two_node_ha_kube::survey::Survey;
use two_node_ha_kube::{Api, ApiError, claim};
use two_node_ha_planner::claims::listing::Entry;
use two_node_ha_planner::claims::{BYTES_PER_FILE, Claim};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::confirm::confirmed;
use two_node_ha_site::workloads::claim_pods::ClaimPods;
use two_node_ha_site::workloads::drain::retried;

use super::copy::{Copy, Measure};
use super::error::{Error, refuse};

/// The bytes and the files that a copy will have.
pub type Used = Option<(u64, u64)>;

pub struct Exchange<'a> {
    pub direction: Direction,
    /// `[NAMESPACE/]NAME`
    pub typed: &'a str,
    pub yes: bool,
    pub dry_run: bool,
    pub api: &'a dyn Api,
    /// Asks this node's agent.
    pub order: &'a dyn Fn(ClaimsOrder) -> Result<Vec<Entry>, Error>,
    pub within: Duration,
}

pub struct Situation {
    pub survey: Survey,
    pub claim: Claim,
    /// The volume that the claim names.
    pub volume: Option<Source>,
    /// Its old volume, as an earlier run has saved it.
    pub saved: Option<Source>,
}

/// Also says what the copy will lack.
pub fn measure(copy: &mut Copy<'_>) -> Result<Used, Error> {
    let Some(Measure { room, unkept }) = copy.measure()? else {
        return Ok(None);
    };
    if let Some((what, files)) = unkept {
        errln!(
            "warning: the copy will LACK {what}. Files with such a thing, which only the old data keeps: {files}"
        );
    }
    Ok(Some((room.bytes, room.inodes)))
}

/// A plain directory has no size, so it may have outgrown its claim.
pub fn choose_size(claim: &Claim, used: Used, least: Option<u64>) -> u64 {
    let used = used.map_or(0, |(bytes, files)| {
        bytes.max(files.saturating_mul(BYTES_PER_FILE))
    });
    let needed = used
        .saturating_add(used / 4)
        .div_ceil(1 << 20)
        .saturating_mul(1 << 20);
    needed.max(claim.wanted).max(least.unwrap_or(0))
}

impl Situation {
    /// Fails if the claim or one of its pods would not outlast the end of the pods.
    pub fn require_restartable(&self) -> Result<(), Error> {
        let Self { survey, claim, .. } = self;
        let pods = survey.list_users([claim]);
        if claim.is_scratch {
            refuse("the claim ends with its pod. Name the new class in the pod's template instead")
        } else if !survey
            .volumes
            .iter()
            .any(|one| one.name == claim.volume && one.claim_uid == claim.uid)
        {
            refuse(format!(
                "{} is not bound to the claim: see `kubectl describe pvc`",
                claim.volume
            ))
        } else if let Some(pod) = pods
            .iter()
            .find(|pod| pod.replaced_by().is_none() && !pod.is_terminating())
        {
            refuse(format!(
                "no controller would start the pod {} again. Delete it first, and create it again afterwards",
                pod.name()
            ))
        } else {
            Ok(())
        }
    }

    /// Says so if a failure leaves the claim without a volume.
    pub fn warn(&self, why: Error) -> Error {
        match self.volume {
            Some(_) => why,
            None => Error::Stopped(why.into()),
        }
    }
}

impl Exchange<'_> {
    pub fn name_claim(&self) -> String {
        match self.typed.contains('/') {
            true => self.typed.into(),
            false => format!("default/{}", self.typed),
        }
    }

    pub fn name_saved(&self, claim: &Claim) -> String {
        self.direction.name_saved(claim)
    }

    pub fn read_volume(&self, name: &str) -> Result<Option<Source>, Error> {
        match name {
            "" => Ok(None),
            _ => Ok(retried(|| Source::read(self.api, name))?),
        }
    }

    /// `None` if there is no such claim.
    pub fn look(&self) -> Result<Option<Situation>, Error> {
        let (survey, name) = (retried(|| Survey::read(self.api))?, self.name_claim());
        let found = survey.claims.iter().find(|one| one.full_name() == name);
        let Some(claim) = found.cloned() else {
            return Ok(None);
        };
        Ok(Some(Situation {
            volume: self.read_volume(&claim.volume)?,
            saved: self.read_volume(&self.name_saved(&claim))?,
            claim,
            survey,
        }))
    }

    /// Returns `false` in a dry run.
    pub fn approve(&self, plan: &str) -> Result<bool, Error> {
        outln!("{plan}");
        confirmed(self.yes || self.dry_run, "Do this?", "nothing was done")
            .map_err(Error::Refused)?;
        Ok(!self.dry_run)
    }

    pub fn pods(&self) -> ClaimPods<'_> {
        ClaimPods {
            api: self.api,
            within: self.within,
        }
    }

    /// Copies while the pods run, if the source `is_readable` then. Calls `recheck`, ends the pods, calls `at_rest`, and
    /// completes the copy. The claim has no volume then, and after a failure its old one. Returns what `recheck` has seen.
    pub fn copy(
        &self,
        claim: &Claim,
        copy: &mut Copy<'_>,
        is_readable: bool,
        recheck: impl FnOnce() -> Result<Situation, Error>,
        at_rest: impl FnOnce(&mut Copy<'_>) -> Result<(), Error>,
    ) -> Result<Situation, Error> {
        let steps = || {
            if copy.source.is_live && is_readable {
                outln!(
                    "copying while the pods run{}",
                    match self.direction {
                        Direction::Import => "; `two-node-ha claims list` shows how far that is",
                        Direction::Export => "",
                    }
                );
                copy.transfer()?;
                outln!("comparing all files");
                copy.catch_up()?;
            }
            let now = recheck()?;
            copy.source.is_live = false;
            self.stop(&now, copy.source.node)?;
            outln!("copying and comparing what has changed");
            at_rest(copy)?;
            copy.finish()?;
            self.require_no_volume(claim)?;
            outln!("the copy is the same as its source");
            Ok(now)
        };
        steps().map_err(|why| self.undo(claim, why))
    }

    /// Takes the volume away, and then ends the pods that may have it.
    pub fn stop(&self, now: &Situation, node: &str) -> Result<(), Error> {
        let (api, claim) = (self.api, &now.claim);
        if let Some(volume) = &now.volume {
            let saved = self.name_saved(claim);
            outln!("saving the old volume as {saved}");
            retried(|| volume.save(api, &saved, claim, node))?;
            retried(|| source::remove(api, &claim.volume))?;
        }
        self.require_no_volume(claim)?;
        outln!("ending the pods");
        Ok((self.pods()).end(|pod| pod.list_claims().any(|one| one == claim.full_name()))?)
    }

    fn require_no_volume(&self, claim: &Claim) -> Result<(), Error> {
        match self.read_volume(&claim.volume)? {
            None => Ok(()),
            Some(_) => refuse(format!(
                "something has created the PersistentVolume {} again. If that is kept in Git or a chart, take it out there",
                claim.volume
            )),
        }
    }

    /// Waits until the claim is bound, and its pods run.
    pub fn start(&self, before: &Situation) -> Result<(), Error> {
        let (ending, others): (Vec<_>, Vec<_>) = before
            .survey
            .list_users([&before.claim])
            .into_iter()
            .partition(|pod| pod.is_terminating());
        let pods = if others.is_empty() && before.volume.is_none() {
            ending
        } else {
            others
        };
        Ok(self.pods().start(&before.claim, pods)?)
    }

    /// Lets the application go on after a failure.
    pub fn undo(&self, claim: &Claim, why: Error) -> Error {
        match retried(|| self.put_back(claim)) {
            Ok(()) => Error::NotExchanged(why.into()),
            Err(_) => Error::Stopped(why.into()),
        }
    }

    /// Only while no pod can have written to the copy.
    pub fn put_back(&self, claim: &Claim) -> Result<(), ApiError> {
        let Some(saved) = Source::read(self.api, &self.name_saved(claim))? else {
            return Ok(());
        };
        if Source::read(self.api, &claim.volume)?.is_none_or(|own| own.is_being_removed()) {
            source::remove(self.api, &claim.volume)?;
            saved.put_back(self.api, claim)?;
            outln!("the old volume is back");
        }
        claim::touch(self.api, claim)?;
        source::remove(self.api, &self.name_saved(claim))
    }
}
