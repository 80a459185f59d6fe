//! The steps of an import. [`two_node_ha_planner::claims::import`] says why each may be interrupted.

use two_node_ha_command::System;
use two_node_ha_config::rounded_size;
use two_node_ha_kube::claim;
use two_node_ha_node::claim_data;
use two_node_ha_planner::claims::Claim;
use two_node_ha_planner::claims::import::Way;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_protocol::storage::ClaimsOrder;
use two_node_ha_site::workloads::drain::retried;

use super::copy::Copy;
use super::error::Error;
use super::exchange::{Situation, Used, choose_size, measure};
use super::situation::Import;
use super::source::Remote;

impl Import<'_> {
    /// Both nodes are locked. `peer` is needed for files on the other one.
    pub fn run(&self, peer: Option<Remote<'_>>) -> Result<(), Error> {
        let (now, way) = self.decide()?;
        let (claim, name) = (&now.claim, now.claim.full_name());
        let adopt = |from: &String, to: &String| {
            (self.exchange.order)(ClaimsOrder::Adopt {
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
                .exchange
                .approve(&format!("{name} gets the data in {from}."))?
                .then(|| {
                    let now = self.recheck(claim, &way)?;
                    adopt(from, to).map(|_| now)
                })
                .transpose()?,
            Way::Replace(from) => self
                .exchange
                .approve(&format!(
                    "{name} gets the data in {from}, and its pods restart. Its old data is kept."
                ))?
                .then(|| {
                    let now = self.recheck(claim, &way)?;
                    let entries = adopt(from, &claim.volume)?;
                    let replaced = self
                        .exchange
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
        let used = measure(&mut copy).map_err(|why| first.warn(why))?;
        let amount =
            used.map(|(bytes, files)| format!(", {} in {files} files,", rounded_size(bytes)));
        if !self.exchange.approve(&format!(
            "{}{} is copied onto the storage, where {} gets {}.\nIts pods restart once, on {}, whatever their disruption budgets say. The old data is kept.",
            copy.source.show(), amount.unwrap_or_default(), claim.full_name(), rounded_size(choose_size(claim, used, self.args.size)), self.site.me.name,
        ))? {
            return Ok(None);
        }
        self.reserve(claim, used).map_err(|why| first.warn(why))?;
        let recheck = || {
            let now = self.recheck(claim, &Way::Copy)?;
            (self.locate(&now)? == (node, place.clone()))
                .then_some(now)
                .ok_or_else(moved)
        };
        let at_rest = |copy: &mut Copy<'_>| match used {
            None => self.reserve(claim, measure(copy)?),
            Some(_) => Ok(()),
        };
        let now = (self.exchange).copy(claim, &mut copy, used.is_some(), recheck, at_rest)?;
        let created = (self.exchange.order)(ClaimsOrder::Complete(claim.volume.clone()))
            .and_then(|entries| self.create_volume(claim, &entries));
        created
            .map(|()| Some(now))
            .map_err(|why| Error::Stopped(why.into()))
    }

    fn reserve(&self, claim: &Claim, used: Used) -> Result<(), Error> {
        let size = choose_size(claim, used, self.args.size);
        (self.exchange.order)(ClaimsOrder::Reserve {
            volume: claim.volume.clone(),
            claim: claim.full_name(),
            size,
        })
        .map(drop)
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
            self.exchange.api,
            &classed,
            (&claim.volume, size),
            &path,
            self.storage.deletes,
        )?)
    }

    fn finish(&self, before: &Situation) -> Result<(), Error> {
        let claim = &before.claim;
        outln!("starting the pods");
        self.exchange.start(before)?;
        outln!("{} is on the storage", claim.full_name());
        let saved = self.exchange.name_saved(claim);
        if self.exchange.read_volume(&saved)?.is_some() {
            outln!(
                "Its old data is kept, with the PersistentVolume {saved}: two-node-ha-storage(7) says how to delete it.\n\
                 No backup has its files yet: two-node-ha backup"
            );
        }
        Ok(())
    }

    pub fn cancel(&self) -> Result<(), Error> {
        let (name, entries) = (
            self.exchange.name_claim(),
            (self.exchange.order)(ClaimsOrder::Look)?,
        );
        let Some(half) = entries
            .iter()
            .find(|one| one.claim == name && one.state == State::Importing)
        else {
            return Err(Error::Refused(format!(
                "the storage has no unfinished copy of {name}. If its copy is complete, run this without --cancel"
            )));
        };
        if !self.exchange.approve(&format!(
            "The unfinished copy of {name} is deleted, and the claim keeps its old volume."
        ))? {
            return Ok(());
        }
        let now = self
            .exchange
            .look()?
            .filter(|now| now.claim.volume == half.volume);
        now.iter()
            .try_for_each(|now| retried(|| self.exchange.put_back(&now.claim)))?;
        (self.exchange.order)(ClaimsOrder::Abandon(half.volume.clone()))?;
        now.iter()
            .filter(|now| now.saved.is_some())
            .try_for_each(|now| self.exchange.start(now))?;
        outln!("the import of {name} is given up");
        Ok(())
    }
}
