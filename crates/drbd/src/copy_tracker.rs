//! Follows a live `drbdsetup events2` stream to track whether the two copies are identical.
//!
//! Two UpToDate copies can still differ, and only the event history shows it. If the link drops after the target has
//! seen a resync end but before the source has, DRBD 9.2.18 forgets the resync. After reconnecting it reports nothing
//! out of sync, although the writes made in between are on one node only. An online verification finds the difference.

use crate::{ConnectionState, DiskState, Event, ReplicationState, Resource, State};

/// The copy that a resync brings up to date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CopySide {
    /// This node's copy.
    Here,
    /// The peer's copy.
    Peer,
}

/// A change that matters to whether the two copies are the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CopyEvent {
    /// A resync was interrupted, and DRBD reports the copies as equal without another resync. This copy may lack the
    /// writes made since then.
    Skipped(CopySide),
    /// A resync that was reported as `Skipped` has resumed on the same connection: a false alarm.
    GoesOn,
    /// A resync has ended.
    Resynced,
    /// An online verification has ended. The differences that it found are out of sync now.
    Verified,
    /// An online verification was interrupted, by the end of the connection or by a resync.
    VerifyBroken,
}

/// The replication state of one volume, simplified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// The nodes are not connected, or have not negotiated yet.
    Apart,
    /// A resync runs, or a disk waits for one.
    Behind(CopySide),
    /// An online verification runs.
    Verifying,
    /// DRBD reports both copies as equal.
    Same,
    /// The nodes are connected in another state: a disk is missing, or outdated.
    Other,
}

/// Tracks the copies of one resource with one peer.
#[derive(Debug)]
pub struct CopyTracker {
    resource: String,
    state: State,
    phases: Vec<(u32, TrackedVolume)>,
    /// Whether the initial state is complete.
    is_complete: bool,
}

#[derive(Debug, Clone, Copy)]
struct TrackedVolume {
    phase: Phase,
    /// The target of a resync that has started and has not been seen to finish.
    unfinished: Option<CopySide>,
    /// Whether DRBD skipped the unfinished resync on the current connection.
    skipped: bool,
}

impl CopyTracker {
    /// A tracker for a stream of events that has just begun.
    #[must_use]
    pub fn new(resource: &str) -> Self {
        Self {
            resource: resource.to_owned(),
            state: State::default(),
            phases: Vec::new(),
            is_complete: false,
        }
    }

    /// Processes the next event and returns the resulting changes. Lost events reset the tracking of unfinished
    /// resyncs.
    pub fn observe(&mut self, event: &Event) -> Vec<CopyEvent> {
        self.state.apply(event);
        if std::mem::take(&mut self.state.stale) {
            self.forget();
            return Vec::new();
        }
        if *event == Event::InitialStateDone {
            self.is_complete = true;
        }
        // An incomplete initial state could be mistaken for a state change.
        if !self.is_complete {
            return Vec::new();
        }
        let now = phases(self.state.resource(&self.resource));
        let mut news = Vec::new();
        let mut next = Vec::new();
        for (volume, phase) in now {
            let before = self.phases.iter().find(|(number, _)| *number == volume);
            let mut tracked =
                before.map_or_else(|| TrackedVolume::new(phase), |(_, tracked)| *tracked);
            news.extend(tracked.change_to(phase));
            next.push((volume, tracked));
        }
        // Treat a volume that has vanished from the state as disconnected: DRBD 8.4 reports a closed connection as
        // destroyed.
        for (volume, tracked) in &self.phases {
            if next.iter().all(|(number, _)| number != volume) {
                let mut tracked = *tracked;
                news.extend(tracked.change_to(Phase::Apart));
                next.push((*volume, tracked));
            }
        }
        self.phases = next;
        news
    }

    /// Forgets unfinished resyncs, because the event that ended them may have been lost.
    fn forget(&mut self) {
        for (_, tracked) in &mut self.phases {
            tracked.unfinished = None;
            tracked.skipped = false;
        }
    }
}

impl TrackedVolume {
    fn new(phase: Phase) -> Self {
        Self {
            phase,
            unfinished: match phase {
                Phase::Behind(side) => Some(side),
                Phase::Apart | Phase::Verifying | Phase::Same | Phase::Other => None,
            },
            skipped: false,
        }
    }

    fn change_to(&mut self, phase: Phase) -> Option<CopyEvent> {
        let before = std::mem::replace(&mut self.phase, phase);
        let broken =
            (before == Phase::Verifying && phase != before).then_some(CopyEvent::VerifyBroken);
        match phase {
            Phase::Apart => {
                self.skipped = false;
                broken
            }
            Phase::Behind(side) => {
                self.unfinished = Some(side);
                let goes_on = std::mem::take(&mut self.skipped);
                goes_on.then_some(CopyEvent::GoesOn).or(broken)
            }
            Phase::Same => match (before, self.unfinished.take()) {
                (Phase::Verifying, _) => Some(CopyEvent::Verified),
                (Phase::Behind(_), _) => Some(CopyEvent::Resynced),
                (_, Some(side)) => {
                    self.skipped = true;
                    Some(CopyEvent::Skipped(side))
                }
                (_, None) => None,
            },
            Phase::Verifying => None,
            Phase::Other => broken,
        }
    }
}

/// The phase of each volume of the peer.
fn phases(resource: Option<&Resource>) -> Vec<(u32, Phase)> {
    let Some(resource) = resource else {
        return Vec::new();
    };
    let mut phases = Vec::new();
    for peer in &resource.peers {
        for volume in &peer.volumes {
            let here = resource.volume(volume.number).map(|v| &v.disk);
            let connected = peer.connection == ConnectionState::Connected;
            let phase = match &volume.replication {
                _ if !connected => Phase::Apart,
                ReplicationState::Off => Phase::Apart,
                moving if moving.is_resync_source() => Phase::Behind(CopySide::Peer),
                moving if moving.is_resync_target() => Phase::Behind(CopySide::Here),
                ReplicationState::VerifyS | ReplicationState::VerifyT => Phase::Verifying,
                ReplicationState::Established => match (here, &volume.peer_disk) {
                    (Some(DiskState::UpToDate), DiskState::UpToDate) => Phase::Same,
                    (_, DiskState::Inconsistent) => Phase::Behind(CopySide::Peer),
                    (Some(DiskState::Inconsistent), _) => Phase::Behind(CopySide::Here),
                    _ => Phase::Other,
                },
                _ => Phase::Other,
            };
            phases.push((volume.number, phase));
        }
    }
    phases
}
