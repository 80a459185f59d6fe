//! What the keepers share with each other, and with the rest of the agent.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError, TryLockError};
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use two_node_ha_config::{Config, VolumeKind};
use two_node_ha_node::Paths;
use two_node_ha_pacemaker::lock;
use two_node_ha_planner::keepers::stall::Stall;
use two_node_ha_planner::keepers::{Intent, lead};
use two_node_ha_planner::record::Trust;

use super::health::Health;
use super::image_lists::Lists;
use crate::thread::locked;
use crate::view::{Source, View};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Name {
    Corosync,
    Quorum,
    Address,
    Floating,
    Detour,
    Links,
    Encryption,
    Score,
    Fitness,
    Relief,
    Images,
    Controllers,
    Connection,
    Disk,
    Lead,
    Unlock,
    Stall,
    Resync,
    Confirmation,
    Resolution,
    Storage,
    Backup,
}

impl Name {
    /// Whether the node has one such keeper, and not each volume.
    pub(super) fn is_of_cluster(self) -> bool {
        matches!(
            self,
            Self::Corosync
                | Self::Quorum
                | Self::Address
                | Self::Floating
                | Self::Detour
                | Self::Links
                | Self::Encryption
                | Self::Score
                | Self::Fitness
                | Self::Relief
                | Self::Images
                | Self::Controllers
        )
    }
}

/// A keeper. Those of the cluster count as the datastore's.
pub type Id = (VolumeKind, Name);

#[derive(Debug, Default)]
struct Slot {
    is_woken: bool,
    intent: Option<Intent>,
}

#[derive(Debug, Default)]
struct Readers {
    keepers: Vec<Id>,
    last_change: Option<Duration>,
}

/// What the keepers have last seen of a volume's disk.
#[derive(Debug, Default)]
struct Sighting {
    lead: Option<lead::View>,
    stall: Option<Stall>,
}

#[derive(Debug, Default)]
pub struct Board {
    pub view: View,
    sources: Mutex<BTreeMap<Source, Readers>>,
    slots: Mutex<BTreeMap<Id, Slot>>,
    woken: Condvar,
    /// DRBD's resource of each volume, and who works on it.
    drbd: BTreeMap<VolumeKind, (String, Mutex<()>)>,
    storage_trust: Mutex<Trust>,
    /// How many of DRBD's reports about the storage are not in that record yet.
    pub storage_news: AtomicUsize,
    vote_change: Mutex<()>,
    /// Whether the datastore's volume has no peer, by DRBD's last report.
    pub is_drbd_apart: AtomicBool,
    /// At the last look of the storage's keeper.
    pub is_storage_excluded: AtomicBool,
    /// How often DRBD has reported a call of local-io-error, for either volume.
    pub io_errors: AtomicUsize,
    disks: Mutex<BTreeMap<VolumeKind, Sighting>>,
    health: Mutex<Health>,
    images: Mutex<Lists>,
}

impl Board {
    pub fn new(config: &Config) -> Self {
        let drbd = config
            .volumes()
            .map(|one| (one.kind(), (one.resource.clone(), Mutex::default())));
        Self {
            drbd: drbd.collect(),
            ..Self::default()
        }
    }

    pub(super) fn add_reader(&self, source: Source, id: Id) {
        let mut sources = locked(&self.sources);
        sources.entry(source).or_default().keepers.push(id);
    }

    /// Wakes the keepers that read this source.
    pub fn note_change(&self, source: Source) {
        let mut sources = locked(&self.sources);
        let readers = sources.entry(source).or_default();
        readers.last_change = Some(read_clock());
        readers.keepers.iter().for_each(|id| self.wake(*id));
    }

    /// When this source has last changed, since the boot.
    pub fn find_last_change(&self, source: Source) -> Option<Duration> {
        locked(&self.sources).get(&source)?.last_change
    }

    /// Has a keeper look again.
    pub fn wake(&self, id: Id) {
        locked(&self.slots).entry(id).or_default().is_woken = true;
        self.woken.notify_all();
    }

    /// Has this keeper of each volume look again.
    pub fn wake_each(&self, name: Name) {
        self.drbd
            .keys()
            .for_each(|volume| self.wake((*volume, name)));
    }

    /// Held from a look at Corosync's votes to the change that relies on it, so that the keeper and the peer's orders take turns.
    pub(super) fn vote_change(&self) -> MutexGuard<'_, ()> {
        locked(&self.vote_change)
    }

    /// The same without waiting, for an order whose sender has a time limit.
    pub fn try_vote_change(&self) -> Option<MutexGuard<'_, ()>> {
        match self.vote_change.try_lock() {
            Ok(turn) => Some(turn),
            Err(TryLockError::Poisoned(turn)) => Some(turn.into_inner()),
            Err(TryLockError::WouldBlock) => None,
        }
    }

    /// Returns whether the keeper was woken.
    pub(super) fn sleep(&self, id: Id, within: Duration) -> bool {
        let sleeps = |slots: &mut BTreeMap<Id, Slot>| !slots.entry(id).or_default().is_woken;
        let waited = self
            .woken
            .wait_timeout_while(locked(&self.slots), within, sleeps);
        let (mut slots, _) = waited.unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut slots.entry(id).or_default().is_woken)
    }

    pub(super) fn publish(&self, id: Id, intent: Intent) {
        locked(&self.slots).entry(id).or_default().intent = Some(intent);
    }

    pub fn list_intents(&self) -> Vec<Intent> {
        locked(&self.slots)
            .values()
            .filter_map(|slot| slot.intent.clone())
            .collect()
    }

    pub(super) fn publish_lead_view(&self, volume: VolumeKind, view: Option<lead::View>) {
        locked(&self.disks).entry(volume).or_default().lead = view;
    }

    pub(super) fn lead_view(&self, volume: VolumeKind) -> Option<lead::View> {
        locked(&self.disks).get(&volume)?.lead
    }

    pub(super) fn publish_stall(&self, volume: VolumeKind, stall: Option<Stall>) {
        let before = std::mem::replace(
            &mut locked(&self.disks).entry(volume).or_default().stall,
            stall,
        );
        if before != stall {
            self.wake((volume, Name::Disk));
        }
    }

    pub(super) fn stall(&self, volume: VolumeKind) -> Option<Stall> {
        locked(&self.disks).get(&volume)?.stall
    }

    pub fn health(&self) -> MutexGuard<'_, Health> {
        locked(&self.health)
    }

    pub fn images(&self) -> MutexGuard<'_, Lists> {
        locked(&self.images)
    }

    pub fn storage_trust(&self) -> MutexGuard<'_, Trust> {
        locked(&self.storage_trust)
    }

    /// The right to work on a volume's DRBD resource, or who is in the way. On 8.4 all resources share locks of the kernel,
    /// so the storage also gives way to the datastore's handlers. The datastore never waits for the storage (V2).
    pub fn take_drbd(
        &self,
        volume: VolumeKind,
        paths: &Paths,
    ) -> Result<MutexGuard<'_, ()>, String> {
        let (resource, turn) = self.drbd.get(&volume).ok_or("it is not configured")?;
        let turn = match turn.try_lock() {
            Ok(turn) => turn,
            Err(TryLockError::Poisoned(turn)) => turn.into_inner(),
            Err(TryLockError::WouldBlock) => {
                return Err(format!(
                    "the agent is working on {resource}: see `two-node-ha plan`"
                ));
            }
        };
        let mut ahead = self
            .drbd
            .range(..=volume)
            .map(|(_, (resource, _))| resource);
        match ahead.find(|resource| lock::is_held(&paths.run(), resource)) {
            Some(resource) => Err(format!("a handler of {resource} is running")),
            None => Ok(turn),
        }
    }
}

/// The time since the boot. A change of the clock does not move it.
pub fn read_clock() -> Duration {
    clock_gettime(ClockId::CLOCK_BOOTTIME).map_or(Duration::ZERO, Duration::from)
}
