//! After a backup: reads a part of the repository back, and deletes what is needless.

use std::path::Path;
use std::time::Duration;

use two_node_ha_node::clock;

use crate::catalog::{Backup, Catalog, Verified, list_expired};
use crate::error::Error;
use crate::locks::outwait;
use crate::program::Watch;
use crate::restic::Restic;
use crate::retention::select_kept;
use crate::sender::Sender;

/// After so many checks all data has been read.
const PARTS: u64 = 12;
/// The timer's random delay must not put a check off by a whole backup. In seconds.
const EARLY: u64 = 3600;
/// A lock is waited for, and is then a failure, once it has kept more backups than this from being deleted.
const BACKLOG: usize = 3;

pub struct Upkeep<'a> {
    pub restic: &'a Restic<'a>,
    pub settings: &'a two_node_ha_config::Backup,
    /// How long a lock is waited for.
    pub patience: Duration,
    pub watch: Watch<'a>,
}

impl Upkeep<'_> {
    /// A part that has failed is read again by each backup, until it passes.
    pub fn verify(&self, new: &mut Backup) -> Result<(), Error> {
        let age = clock::now().abs_diff(new.verified.at).saturating_add(EARLY);
        if self
            .settings
            .verify
            .period()
            .is_none_or(|period| age < period.as_secs())
        {
            return Ok(());
        }
        let part = format!("{}/{PARTS}", new.verified.count % PARTS + 1);
        (self.restic.say)(&format!(
            "checking the repository, and reading part {part} of its data"
        ));
        // A lock would keep every other site out. Without one, another's deletion can look like damage.
        let check = ["check", "--read-data-subset", &part, "--no-lock"];
        match self.call(&check) {
            Err(first @ Error::Program { .. }) => match self.call(&check[..3]) {
                Err(Error::Locked(_)) => Err(first),
                second => second,
            },
            first => first,
        }
        .map_err(|why| match why {
            Error::StorageLeft => why,
            _ => Error::Unverified(why.into()),
        })?;
        new.verified = Verified {
            count: new.verified.count.saturating_add(1),
            at: clock::now(),
        };
        Ok(())
    }

    /// `before` does not have the new backup yet.
    pub fn delete_expired(
        &self,
        sender: &Sender,
        before: &Catalog,
        new: &Backup,
    ) -> Result<(), Error> {
        if let Some(warning) = &before.warning {
            return Err(Error::Unlisted(warning.clone()));
        } else if self.settings.append_only {
            return Ok(());
        }
        let earlier = sender.list_own(before, new);
        let whole = earlier.clone().filter(|one| one.is_whole());
        // The new one does not know its snapshots.
        let whole = (new.missing == 0).then_some(new).into_iter().chain(whole);
        let kept = select_kept(whole.map(|one| &*one.name), self.settings);
        let mut expired = list_expired(earlier, new, self.settings.keep);
        expired.retain(|one| !kept.contains(&*one.name));
        let snapshots = expired
            .iter()
            .flat_map(|one| [&one.datastore_snapshot, &one.claims_snapshot]);
        let snapshots = Vec::from_iter(snapshots.flatten().map(String::as_str));
        if snapshots.is_empty() {
            return Ok(());
        }
        (self.restic.say)(&format!("deleting {} old snapshots", snapshots.len()));
        let is_late = expired.len() > BACKLOG;
        let wait = (
            if is_late {
                self.patience
            } else {
                Duration::ZERO
            },
            self.watch,
        );
        let forget = |some| outwait(self.restic, wait, || self.forget(some));
        let deleted = (snapshots.chunks(1000).try_for_each(forget))
            .and_then(|()| outwait(self.restic, wait, || self.call(&["prune", "--quiet"])));
        match deleted {
            Err(why @ Error::Locked(_)) if !is_late => {
                (self.restic.say)(&format!("deletions are left to the next backup, as {why}"));
                Ok(())
            }
            deleted => deleted,
        }
    }

    /// Some versions only warn if the server keeps a snapshot, and `--prune` would then delete its data all the same.
    fn forget(&self, snapshots: &[&str]) -> Result<(), Error> {
        let words = [&["forget", "--quiet"], snapshots].concat();
        let said = self
            .restic
            .run(&words, Path::new("/"), self.watch)?
            .list_complaints();
        match said.iter().any(|line| line.contains("unable to remove")) {
            true => Err(self.restic.explain("forget", &said)),
            false => Ok(()),
        }
    }

    fn call(&self, words: &[&str]) -> Result<(), Error> {
        self.restic.run(words, Path::new("/"), self.watch).map(drop)
    }
}
