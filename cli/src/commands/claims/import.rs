//! The steps of an import. [`two_node_ha_planner::claims::import`] says why each may be interrupted.

use two_node_ha_command::System;
use two_node_ha_config::rounded_size;
use two_node_ha_kube::source::{self, Source, name_saved};
use two_node_ha_kube::{ApiError, claim};
use two_node_ha_node::claim_data;
use two_node_ha_planner::claims::import::Way;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::claims::{BYTES_PER_FILE, Claim};
use two_node_ha_protocol::storage::ClaimsOrder;

use super::copy::{Copy, Measure};
use super::error::Error;
use super::situation::{Import, Situation};
use super::source::Remote;
use crate::commands::confirmed;
use crate::workloads::claim_pods::ClaimPods;
use crate::workloads::drain::retried;

/// Returns the bytes and the files that the copy will have, and says what it will lack.
fn measure(copy: &mut Copy<'_>) -> Result<Option<(u64, u64)>, Error> {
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

impl Import<'_> {
    /// Both nodes are locked. `peer` is needed for files on the other one.
    pub fn run(&self, peer: Option<Remote<'_>>) -> Result<(), Error> {
        let (now, way) = self.decide()?;
        let (claim, name) = (&now.claim, now.claim.full_name());
        let adopt = |from: &String, to: &String| {
            (self.order)(ClaimsOrder::Adopt {
                from: from.clone(),
                to: to.clone(),
                claim: name.clone(),
            })
        };
        let before = match &way {
            Way::Done => {
                outln!("{name} has its volume on the storage");
                (!self.args.options.dry_run)
                    .then(|| self.recheck(claim, &way))
                    .transpose()?
            }
            Way::Rename(from, to) => self
                .approve(&format!("{name} gets the data in {from}."))?
                .then(|| {
                    let now = self.recheck(claim, &way)?;
                    adopt(from, to).map(|_| now)
                })
                .transpose()?,
            Way::Replace(from) => self
                .approve(&format!(
                    "{name} gets the data in {from}, and its pods restart. Its old data is kept."
                ))?
                .then(|| {
                    let now = self.recheck(claim, &way)?;
                    let entries = adopt(from, &claim.volume)?;
                    let replaced = self
                        .stop(&now, "")
                        .and_then(|()| self.create_volume(claim, &entries));
                    replaced
                        .map(|()| now)
                        .map_err(|why| Error::Stopped(why.into()))
                })
                .transpose()?,
            Way::Copy => self.copy(&now, peer)?,
        };
        before.map_or(Ok(()), |before| self.finish(&before))
    }

    fn approve(&self, plan: &str) -> Result<bool, Error> {
        outln!("{plan}");
        let options = &self.args.options;
        confirmed(
            options.yes || options.dry_run,
            "Do this?",
            "nothing was done",
        )
        .map_err(Error::Refused)?;
        Ok(!options.dry_run)
    }

    /// The question and the first copy may have taken hours.
    fn recheck(&self, claim: &Claim, way: &Way) -> Result<Situation, Error> {
        match self.decide()? {
            (now, still) if still == *way && now.claim.uid == claim.uid => Ok(now),
            _ => Err(Error::Refused(
                "the claim has changed meanwhile. Run this again".into(),
            )),
        }
    }

    /// Returns what there was before the pods ended; `None` in a dry run.
    fn copy(
        &self,
        first: &Situation,
        peer: Option<Remote<'_>>,
    ) -> Result<Option<Situation>, Error> {
        let (claim, (node, place)) = (&first.claim, self.locate(first)?);
        let moved = || Error::Refused("the files have moved meanwhile. Run this again".into());
        let source = super::source::Source {
            runner: &System::new(),
            program: self.program.clone(),
            remote: (*node != self.site.me)
                .then(|| peer.ok_or_else(moved))
                .transpose()?,
            node: &node.name,
            place: &place,
            is_live: first.volume.is_some(),
        };
        let mut copy = Copy::new(
            source,
            claim_data(&self.storage.volume.mount_point, &claim.volume),
        );
        let warn = |why: Error| {
            if first.volume.is_some() {
                why
            } else {
                Error::Stopped(why.into())
            }
        };
        let used = measure(&mut copy).map_err(warn)?;
        let amount =
            used.map(|(bytes, files)| format!(", {} in {files} files,", rounded_size(bytes)));
        if !self.approve(&format!(
            "{}{} is copied onto the storage, where {} gets {}.\nIts pods restart once, on {}, whatever their disruption budgets say. The old data is kept.",
            copy.source.show(), amount.unwrap_or_default(), claim.full_name(), rounded_size(self.choose_size(claim, used)), self.site.me.name,
        ))? {
            return Ok(None);
        }
        self.reserve(claim, used).map_err(warn)?;
        let mut prepare = || {
            if copy.source.is_live && used.is_some() {
                outln!(
                    "copying while the pods run; `two-node-ha claims list` shows how far that is"
                );
                copy.transfer()?;
                outln!("comparing all files");
                copy.catch_up()?;
            }
            let now = self.recheck(claim, &Way::Copy)?;
            (self.locate(&now)? == (node, place.clone()))
                .then_some(now)
                .ok_or_else(moved)
        };
        let now = prepare().map_err(|why| self.undo(claim, why))?;
        copy.source.is_live = false;
        let mut finish = || {
            self.stop(&now, &node.name)?;
            outln!("copying and comparing what has changed");
            if used.is_none() {
                self.reserve(claim, measure(&mut copy)?)?;
            }
            copy.finish()?;
            self.require_no_volume(claim)
        };
        finish().map_err(|why| self.undo(claim, why))?;
        outln!("the copy is the same as its source");
        let created = (self.order)(ClaimsOrder::Complete(claim.volume.clone()))
            .and_then(|entries| self.create_volume(claim, &entries));
        created
            .map(|()| Some(now))
            .map_err(|why| Error::Stopped(why.into()))
    }

    /// A plain directory has no size, so it may have outgrown its claim.
    fn choose_size(&self, claim: &Claim, used: Option<(u64, u64)>) -> u64 {
        let used = used.map_or(0, |(bytes, files)| {
            bytes.max(files.saturating_mul(BYTES_PER_FILE))
        });
        let needed = used
            .saturating_add(used / 4)
            .div_ceil(1 << 20)
            .saturating_mul(1 << 20);
        needed.max(claim.wanted).max(self.args.size.unwrap_or(0))
    }

    fn reserve(&self, claim: &Claim, used: Option<(u64, u64)>) -> Result<(), Error> {
        let size = self.choose_size(claim, used);
        (self.order)(ClaimsOrder::Reserve {
            volume: claim.volume.clone(),
            claim: claim.full_name(),
            size,
        })
        .map(drop)
    }

    /// Takes the volume away, and then ends the pods that may have it.
    fn stop(&self, now: &Situation, node: &str) -> Result<(), Error> {
        let (api, claim) = (self.api, &now.claim);
        if let Some(volume) = &now.volume {
            outln!("saving the old volume as {}", name_saved(claim));
            retried(|| volume.save(api, claim, node))?;
            retried(|| source::remove(api, &claim.volume))?;
        }
        self.require_no_volume(claim)?;
        outln!("ending the pods");
        Ok(ClaimPods {
            api,
            within: self.within,
        }
        .end(|pod| pod.list_claims().any(|one| one == claim.full_name()))?)
    }

    fn require_no_volume(&self, claim: &Claim) -> Result<(), Error> {
        match retried(|| Source::read(self.api, &claim.volume))? {
            None => Ok(()),
            Some(_) => Err(Error::Refused(format!(
                "something has created the PersistentVolume {} again. If that is kept in Git or a chart, take it out there",
                claim.volume
            ))),
        }
    }

    fn create_volume(&self, claim: &Claim, entries: &[Entry]) -> Result<(), Error> {
        let size = entries
            .iter()
            .find(|one| one.volume == claim.volume)
            .map_or(claim.wanted, |own| own.size);
        let path = claim_data(&self.storage.volume.mount_point, &claim.volume);
        let classed = Claim {
            class: self.storage.class.clone(),
            ..claim.clone()
        };
        Ok(claim::create_volume(
            self.api,
            &classed,
            (&claim.volume, size),
            &path,
            self.storage.deletes,
        )?)
    }

    fn finish(&self, before: &Situation) -> Result<(), Error> {
        let claim = &before.claim;
        outln!("starting the pods");
        self.start(before)?;
        outln!("{} is on the storage", claim.full_name());
        if retried(|| Source::read(self.api, &name_saved(claim)))?.is_some() {
            outln!(
                "Its old data is kept, with the PersistentVolume {}: two-node-ha-storage(7) says how to delete it.\n\
                 An earlier backup would give the claim that data back, so make one now: two-node-ha backup",
                name_saved(claim)
            );
        }
        Ok(())
    }

    /// Waits until the claim is bound, and its pods run.
    fn start(&self, before: &Situation) -> Result<(), Error> {
        let (api, claim) = (self.api, &before.claim);
        let (ending, others): (Vec<_>, Vec<_>) = before
            .survey
            .list_users([claim])
            .into_iter()
            .partition(|pod| pod.is_terminating());
        let pods = if others.is_empty() && before.volume.is_none() {
            ending
        } else {
            others
        };
        Ok(ClaimPods {
            api,
            within: self.within,
        }
        .start(claim, pods)?)
    }

    /// Lets the application go on after a failure.
    fn undo(&self, claim: &Claim, why: Error) -> Error {
        match retried(|| self.put_back(claim)) {
            Ok(()) => Error::NotImported(why.into()),
            Err(_) => Error::Stopped(why.into()),
        }
    }

    /// Only while the copy is not complete.
    fn put_back(&self, claim: &Claim) -> Result<(), ApiError> {
        let Some(saved) = Source::read(self.api, &name_saved(claim))? else {
            return Ok(());
        };
        if Source::read(self.api, &claim.volume)?.is_none_or(|own| own.is_terminating()) {
            source::remove(self.api, &claim.volume)?;
            saved.put_back(self.api, claim)?;
            outln!("the old volume is back, with the policy Retain");
        }
        claim::touch(self.api, claim)?;
        source::remove(self.api, &name_saved(claim))
    }

    pub fn cancel(&self) -> Result<(), Error> {
        let (name, entries) = (self.name_claim(), (self.order)(ClaimsOrder::Look)?);
        let Some(half) = entries
            .iter()
            .find(|one| one.claim == name && one.state == State::Importing)
        else {
            return Err(Error::Refused(format!(
                "the storage has no unfinished copy of {name}. If its copy is complete, run this without --cancel"
            )));
        };
        if !self.approve(&format!(
            "The unfinished copy of {name} is deleted, and the claim keeps its old volume."
        ))? {
            return Ok(());
        }
        let now = self.look()?.filter(|now| now.claim.volume == half.volume);
        now.iter()
            .try_for_each(|now| retried(|| self.put_back(&now.claim)))?;
        (self.order)(ClaimsOrder::Abandon(half.volume.clone()))?;
        now.iter()
            .filter(|now| now.saved.is_some())
            .try_for_each(|now| self.start(now))?;
        outln!("the import of {name} is given up");
        Ok(())
    }
}
