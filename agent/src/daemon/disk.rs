//! Follows the backing device, and attaches it again when it has vanished and returned. [`Record`] judges the disk.

mod device;

use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use two_node_ha_command::{Call, Runner, System, describe_error, succeed};
use two_node_ha_config::{Backing, Volume};
use two_node_ha_copies::generation_on;
use two_node_ha_drbd::{DiskState, Generation, Resource, query};
use two_node_ha_host::backing_disk::{Distrust, Place, Record, Seen};
use two_node_ha_host::lock;
use two_node_ha_node::Paths;

use device::Found;

/// The pause between two looks while something is waited for.
const AGAIN: Duration = Duration::from_secs(2);
const COMMAND: Duration = Duration::from_secs(120);
/// udev or Pacemaker's monitor may be in the way of an attach for a moment.
const TRIES: u32 = 3;

/// Has the thread look again.
#[derive(Debug, Clone)]
pub struct Wake(SyncSender<()>);

impl Wake {
    pub fn wake(&self) {
        // Either a look is due already, or a backing file needs none.
        let _ = self.0.try_send(());
    }
}

/// Starts the thread. It ends at once for a backing file, and otherwise sleeps until udev or DRBD reports something.
pub fn start(paths: &Paths, volume: &Volume) -> Result<Wake, String> {
    let (wake, woken) = sync_channel(1);
    let (paths, volume) = (paths.clone(), volume.clone());
    let work = move || {
        let runner = System::new();
        if let Err(why) = device::install_rule(&paths, &volume, &runner) {
            tracing::warn!("udev may not report the backing device: {why}");
        }
        if matches!(volume.backing, Backing::Device(_)) {
            Watch::new(&paths, &volume).run(&runner, &woken);
        }
    };
    let thread = std::thread::Builder::new().name("disk".into());
    thread
        .spawn(work)
        .map_err(|error| format!("starting the thread for the disk: {error}"))?;
    Ok(Wake(wake))
}

struct Watch<'a> {
    paths: &'a Paths,
    volume: &'a Volume,
    /// `None` until DRBD has had a disk in this boot.
    record: Option<Record>,
    has_looked: bool,
    failures: u32,
}

impl<'a> Watch<'a> {
    fn new(paths: &'a Paths, volume: &'a Volume) -> Self {
        Self {
            paths,
            volume,
            record: Record::read(paths, volume),
            has_looked: false,
            failures: 0,
        }
    }

    fn run(&mut self, runner: &dyn Runner, woken: &Receiver<()>) {
        let (paths, volume) = (self.paths, self.volume);
        let mut logged = None;
        loop {
            let turn =
                uptime().and_then(|now| self.turn(runner, &|| device::find(paths, volume), now));
            let failure = turn.err();
            if let Some(why) = failure.as_ref().filter(|_| failure != logged) {
                tracing::warn!("following the backing device: {why}");
            }
            let is_waiting =
                failure.is_some() || self.record.as_ref().is_some_and(Record::is_waiting);
            logged = failure;
            let pause = if is_waiting { AGAIN } else { Duration::MAX };
            if woken.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected) {
                return;
            }
        }
    }

    fn turn(
        &mut self,
        runner: &dyn Runner,
        find: &dyn Fn() -> Option<Found>,
        now: u64,
    ) -> Result<(), String> {
        let state = query::now(runner).map_err(|error| describe_error(&error))?;
        let drbd = state.resource(&self.volume.resource);
        let seen = match (find(), drbd) {
            (None, _) => Seen::Nothing,
            (Some(found), None) => Seen::Idle(found.disk),
            (Some(found), Some(drbd)) if found.is_held && has_disk(drbd) => Seen::InUse(found.disk),
            (Some(found), Some(_)) => Seen::Unused(found.disk),
        };
        let has_looked = std::mem::replace(&mut self.has_looked, true);
        let first = matches!(seen, Seen::InUse(_)).then(Record::default);
        let Some(mut record) = self.record.clone().or(first) else {
            return Ok(());
        };
        let was_lost = record.is_lost();
        let path = self.paths.at(self.volume.backing.path());
        record.follow(seen, now, || generation_on(&path).map(|found| found.device));
        if !has_looked && !was_lost && record.is_lost() {
            record.distrust.get_or_insert(Distrust::Unwatched);
        }
        self.keep(&record)?;
        if !record.may_attach() || !drbd.is_some_and(can_be_filled) {
            self.failures = 0;
            return Ok(());
        }
        // A command such as `replace` or `copies restore` may be working on the disk.
        let lock = lock::take(self.paths, &self.paths.pair_lock());
        let Ok(_lock) = lock.map_err(|error| format!("locking the pair: {error}"))? else {
            return Ok(());
        };
        let is_same = || find().is_some_and(|found| found.disk == record.disk);
        match self.attach(runner, state.generation(), &is_same) {
            Ok(()) => {
                tracing::info!(
                    "the disk ({}) is attached again, and gets the peer's copy",
                    record.disk
                );
                // If DRBD drops it before the next look, that is an error of the disk.
                record.place = Place::Dropped(now);
            }
            Err(why) if self.failures + 1 < TRIES => {
                self.failures += 1;
                std::thread::sleep(AGAIN);
                return Err(why);
            }
            Err(why) => record.distrust = Some(Distrust::NotAttached(why)),
        }
        self.keep(&record)
    }

    fn keep(&mut self, record: &Record) -> Result<(), String> {
        if self.record.as_ref() == Some(record) {
            return Ok(());
        }
        if let Some(condition) = record.condition(self.volume) {
            tracing::warn!("{}", condition.describe());
        }
        self.record = Some(record.clone());
        record.write(self.paths, self.volume).map_err(|error| {
            format!(
                "writing {}: {error}",
                self.paths.backing_disk(self.volume).display()
            )
        })
    }

    /// The whole volume is copied: a disk that has lost its power has lost its cache too, and no bitmap has those
    /// writes. Invalid data also cannot pass for current if the peer is lost right now.
    fn attach(
        &self,
        runner: &dyn Runner,
        drbd: Option<Generation>,
        is_same: &dyn Fn() -> bool,
    ) -> Result<(), String> {
        let format = if drbd == Some(Generation::V9) {
            "v09"
        } else {
            "v08"
        };
        let (minor, disk) = (
            self.volume.minor.to_string(),
            self.volume.backing.path().to_string_lossy(),
        );
        let metadata =
            |verb| Call::new("drbdmeta", COMMAND).args([&minor, format, &disk, "internal", verb]);
        let attach = Call::new("drbdadm", COMMAND).args(["attach", &self.volume.resource]);
        for call in [metadata("apply-al"), metadata("invalidate"), attach] {
            if !is_same() {
                return Err(format!("{disk} has changed before `{call}`"));
            }
            succeed(runner, &call)?;
        }
        Ok(())
    }
}

fn has_disk(drbd: &Resource) -> bool {
    use DiskState::{Consistent, Inconsistent, Outdated, UpToDate};
    drbd.volumes
        .iter()
        .any(|one| matches!(one.disk, Inconsistent | Outdated | Consistent | UpToDate))
}

/// Whether DRBD has let go of the old device, and reaches the good copy.
fn can_be_filled(drbd: &Resource) -> bool {
    drbd.volumes
        .iter()
        .all(|one| one.disk == DiskState::Diskless)
        && drbd.peer_uptodate()
        && !drbd.suspended
}

/// Seconds since the boot, which a change of the clock does not move.
fn uptime() -> Result<u64, String> {
    let text = std::fs::read_to_string("/proc/uptime")
        .map_err(|error| format!("reading /proc/uptime: {error}"))?;
    let seconds = text
        .split('.')
        .next()
        .and_then(|seconds| seconds.parse().ok());
    seconds.ok_or_else(|| format!("/proc/uptime has {text:?}"))
}

#[cfg(test)]
mod tests;
