//! The keeper of a backing device that hangs or is very slow. It reads counters, and the disk itself only after it has
//! detached it.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use two_node_ha_command::{Call, succeed};
use two_node_ha_config::Volume;
use two_node_ha_copies::generation_on;
use two_node_ha_disk::atomic;
use two_node_ha_drbd::{DiskState, Resource, query};
use two_node_ha_host::{disk_counters, lock};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::stall::{
    ABANDONED, Counters, Drbd, INTERVAL, Identity, Probation, QUICK, Requests, Sample, Step, View,
    decide, judge,
};
use two_node_ha_planner::keepers::{Next, disk};

use super::disk::{ask_drbd, can_be_filled, has_disk, is_ahead, is_diskless, lock_pair};
use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

const COMMAND: Duration = Duration::from_secs(120);
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Stall {
    samples: Vec<Sample>,
    sampled: Option<Duration>,
    probation: Probation,
    saved: Probation,
    quick_probes: usize,
}

impl Stall {
    /// A record that cannot be read is none, and without one nothing is attached.
    pub fn new(paths: &Paths, volume: &Volume) -> Self {
        let record = fs::read(paths.slow_disk(volume)).unwrap_or_default();
        let saved: Probation = serde_json::from_slice(&record).unwrap_or_default();
        Self {
            probation: saved.clone(),
            saved,
            ..Self::default()
        }
    }

    fn sample(&mut self, cx: &Context<'_>) {
        let Some(counters) = disk_counters::read(cx.paths, &cx.config.volume) else {
            return self.samples.clear();
        };
        let drbd = read_requests(cx, &counters, self.samples.last());
        self.samples.push(Sample { counters, drbd });
        self.samples
            .drain(..self.samples.len().saturating_sub(ABANDONED + 1));
    }

    /// Reads DRBD's metadata past the page cache. That may hang, which holds up only this keeper.
    fn probe(&mut self, cx: &Context<'_>) {
        let is_due = self.probation.is_pause_over(cx.now.as_secs());
        if !is_due && !self.probation.lacks_identity() {
            return;
        }
        let began = Instant::now();
        let found = generation_on(&cx.paths.at(cx.config.volume.backing.device()));
        self.quick_probes = match is_due && found.is_some() && began.elapsed() <= QUICK {
            true => self.quick_probes.saturating_add(1),
            false => 0,
        };
        if let Some(found) = found {
            self.probation.note_identity(&Identity {
                device: found.device,
                generation: found.current,
            });
        }
    }

    fn follow_detached(&mut self, drbd: Option<&Resource>, is_due: bool, cx: &Context<'_>) {
        // Pacemaker's next start of DRBD attaches the disk.
        if drbd.is_none_or(has_disk) {
            self.probation.end();
        }
        self.probation.note_disk(find_disk(cx).as_ref());
        if is_due && drbd.is_some_and(is_diskless) {
            self.probe(cx);
        }
    }

    fn publish(&self, cx: &Context<'_>) {
        let stall = self.probation.stall().or_else(|| judge(&self.samples));
        cx.board.publish_stall(cx.config.volume.kind(), stall);
    }

    fn save(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        // Also if it fails: a full `/run` must not keep a slow disk attached, nor a good one away.
        self.saved = self.probation.clone();
        let file = cx.paths.slow_disk(&cx.config.volume);
        let write = || atomic::replace(&file, &serde_json::to_vec(&self.saved)?);
        write().map_err(Error::io("writing", &file))
    }

    /// The record comes first. An agent that finds it beside an attached disk drops it.
    fn detach(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        self.probation.begin(find_disk(cx), cx.now.as_secs());
        self.quick_probes = 0;
        let recorded = self.save(cx);
        self.publish(cx);
        let call =
            Call::new("drbdsetup", COMMAND).args(["detach", &cx.config.volume.minor.to_string()]);
        succeed(cx.outside.runner, &call).map_err(Error::local)?;
        recorded
    }

    fn attach(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        let _lock = lock_pair(cx.paths)?;
        self.probation.note_try(cx.now.as_secs());
        self.quick_probes = 0;
        self.samples.clear();
        let call = Call::new("drbdadm", COMMAND).args(["attach", &cx.config.volume.resource]);
        succeed(cx.outside.runner, &call).map_err(Error::local)?;
        // If DRBD drops it before the next look, that is an error of the disk.
        self.probation.end();
        self.save(cx)
    }
}

impl Keeper for Stall {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Stall;
    const PAUSE: Duration = INTERVAL;
    const DECIDE: Decide<Self> = decide;

    /// The keeper of the device would take a detached disk for one with errors.
    fn prepare(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        self.publish(cx);
        Ok(())
    }

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let is_due = self.sampled.is_none_or(|at| cx.now >= at + INTERVAL);
        if is_due {
            self.sampled = Some(cx.now);
            self.sample(cx);
        }
        self.publish(cx);
        let is_detached = self.probation.stall().is_some();
        let state = (is_detached || judge(&self.samples).is_some()).then(|| ask_drbd(cx));
        let state = state.transpose()?;
        let drbd = (state.as_ref()).and_then(|all| all.resource(&cx.config.volume.resource));
        if is_detached {
            self.follow_detached(drbd, is_due, cx);
            self.publish(cx);
        }
        Ok(View {
            samples: self.samples.clone(),
            drbd: drbd.map(|drbd| Drbd {
                can_do_without: drbd.peer_uptodate()
                    && (drbd.volumes.iter()).any(|one| {
                        matches!(one.disk, DiskState::UpToDate | DiskState::Inconsistent)
                    }),
                can_be_filled: can_be_filled(drbd) && !is_ahead(cx),
                is_primary: drbd.is_primary(),
            }),
            probation: self.probation.clone(),
            is_saved: self.probation == self.saved,
            quick_probes: self.quick_probes,
            is_pair_locked: is_detached && lock::is_held(&cx.paths.pair_lock()).unwrap_or(true),
        })
    }

    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        if !matches!(decide(&self.observe(cx)?), Next::Take(due, _) if due == *step) {
            return Err(Error::guard("the disk or DRBD's state has changed"));
        }
        match step {
            Step::Detach => self.detach(cx),
            Step::Reset => reset(cx),
            Step::Attach => self.attach(cx),
            Step::Save => self.save(cx),
        }
    }
}

fn find_disk(cx: &Context<'_>) -> Option<disk::Disk> {
    (cx.outside.find_device)(cx.paths, &cx.config.volume).map(|found| found.disk)
}

/// Acts like a power cut, since a shutdown would wait for what hangs. Only the journal is flushed, which has the reason.
pub(super) fn reset(cx: &Context<'_>) -> Result<(), Error> {
    let flush = Call::new("journalctl", JOURNAL_TIMEOUT).args(["--sync"]);
    let _ = succeed(cx.outside.runner, &flush);
    let trigger = cx.paths.at(Path::new("/proc/sysrq-trigger"));
    fs::write(&trigger, "b").map_err(Error::io("writing", &trigger))
}

/// DRBD 9 tells only a program, which is run only for a disk that seems stuck.
fn read_requests(
    cx: &Context<'_>,
    counters: &Counters,
    previous: Option<&Sample>,
) -> Option<Requests> {
    let (runner, minor) = (cx.outside.runner, cx.config.volume.minor);
    if let Some(drbd) = query::read_minor(runner, minor) {
        return Some(Requests {
            // The requests of a suspended DRBD wait for the fencing.
            is_waiting: drbd.local_requests? > 0 && !drbd.flags.starts_with('s'),
            completed_kib: drbd.completed_kib?,
        });
    }
    let before = previous?.counters.completed;
    (0..2).find(|way| counters.in_flight[*way] > 0 && counters.completed[*way] == before[*way])?;
    let (pending, completed_kib) = query::ask_disk_requests(runner, minor)?;
    Some(Requests {
        is_waiting: pending > 0,
        completed_kib,
    })
}

#[cfg(test)]
mod tests;
