//! Making a copy by the best method that works on this node.

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Instant;

use nix::errno::Errno;
use two_node_ha_config::VolumeKind;
use two_node_ha_disk::effects::{self, Change};
use two_node_ha_disk::{self as disk, atomic};
use two_node_ha_node::clock;

use crate::error::{Error, Refused, io_error};
use crate::limits::{Limits, Progress, Share};
use crate::record::{CopyReason, Method, Record, VERSION};
use crate::source::Source;
use crate::space::Space;
use crate::store::{Copy, part};
use crate::{Copies, lvm, sparse, sys};

/// DRBD's state of the data being copied.
#[derive(Debug, Clone, Default)]
pub(crate) struct DrbdState {
    /// DRBD's name of the disk state.
    pub disk: Option<String>,
    /// Whether that state means consistent data.
    pub consistent: Option<bool>,
}

/// Why a copying method has made no copy.
enum MethodError {
    /// This file system or device does not support the method.
    Unsupported,
    /// The method is supported, but has failed.
    Failed(Refused),
}

impl Copies {
    /// Makes a copy of the current data, regardless of `hooks.copies`. The copy is complete and durable when this
    /// returns. Nothing else may write the backing data meanwhile: the resource must be secondary or down.
    ///
    /// # Errors
    /// Why there is no copy; all remains of it have been removed.
    pub fn make(
        &self,
        why: CopyReason,
        limits: Limits,
        progress: &mut dyn Progress,
    ) -> Result<Copy, Refused> {
        let _lock = self.lock(limits.until)?;
        // Ignore a failed cleanup: leftovers only waste space.
        let _ = self.clear(limits.of_program(Share::Quarter));
        self.make_locked(why, &DrbdState::default(), limits, progress)
    }

    pub(crate) fn make_locked(
        &self,
        why: CopyReason,
        state: &DrbdState,
        limits: Limits,
        progress: &mut dyn Progress,
    ) -> Result<Copy, Refused> {
        let began = Instant::now();
        let source = Source::open(&self.backing)?;
        let generation = source.generation();
        let now = clock::now();
        let name = self.new_name(now);
        let mut record = Record {
            format: VERSION,
            resource: self.resource.clone(),
            time: now,
            made: clock::text(now),
            why,
            method: Method::Sparse,
            backing: self.backing.clone(),
            size: source.size,
            disk_state: state.disk.clone(),
            consistent: state
                .consistent
                .or(generation.as_ref().map(|generation| generation.consistent)),
            generation,
            snapshot: None,
            checksum: None,
            took_ms: 0,
        };
        let made = self.copy_data(&name, &source, &mut record, limits, progress);
        let made = made.and_then(|()| {
            if !progress.is_unchanged() {
                return Err(Refused::Cancelled);
            }
            let took = began.elapsed().as_millis();
            record.took_ms = u64::try_from(took).unwrap_or(u64::MAX);
            Ok(self.finish(&name, &record)?)
        });
        if let Err(refused) = made {
            self.undo(&name, &record, limits);
            return Err(refused);
        }
        Ok(self.get(&name)?)
    }

    /// Copies the data. Leaves the image (or the snapshot and its record) under a temporary name.
    fn copy_data(
        &self,
        name: &str,
        source: &Source,
        record: &mut Record,
        limits: Limits,
        progress: &mut dyn Progress,
    ) -> Result<(), Refused> {
        let first = if source.device {
            self.snapshot(name, source, record, limits)
        } else {
            self.reflink(name, source, record, limits)
        };
        let before = match first {
            Ok(()) => return Ok(()),
            Err(MethodError::Unsupported) => None,
            Err(MethodError::Failed(refused)) => Some(refused),
        };
        if self.volume == VolumeKind::Storage && record.why == CopyReason::BeforeResync {
            return Err(before.unwrap_or(Refused::NoSnapshot));
        }
        match (self.sparse(name, source, record, limits, progress), before) {
            (Ok(()), _) => Ok(()),
            // Report the preferred method's error, because the administrator can fix its cause.
            (Err(Refused::Space { .. } | Refused::Slow { .. }), Some(before)) => Err(before),
            (Err(refused), _) => Err(refused),
        }
    }

    fn reflink(
        &self,
        name: &str,
        source: &Source,
        record: &mut Record,
        limits: Limits,
    ) -> Result<(), MethodError> {
        let path = part(&self.image_path(name));
        let failed = |doing| {
            let path = &path;
            move |error| MethodError::Failed(Refused::Failed(io_error(doing, path)(error)))
        };
        let file = effects::create_private(&path).map_err(failed("create"))?;
        let cloned = sys::match_nocow(&source.file, &file)
            .and_then(|()| effects::clone(&source.file, &file))
            .and_then(|()| effects::set_size(&file, source.size));
        if let Err(error) = cloned {
            disk::remove_file_if_there(&path).map_err(failed("remove"))?;
            return Err(match error.raw_os_error().map(Errno::from_raw) {
                // This file system, this pair of file systems or this pair of files does not support cloning.
                Some(
                    Errno::EOPNOTSUPP
                    | Errno::EXDEV
                    | Errno::EINVAL
                    | Errno::ENOTTY
                    | Errno::ENOSYS
                    | Errno::EPERM
                    | Errno::ETXTBSY,
                ) => MethodError::Unsupported,
                _ => failed("clone the backing file to")(error),
            });
        }
        // A reflink takes no space at first, but every later write to the backing file allocates a new block. Check
        // that all blocks would fit, or DRBD could get a write error.
        if let Err(refused) = self.ensure_space(source.allocated.min(source.size), record, limits) {
            disk::remove_file_if_there(&path).map_err(failed("remove"))?;
            return Err(MethodError::Failed(refused));
        }
        effects::sync(&file).map_err(failed("sync"))?;
        record.method = Method::Reflink;
        Ok(())
    }

    fn snapshot(
        &self,
        name: &str,
        source: &Source,
        record: &mut Record,
        limits: Limits,
    ) -> Result<(), MethodError> {
        if !lvm::is_volume(&self.root, source.rdev) {
            return Err(MethodError::Unsupported);
        }
        let failed = |error| MethodError::Failed(Refused::Failed(error));
        let runner = &*self.runner;
        let question = lvm::volume_query(source.rdev, limits.of_program(Share::Quarter));
        let answer = lvm::run(runner, &question);
        let volume = lvm::parse(&answer.map_err(failed)?).ok_or(MethodError::Unsupported)?;
        let needed = lvm::needed(&volume);
        if volume.free < needed {
            let space = Space {
                free: volume.free,
                reserve: 0,
            };
            return Err(MethodError::Failed(space.refusal(
                needed,
                Path::new(&volume.group),
                None,
            )));
        }
        record.method = Method::LvmSnapshot;
        record.snapshot = Some(format!("{}/{name}", volume.group));
        // The record is written before the snapshot is created, so that the snapshot's name survives a crash.
        let path = part(&self.record_path(name));
        let content = serde_json::to_vec(record).unwrap_or_default();
        atomic::replace(&path, &content)
            .map_err(|error| failed(io_error("write", &path)(error)))?;
        let call = lvm::snapshot_creation(&volume, name, limits.of_program(Share::Half));
        let made = effects::apply(Change::Other("take a snapshot of", &self.backing), || {
            Ok(lvm::run(runner, &call))
        });
        let made = made
            .map_err(io_error("snapshot", &self.backing))
            .and_then(|made| made);
        if let Err(error) = made {
            self.undo(name, record, limits);
            record.method = Method::Sparse;
            record.snapshot = None;
            return Err(failed(error));
        }
        Ok(())
    }

    fn sparse(
        &self,
        name: &str,
        source: &Source,
        record: &mut Record,
        limits: Limits,
        progress: &mut dyn Progress,
    ) -> Result<(), Refused> {
        let path = part(&self.image_path(name));
        self.ensure_space(
            data_size(source).map_err(io_error("look for data in", &self.backing))?,
            record,
            limits,
        )?;
        let file: File = effects::create_private(&path).map_err(io_error("create", &path))?;
        let digest = sparse::copy(source, &file, &path, &limits, progress)?;
        record.checksum = Some(digest.text());
        Ok(())
    }

    /// Makes sure that `needed` bytes can be written. If necessary, removes the older copies that this copy replaces
    /// anyway.
    fn ensure_space(&self, needed: u64, record: &Record, limits: Limits) -> Result<(), Refused> {
        let space = Space::of(&self.dir)?;
        if space.usable() >= needed {
            return Ok(());
        }
        let replaced = self.replaced_by(record)?;
        let more: u64 = replaced.iter().filter_map(|copy| copy.stored).sum();
        if space.usable().saturating_add(more) < needed {
            return Err(space.refusal(needed, &self.dir, self.volume.copies_key()));
        }
        for copy in &replaced {
            self.remove(copy, limits.of_program(Share::Quarter))?;
        }
        Ok(())
    }

    /// Gives the image and then the record their final names.
    fn finish(&self, name: &str, record: &Record) -> Result<(), Error> {
        let image = self.image_path(name);
        if record.method != Method::LvmSnapshot {
            effects::rename(&part(&image), &image).map_err(io_error("name", &image))?;
            // After a power cut the record must not have its final name without the image.
            disk::sync_directory(&self.dir).map_err(io_error("sync", &self.dir))?;
        }
        // For an LVM snapshot, the `.part` record already exists and is the only reference to the snapshot. Update it
        // atomically and then rename it, so that a crash always leaves one record.
        let path = self.record_path(name);
        let parts = part(&path);
        let content = serde_json::to_vec(record).unwrap_or_default();
        atomic::replace(&parts, &content)
            .and_then(|()| disk::rename(&parts, &path))
            .map_err(io_error("write", &path))
    }

    /// Removes the remains of a failed copy. The next call removes what cannot be removed now.
    fn undo(&self, name: &str, record: &Record, limits: Limits) {
        let image = self.image_path(name);
        let _ = disk::remove_file_if_there(&part(&image));
        let _ = disk::remove_file_if_there(&image);
        let parts = part(&self.record_path(name));
        let mut gone = true;
        if let Some(snapshot) = &record.snapshot {
            if self.snapshot_path(snapshot).exists() {
                gone = self
                    .remove_snapshot(name, snapshot, limits.of_program(Share::Quarter))
                    .is_ok();
            }
        }
        if gone {
            let _ = disk::remove_file_if_there(&parts);
        }
    }
}

/// Size of the data that may have to be copied, in bytes.
fn data_size(source: &Source) -> io::Result<u64> {
    let (mut at, mut size) = (0, 0_u64);
    while let Some((begin, end)) = source.data(at)? {
        size = size.saturating_add(end.saturating_sub(begin));
        // The position must advance even if the file system reports nonsense.
        at = end.max(at.saturating_add(1));
    }
    Ok(size)
}
