//! The record of a disk that the agent has detached itself. No other disk is probed, or attached for having recovered.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Stall;
use crate::keepers::disk::Disk;

/// A probe is a direct read. One that takes longer than this has failed.
pub const QUICK: Duration = Duration::from_millis(500);
/// So many probes in a row, one in each interval, have to succeed.
pub const PROBES: usize = 15;
/// The minutes before the first probe, by the number of relapses. Reads may be quick while writes are not, and each try
/// keeps the clients waiting.
const PAUSES: [u64; 5] = [0, 2, 8, 30, 120];
/// A disk that is slow within so many seconds of its attach has relapsed.
const RELAPSE_WINDOW: u64 = 3600;

/// What a probe reads in DRBD's metadata. It changes when DRBD uses the disk, and with `create-md`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub device: String,
    pub generation: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Detached {
    /// The second of the detach, or of the last attach that has failed.
    since: u64,
    /// `None` for a backing file.
    disk: Option<Disk>,
    /// `None` until a probe has read it.
    identity: Option<Identity>,
}

/// Times are seconds since the boot.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Probation {
    detached: Option<Detached>,
    /// The agent's tries to attach the disk, since the disk last worked for [`RELAPSE_WINDOW`].
    tries: usize,
    last_try: u64,
}

impl Probation {
    pub fn begin(&mut self, disk: Option<Disk>, now: u64) {
        if now.saturating_sub(self.last_try) >= RELAPSE_WINDOW {
            self.tries = 0;
        }
        self.detached = Some(Detached {
            since: now,
            disk,
            identity: None,
        });
    }

    /// Whoever detaches the disk from now on, it is not the agent.
    pub fn end(&mut self) {
        self.detached = None;
    }

    /// A disk that has vanished meanwhile may have lost its cache, and is left to the keeper of the device.
    pub fn note_disk(&mut self, disk: Option<&Disk>) {
        self.detached
            .take_if(|detached| detached.disk.as_ref() != disk);
    }

    /// Other metadata means that a person has used the disk since the agent has detached it.
    pub fn note_identity(&mut self, identity: &Identity) {
        self.detached.take_if(|detached| {
            detached.identity.get_or_insert_with(|| identity.clone()) != identity
        });
    }

    /// Counts a try to attach the disk. If it fails, the next one comes after a longer pause.
    pub fn note_try(&mut self, now: u64) {
        (self.tries, self.last_try) = (self.tries.saturating_add(1), now);
        if let Some(detached) = &mut self.detached {
            detached.since = now;
        }
    }

    fn pause(&self) -> Duration {
        Duration::from_secs(60 * PAUSES[self.tries.min(PAUSES.len() - 1)])
    }

    /// `None` unless the agent has detached the disk.
    #[must_use]
    pub fn stall(&self) -> Option<Stall> {
        self.detached
            .as_ref()
            .map(|_| Stall::Detached(self.pause()))
    }

    #[must_use]
    pub fn is_pause_over(&self, now: u64) -> bool {
        (self.detached.as_ref())
            .is_some_and(|detached| now.saturating_sub(detached.since) >= self.pause().as_secs())
    }

    #[must_use]
    pub fn lacks_identity(&self) -> bool {
        (self.detached.as_ref()).is_some_and(|detached| detached.identity.is_none())
    }
}
