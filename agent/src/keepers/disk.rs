//! The keeper of a backing device. It sleeps until udev or DRBD reports something.

pub mod device;

use std::time::Duration;

use two_node_ha_command::{Call, describe_error, succeed};
use two_node_ha_config::Volume;
use two_node_ha_copies::unconfirmed::is_only_current_copy;
use two_node_ha_copies::{generation_on, lead};
use two_node_ha_drbd::lead::{Lead, Sides};
use two_node_ha_drbd::{DiskState, Generation, Resource, State};
use two_node_ha_host::{backing_disk, lock};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::disk::{
    AGAIN, Distrust, Place, Record, Seen, Step, View, decide,
};
use two_node_ha_planner::keepers::stall::Stall;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

const COMMAND: Duration = Duration::from_secs(120);

#[derive(Debug, Default)]
pub struct Disk {
    record: Option<Record>,
    saved: Option<Record>,
    has_looked: bool,
    failures: Vec<String>,
}

impl Disk {
    pub fn new(paths: &Paths, volume: &Volume) -> Self {
        let saved = backing_disk::read(paths, volume);
        Self {
            record: saved.clone(),
            saved,
            ..Self::default()
        }
    }
}

impl Keeper for Disk {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Disk;
    const READS: &[Source] = &[Source::OWN_DRBD, Source::Devices];
    const PAUSE: Duration = AGAIN;
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let (volume, state) = (&cx.config.volume, ask_drbd(cx)?);
        let drbd = state.resource(&volume.resource);
        let is_on_probation = matches!(cx.board.stall(volume.kind()), Some(Stall::Detached(_)));
        let seen = match ((cx.outside.find_device)(cx.paths, volume), drbd) {
            (None, _) => Seen::Nothing,
            (Some(found), None) => Seen::Idle(found.disk),
            (Some(found), Some(drbd)) if found.is_held && has_disk(drbd) => Seen::InUse(found.disk),
            (Some(found), Some(_)) if is_on_probation => Seen::Idle(found.disk),
            (Some(found), Some(_)) => Seen::Unused(found.disk),
        };
        let has_looked = std::mem::replace(&mut self.has_looked, true);
        self.record = self
            .record
            .take()
            .or(matches!(seen, Seen::InUse(_)).then(Record::default));
        if let Some(record) = &mut self.record {
            let (was_lost, path) = (record.is_lost(), cx.paths.at(volume.backing.path()));
            record.follow(seen, cx.now.as_secs(), || {
                generation_on(&path).map(|found| found.device)
            });
            if !has_looked && !was_lost && record.is_lost() {
                record.distrust.get_or_insert(Distrust::Unwatched);
            }
        }
        let can_be_filled = drbd.is_some_and(can_be_filled);
        let is_missed = drbd.is_some_and(|drbd| is_missed(drbd, cx));
        let may_attach = self.record.as_ref().is_some_and(Record::may_attach);
        if !(may_attach && (can_be_filled || is_missed)) {
            self.failures.clear();
        }
        Ok(View {
            volume: volume.clone(),
            record: self.record.clone(),
            is_saved: self.record == self.saved,
            can_be_filled,
            is_missed,
            claims_newest: may_attach && claims_newest(cx),
            is_pair_locked: lock::is_held(&cx.paths.pair_lock()).unwrap_or(true),
            failures: self.failures.clone(),
        })
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let (paths, volume) = (cx.paths, &cx.config.volume);
        let Some(record) = &mut self.record else {
            return Ok(());
        };
        match step {
            Step::Save => {
                // Also if it fails: a full `/run` must not keep the disk away.
                self.saved = Some(record.clone());
                backing_disk::write(record, paths, volume)
                    .map_err(Error::io("writing", &paths.backing_disk(volume)))?;
            }
            Step::Attach | Step::AttachAsItIs => {
                let _lock = lock_pair(paths)?;
                attach(record, *step == Step::Attach, cx)
                    .inspect_err(|error| self.failures.push(error.to_string()))?;
                // If DRBD drops it before the next look, that is an error of the disk.
                record.place = Place::Dropped(cx.now.as_secs());
            }
            Step::GiveUp(why) => record.distrust = Some(Distrust::NotAttached(why.clone())),
        }
        Ok(())
    }
}

/// Keeps commands such as `replace` from the disk.
pub(super) fn lock_pair(paths: &Paths) -> Result<lock::Lock, Error> {
    let file = paths.pair_lock();
    let lock = lock::take(paths, &file).map_err(Error::io("locking", &file))?;
    lock.map_err(|other| Error::guard(format!("{other} is changing the pair")))
}

pub(super) fn ask_drbd(cx: &Context<'_>) -> Result<State, Error> {
    cx.read_drbd()
        .map_err(|error| Error::local(describe_error(&error)))
}

fn attach(record: &Record, invalidates: bool, cx: &Context<'_>) -> Result<(), Error> {
    let (volume, state) = (&cx.config.volume, ask_drbd(cx)?);
    let is_due = |drbd: &Resource| match invalidates {
        true => can_be_filled(drbd) && !is_ahead(cx) && !claims_newest(cx),
        false => is_missed(drbd, cx),
    };
    if !state.resource(&volume.resource).is_some_and(is_due) {
        return Err(Error::guard(
            "DRBD has a disk again, or has lost the good copy",
        ));
    }
    let format = if state.generation() == Some(Generation::V9) {
        "v09"
    } else {
        "v08"
    };
    let (minor, disk) = (
        volume.minor.to_string(),
        volume.backing.path().to_string_lossy(),
    );
    let metadata =
        |verb| Call::new("drbdmeta", COMMAND).args([&minor, format, &disk, "internal", verb]);
    let attach = Call::new("drbdadm", COMMAND).args(["attach", &volume.resource]);
    let emptying = invalidates.then(|| [metadata("apply-al"), metadata("invalidate")]);
    for call in emptying.into_iter().flatten().chain([attach]) {
        if (cx.outside.find_device)(cx.paths, volume).is_none_or(|found| found.disk != record.disk)
        {
            return Err(Error::guard(format!("{disk} has changed before `{call}`")));
        }
        succeed(cx.outside.runner, &call).map_err(Error::local)?;
    }
    Ok(())
}

pub(super) fn has_disk(drbd: &Resource) -> bool {
    use DiskState::{Consistent, Inconsistent, Outdated, UpToDate};
    drbd.volumes
        .iter()
        .any(|one| matches!(one.disk, Inconsistent | Outdated | Consistent | UpToDate))
}

pub(super) fn is_diskless(drbd: &Resource) -> bool {
    drbd.volumes
        .iter()
        .all(|one| one.disk == DiskState::Diskless)
}

pub(super) fn can_be_filled(drbd: &Resource) -> bool {
    is_diskless(drbd) && drbd.peer_uptodate() && !drbd.suspended
}

/// A primary's file system has had errors, and must be unmounted first.
fn is_missed(drbd: &Resource, cx: &Context<'_>) -> bool {
    let sides = Sides::of(drbd);
    let is_only_copy =
        sides.is_connected && matches!(sides.peer, DiskState::Diskless | DiskState::Inconsistent);
    let lead = cx.board.lead_view(cx.config.volume.kind());
    let may_be_newest = is_ahead(cx) || lead.is_some_and(|lead| lead.is_undecided());
    is_diskless(drbd) && !drbd.is_primary() && (is_only_copy || may_be_newest)
}

pub(super) fn is_ahead(cx: &Context<'_>) -> bool {
    lead::read(&cx.paths.lead()).is_some_and(Lead::is_ahead)
}

fn claims_newest(cx: &Context<'_>) -> bool {
    let disk = cx.paths.at(cx.config.volume.backing.path());
    (cx.config.peer_node()).is_some_and(|peer| is_only_current_copy(&disk, peer.id))
}

#[cfg(test)]
mod tests;
