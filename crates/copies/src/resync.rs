//! Copies before a resync onto this node, and cleaning up after it.
//!
//! DRBD 8.4 calls `before-resync-target` in `drbd_start_resync` (drbd_worker.c), from the receiver, in the state
//! WFSyncUUID. At that moment no application may write, nothing has been overwritten, and the disk is Outdated, or
//! Inconsistent if it was so before (`sanitize_state`, drbd_state.c). DRBD 9 does the same.

use std::time::{Duration, Instant};

use two_node_ha_command::Runner;
use two_node_ha_drbd::query::{self, now_within};
use two_node_ha_drbd::{DiskState, Generation as Drbd, Role, parse_proc_drbd};

use crate::error::{Error, Refused};
use crate::limits::{Limits, Progress, Share};
use crate::make::DrbdState;
use crate::postponed::When;
use crate::record::CopyReason;
use crate::source::{Source, generation_on};
use crate::store::{Copy, Unfinished};
use crate::{Copies, Generation};

/// Timeout for querying DRBD's state. It is short, to leave most of the handler's time for making the protected copy.
const ASKING: Duration = Duration::from_secs(3);

/// The state of this node's disk, as DRBD reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LocalDisk {
    /// The disk state; `None` if it cannot be read.
    pub state: Option<DiskState>,
    /// Whether the peer is primary, so that its writes wait for a handler here. Never with DRBD 9, which is not known to
    /// resume a resync that it was refused.
    pub may_postpone: bool,
}

impl LocalDisk {
    /// Queries DRBD in a way that is safe within a handler: by `/proc/drbd` for 8.4, which needs no process, and by
    /// `drbdsetup events2 --now` for 9.
    #[must_use]
    pub fn read(runner: &dyn Runner, resource: &str, minor: u32, until: Instant) -> Self {
        let disk = match query::generation(runner) {
            None => None,
            Some(Drbd::V84) => runner.read("/proc/drbd".as_ref()).ok().and_then(|text| {
                let proc = parse_proc_drbd(&String::from_utf8_lossy(&text));
                proc.minor(minor)
                    .map(|minor| (minor.disk.clone(), minor.peer_role == Role::Primary))
            }),
            Some(Drbd::V9) => {
                let left = until.saturating_duration_since(Instant::now());
                let state = now_within(runner, left.min(ASKING)).ok();
                state.and_then(|state| {
                    let resource = state.resources.iter().find(|r| r.name == resource)?;
                    let volume = resource.volumes.iter().find(|v| v.minor == minor)?;
                    Some((volume.disk.clone(), false))
                })
            }
        };
        let (state, may_postpone) = disk.unzip();
        Self {
            state,
            may_postpone: may_postpone == Some(true),
        }
    }

    fn for_record(&self) -> DrbdState {
        DrbdState {
            disk: self.state.as_ref().map(|disk| disk.as_str().to_owned()),
            consistent: self.consistent(),
        }
    }

    /// Whether DRBD considers the data consistent; `None` if unknown.
    fn consistent(&self) -> Option<bool> {
        match self.state.as_ref()? {
            DiskState::Outdated | DiskState::Consistent | DiskState::UpToDate => Some(true),
            DiskState::Inconsistent => Some(false),
            DiskState::Diskless
            | DiskState::Attaching
            | DiskState::Detaching
            | DiskState::Failed
            | DiskState::Negotiating
            | DiskState::DUnknown
            | DiskState::Unrecognised(_) => None,
        }
    }
}

/// How this node's data is protected before a resync.
#[derive(Debug)]
pub enum Protection {
    /// A new copy was made.
    Made(Box<Copy>),
    /// An existing copy was kept instead of a new one. Contains the reason.
    Kept(Box<Copy>, &'static str),
    /// No protected copy is needed, for example because the disk was never used. Contains the reason.
    Needless(&'static str),
    /// A new copy is needed, and left to the agent. The resync must not begin.
    Postponed,
    /// There should be a copy, but none could be made.
    None(Refused),
}

/// Whether old copies were removed after a resync.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Cleanup {
    /// The data is UpToDate, and the surplus copies were removed: names of the removed copies, and errors of the
    /// others.
    Done(Vec<String>, Vec<String>),
    /// The data is not UpToDate, or its state is unknown, so all copies stay.
    Postponed,
}

const NEVER_USED: &str = "this node's disk has never held data that DRBD knows of";
const HALF: &str = "an unfinished resync has overwritten a part of this node's data, and there is \
                    no copy from before that";
const SAME: &str = "the copy from before the resync that did not begin holds the same data";
const BEFORE_HALF: &str = "an unfinished resync has overwritten a part of this node's data; the \
                           copy from before it is kept";
const BEFORE: &str = "a resync that was allowed to start is not known to have finished; the copy from before it is \
                      kept";

impl Copies {
    /// Makes a protected copy of this node's data before a resync overwrites it.
    ///
    /// DRBD calls the handler again if the connection was lost and has returned before the resync was complete. Then
    /// the data is a mixture of both nodes', and the copy from before the first call is kept.
    ///
    /// Also records that a resync has started, unless the caller will refuse it: that is, if `refuse` is set and the
    /// result is [`Protection::None`].
    pub fn before_resync(
        &self,
        local_disk: &LocalDisk,
        limits: Limits,
        refuse: bool,
        when: When,
    ) -> Protection {
        let _lock = match self.lock(limits.until) {
            Ok(lock) => lock,
            Err(error) => return Protection::None(error.into()),
        };
        let left = limits.of_program(Share::Quarter);
        let _ = self.clear(left);
        let unfinished = self.unfinished();
        let before = self.protect(local_disk, limits, unfinished.as_ref(), when);
        let copy = match &before {
            Protection::Made(copy) | Protection::Kept(copy, _) => Some(copy.name.as_str()),
            Protection::Postponed => return before,
            Protection::None(_) if refuse => return before,
            Protection::Needless(_) | Protection::None(_) => None,
        };
        let same = unfinished.is_some_and(|unfinished| unfinished.copy.as_deref() == copy);
        // A failure is tolerable: the next call would needlessly copy Inconsistent data, but pruning always spares the
        // newest consistent copy.
        if !same {
            let _ = self.set_unfinished(copy);
        }
        before
    }

    fn protect(
        &self,
        local_disk: &LocalDisk,
        limits: Limits,
        unfinished: Option<&Unfinished>,
        when: When,
    ) -> Protection {
        if self.keep == 0 {
            return Protection::None(Refused::TurnedOff);
        }
        let earlier = unfinished.and_then(|u| self.get(u.copy.as_deref()?).ok());
        let consistent = local_disk.consistent();
        match (consistent, unfinished, earlier) {
            (Some(false), Some(_), Some(copy)) => {
                return Protection::Kept(copy.into(), BEFORE_HALF);
            }
            (Some(false), Some(_), None) => return Protection::Needless(HALF),
            (None, Some(_), Some(copy)) => return Protection::Kept(copy.into(), BEFORE),
            // The recorded resync either never began, or ended without `after-resync-target` being called. If the data
            // is unchanged, the earlier copy is still good.
            (Some(true), Some(_), Some(copy)) if self.is_unchanged(&copy) => {
                return Protection::Kept(copy.into(), SAME);
            }
            (Some(false), None, _) if self.never_used() => return Protection::Needless(NEVER_USED),
            // Otherwise make a new copy, even of Inconsistent data: somebody may have run `drbdadm invalidate` on the
            // wrong node.
            _ => {}
        }
        let made = match when {
            When::Later => return Protection::Postponed,
            When::Done(Err(why)) => return Protection::None(Refused::ByAgent(why)),
            // It is missing if it was dropped since, or if the agent has an older `hooks.copy_dir`.
            When::Done(Ok(name)) => self.get(&name).ok(),
            When::Now => None,
        };
        let make = || {
            self.make_locked(
                CopyReason::BeforeResync,
                &local_disk.for_record(),
                limits,
                &mut (),
            )
        };
        match made.map_or_else(make, Ok) {
            Ok(copy) => Protection::Made(copy.into()),
            Err(refused) => Protection::None(refused),
        }
    }

    /// Makes the copy that [`Protection::Postponed`] has left, however long that takes.
    pub fn make_before_resync(
        &self,
        local_disk: &LocalDisk,
        progress: &mut dyn Progress,
    ) -> Result<Copy, Refused> {
        let (_lock, limits) = (self.lock(None)?, Limits::default());
        let _ = self.clear(limits.of_program(Share::Quarter));
        self.make_locked(
            CopyReason::BeforeResync,
            &local_disk.for_record(),
            limits,
            progress,
        )
    }

    /// Cleans up after a resync onto this node, whether it has succeeded or not.
    pub fn after_resync(&self, local_disk: &LocalDisk, limits: Limits) -> Result<Cleanup, Error> {
        if local_disk.state != Some(DiskState::UpToDate) {
            return Ok(Cleanup::Postponed);
        }
        if !self.dir.exists() {
            return Ok(Cleanup::Done(Vec::new(), Vec::new()));
        }
        let _lock = self.lock(limits.until)?;
        if self.unfinished().is_some() {
            self.clear_unfinished()?;
        }
        let (mut dropped, mut problems) = (Vec::new(), Vec::new());
        for copy in self.surplus()? {
            match self.remove(&copy, limits.of_program(Share::Half)) {
                Ok(()) => dropped.push(copy.name),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Ok(Cleanup::Done(dropped, problems))
    }

    /// Whether a protected copy still matches the backing data. Comparing DRBD's UUIDs is enough, because they change
    /// whenever an Outdated secondary's data does.
    fn is_unchanged(&self, copy: &Copy) -> bool {
        let Some(then) = &copy.record.generation else {
            return false;
        };
        let now = self.generation();
        now.is_some_and(|now| now.current == then.current && now.device == then.device)
            && copy.record.consistent == Some(true)
    }

    /// Whether the disk has never held data. The voter's writes wait while it is copied.
    ///
    /// 8.4 may write the peer's current identifier before it calls the handler for the first resync. Then it is a file
    /// that was never written to; or, as devices and attached files have no holes, a disk without a history of
    /// identifiers and without a file system.
    fn never_used(&self) -> bool {
        let Ok(source) = Source::open(&self.backing) else {
            return false;
        };
        let is_new =
            |g: Generation| g.just_created || g.has_no_history() && source.begins_with_zeros();
        source.generation().is_some_and(is_new) || source.is_blank() == Some(true)
    }

    /// DRBD's current generation identifiers on the disk; `None` if they cannot be read.
    #[must_use]
    pub fn generation(&self) -> Option<Generation> {
        generation_on(&self.backing)
    }
}
