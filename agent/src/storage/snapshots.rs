//! Admits and deletes the snapshots of claims, so that they take no room that a claim is promised (V7). Commands clone their files.

use two_node_ha_config::{Storage, rounded_size};
use two_node_ha_host::claim_snapshots::{Snapshots, is_name};
use two_node_ha_node::clock;
use two_node_ha_planner::claims::backup::Mode;
use two_node_ha_planner::claims::listing::{Entry, State};
use two_node_ha_planner::claims::snapshots::{
    Snapshot, choose_victims, find_latest, is_due, list_expired, sum,
};
use two_node_ha_planner::claims::{Chore, View};
use two_node_ha_planner::condition::{Condition, Kind};

use super::raise_for;

pub const SNAPSHOT_FAILED: Kind =
    Kind::warning("snapshot-failed", "A snapshot or a clone has failed");

pub struct Keeping<'a> {
    pub storage: &'a Storage,
    pub view: &'a View,
}

impl Keeping<'_> {
    fn store(&self) -> Snapshots<'_> {
        Snapshots(&self.storage.volume.mount_point)
    }

    pub fn check(&self, damaged: &[String]) -> Vec<Condition> {
        let latest = find_latest(&self.view.snapshots)
            .filter(|_| self.storage.snapshot_schedule.period().is_some());
        let lack = sum(&self.view.snapshots).saturating_sub(self.view.unpromised);
        let found = [
            (lack > 0 && !self.view.is_cloning && !self.view.is_restoring()).then(|| {
                Kind::warning("storage-overpromised", "A snapshot or a clone has failed")
                    .raise(format!("claims may find the storage full: snapshots take {} of the room that claims are promised", rounded_size(lack)))
                    .with_remedy("`two-node-ha snapshots list`, and delete some")
            }),
            raise_for(
                SNAPSHOT_FAILED,
                "the last snapshot of the schedule lacks claims",
                latest.map_or(&[], |one| &one.missing),
                "`two-node-ha snapshots take CLAIM` says why",
            ),
            raise_for(
                Kind::warning("snapshot-damaged", "A snapshot or a clone has failed"),
                "the records of these snapshots cannot be read, so their room is not counted",
                damaged,
                "`two-node-ha snapshots delete NAME`",
            ),
        ];
        found.into_iter().flatten().collect()
    }

    /// Deletes what a killed command has left, and returns the snapshot that is due. Claims may have been promised too much: by
    /// the last release, which counts no snapshots, or because pods have written on during a rollback.
    pub fn tend(&self, entries: &[Entry]) -> Result<Option<Chore>, String> {
        if self.view.is_cloning {
            return Ok(None);
        }
        self.store()
            .discard_staged()
            .map_err(|why| why.to_string())?;
        if self.view.is_restoring() {
            return Ok(None);
        }
        let victims = choose_victims(&self.view.snapshots, self.view.unpromised, 0);
        self.delete_all(victims.unwrap_or_default(), "claims are promised its room")?;
        let is_bound = |name: String| {
            entries
                .iter()
                .any(|one| one.state == State::Bound && one.claim == name)
        };
        let has_claims = || {
            self.view.claims.iter().any(|one| {
                !one.is_scratch && one.backup != Some(Mode::Off) && is_bound(one.full_name())
            })
        };
        let period = self.storage.snapshot_schedule.period();
        Ok(
            (period.is_some_and(|period| is_due(&self.view.snapshots, period, clock::now()))
                && has_claims())
            .then_some(Chore::Snapshot),
        )
    }

    /// The newest whole snapshot of the schedule stays: the one that is to replace it may yet fail.
    pub fn make_room(&self, bytes: u64, may_delete: bool) -> Result<(), String> {
        self.store()
            .discard_staged()
            .map_err(|why| why.to_string())?;
        let (all, limit) = (
            &self.view.snapshots,
            self.view.unpromised.checked_sub(bytes),
        );
        let victims = limit.and_then(|limit| {
            choose_victims(
                all,
                limit,
                if may_delete && !self.view.is_restoring() {
                    1
                } else {
                    all.len()
                },
            )
        });
        match victims {
            Some(victims) => self.delete_all(victims, "a newer one needs its room"),
            None if bytes == 0 => Ok(()),
            None => Err(self.explain_shortage(bytes)),
        }
    }

    pub fn keep_staged(&self, has_room: bool) -> Result<(), String> {
        let (staged, listed) = self
            .store()
            .list_with_staged()
            .map_err(|why| why.to_string())?;
        let all = &listed.all;
        let limit = if has_room {
            u64::MAX
        } else {
            self.view.unpromised
        };
        let mut scheduled = all.iter().filter(|one| one.scheduled);
        let spared = match self.view.is_restoring() {
            true => all.len(),
            false => scheduled
                .position(|one| one.number == staged.number)
                .map_or(0, |at| at + 1),
        };
        let victims = choose_victims(all, limit, spared).ok_or_else(|| {
            self.explain_shortage(sum(all).saturating_sub(sum(&self.view.snapshots)))
        })?;
        self.delete_all(victims, "a newer one needs its room")?;
        self.store()
            .keep_staged(&staged.name)
            .map_err(|why| why.to_string())?;
        tracing::info!("the snapshot {} is taken", staged.name);
        let expired = list_expired(all, self.storage.snapshot_keep as usize).into_iter();
        expired
            .filter(|one| staged.scheduled && !victims.contains(one))
            .try_for_each(|one| {
                self.delete(&one.name, "storage.snapshot_keep newer ones are there")
            })
    }

    /// The oldest first.
    pub fn delete_all(&self, victims: &[Snapshot], why: &str) -> Result<(), String> {
        victims
            .iter()
            .rev()
            .try_for_each(|one| self.delete(&one.name, why))
    }

    pub fn delete(&self, name: &str, why: &str) -> Result<(), String> {
        is_name(name)
            .then_some(())
            .ok_or_else(|| format!("{name:?} is the name of no snapshot"))?;
        self.store().discard(name).map_err(|why| why.to_string())?;
        tracing::info!("the snapshot {name} is deleted: {why}");
        Ok(())
    }

    fn explain_shortage(&self, bytes: u64) -> String {
        let held = sum(&self.view.snapshots);
        format!(
            "it needs {}, and the storage has {} that belong to no claim and no snapshot. Snapshots take {}: see `two-node-ha snapshots list`. \
             Delete some, or grow the storage: two-node-ha-storage(7)",
            rounded_size(bytes),
            rounded_size(self.view.unpromised.saturating_sub(held)),
            rounded_size(held)
        )
    }
}
