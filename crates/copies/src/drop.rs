//! Removes protected copies, and the leftovers of interrupted operations.

use std::time::Duration;

use two_node_ha_disk as disk;
use two_node_ha_disk::effects::{self, Change};

use crate::error::{Error, io_error};
use crate::record::{CopyReason, Method, Record};
use crate::store::{Copy, part, read_record};
use crate::{Copies, lvm};

impl Copies {
    /// Removes a copy, also a damaged one.
    pub fn drop_copy(&self, name: &str) -> Result<(), Error> {
        let _lock = self.lock(None)?;
        match self.get(name) {
            Ok(copy) => self.remove(&copy, lvm::DEADLINE),
            Err(Error::Damaged { .. }) => {
                // An inactive LVM snapshot has no device node but still takes space, so always try to remove it. Ignore
                // a failure: the snapshot may be gone already.
                let record = read_record(&self.record_path(name)).ok();
                if let Some(snapshot) = record.and_then(|record| record.snapshot) {
                    let _ = self.remove_snapshot(name, &snapshot, lvm::DEADLINE);
                }
                for path in [self.record_path(name), self.image_path(name)] {
                    disk::remove_file_if_there(&path).map_err(io_error("remove", &path))?;
                }
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Removes the remains of interrupted operations.
    pub fn drop_leftovers(&self) -> Result<(), Error> {
        let _lock = self.lock(None)?;
        self.clear(lvm::DEADLINE)
    }

    /// The copies that are no longer needed after a resync.
    pub(crate) fn surplus(&self) -> Result<Vec<Copy>, Error> {
        self.exceeding(self.keep, self.keep > 0)
    }

    /// The old protected copies that `new` makes obsolete. They may be deleted early to make room for it.
    pub(crate) fn replaced_by(&self, new: &Record) -> Result<Vec<Copy>, Error> {
        if new.why != CopyReason::BeforeResync {
            return Ok(Vec::new());
        }
        let others = self.keep.saturating_sub(1);
        self.exceeding(others, others > 0 || new.consistent == Some(false))
    }

    /// All pre-resync copies except the newest `keep`. With `keep_consistent`, also spares the newest consistent one,
    /// however many copies of half-synchronised data are newer.
    fn exceeding(&self, keep: u32, keep_consistent: bool) -> Result<Vec<Copy>, Error> {
        let mut copies = self.list()?.copies;
        copies.retain(|copy| copy.record.why == CopyReason::BeforeResync);
        let keep = usize::try_from(keep).unwrap_or(usize::MAX);
        let kept = copies.split_off(copies.len().saturating_sub(keep));
        let consistent = |copy: &Copy| copy.record.consistent != Some(false);
        if keep_consistent && !kept.iter().any(consistent) {
            if let Some(newest) = copies.iter().rposition(consistent) {
                copies.remove(newest);
            }
        }
        Ok(copies)
    }

    /// Removes a copy. The record is removed first, so that every listed copy is complete.
    pub(crate) fn remove(&self, copy: &Copy, deadline: Duration) -> Result<(), Error> {
        let record = self.record_path(&copy.name);
        let sync = || disk::sync_directory(&self.dir).map_err(io_error("sync", &self.dir));
        if copy.record.method == Method::LvmSnapshot {
            // The record stays under a temporary name until the snapshot is removed, because only the record has the
            // snapshot's name.
            let parts = part(&record);
            effects::rename(&record, &parts).map_err(io_error("remove", &record))?;
            sync()?;
            let snapshot = copy.record.snapshot.as_deref().unwrap_or_default();
            if let Err(error) = self.remove_snapshot(&copy.name, snapshot, deadline) {
                // The snapshot may be in use. Restore the record, so that the copy is listed again.
                effects::rename(&parts, &record).map_err(io_error("rename", &parts))?;
                return Err(error);
            }
            disk::remove_file_if_there(&parts).map_err(io_error("remove", &parts))?;
            return sync();
        }
        disk::remove_file_if_there(&record).map_err(io_error("remove", &record))?;
        sync()?;
        disk::remove_file_if_there(&copy.path).map_err(io_error("remove", &copy.path))?;
        sync()
    }

    /// Removes the remains of interrupted operations. The caller holds the lock, so no other process is using them.
    pub(crate) fn clear(&self, deadline: Duration) -> Result<(), Error> {
        for path in self.list()?.leftovers {
            // A `.json.part` record may name a leftover LVM snapshot. The temporary files of `atomic::replace` add no
            // such information, and are just deleted.
            let name = path.file_name().and_then(|name| name.to_str());
            if let Some(name) = name.and_then(|name| name.strip_suffix(".json.part")) {
                let snapshot = read_record(&path).ok().and_then(|record| record.snapshot);
                if let Some(snapshot) = snapshot {
                    if self.snapshot_path(&snapshot).exists() {
                        self.remove_snapshot(name, &snapshot, deadline)?;
                    }
                }
            }
            disk::remove_file_if_there(&path).map_err(io_error("remove", &path))?;
        }
        Ok(())
    }

    /// Removes a copy's LVM snapshot. Refuses a logical volume that is not named after the copy, so that a bad record
    /// cannot delete unrelated data.
    pub(crate) fn remove_snapshot(
        &self,
        name: &str,
        snapshot: &str,
        deadline: Duration,
    ) -> Result<(), Error> {
        if snapshot.rsplit('/').next() != Some(name) {
            return Err(Error::Lvm(format!(
                "the record of {name} names {snapshot}, which is not a copy; it stays"
            )));
        }
        let path = self.snapshot_path(snapshot);
        let removal = lvm::snapshot_removal(snapshot, deadline);
        effects::apply(Change::Other("remove the snapshot", &path), || {
            Ok(lvm::run(&*self.runner, &removal))
        })
        .map_err(io_error("remove", &path))?
        .map(|_| ())
    }
}
