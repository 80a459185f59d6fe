//! Keeps `trust.json`: whether the two copies of the volume are equal, by what DRBD's events and the peer report.
//!
//! Only the worker thread accesses the record, as with the journal. So an observation queued after an event always sees
//! that event's effect.

use std::time::SystemTime;

use two_node_ha_command::Runner;
use two_node_ha_config::{Config, VolumeKind};
use two_node_ha_drbd::{CopyEvent, CopySide, Resource, query};
use two_node_ha_host::store::{self, Record};
use two_node_ha_node::Paths;
use two_node_ha_planner::record::{Doubt, Trust};

/// The trust record, and the cause of the current doubt that the copies are equal.
#[derive(Debug)]
pub struct CopyTrust {
    trust: Trust,
    /// ID of the doubt that a skipped resync raised during the current DRBD connection.
    skipped: Option<u64>,
}

impl CopyTrust {
    /// Reads the record. An unreadable record is an error, and never taken for a missing one: it may hold a doubt.
    pub fn read(paths: &Paths) -> Result<Self, store::Error> {
        Ok(Self {
            trust: Trust::read(&paths.trust())?.unwrap_or_default(),
            skipped: None,
        })
    }

    /// For the storage, which must not keep the agent from starting: an unreadable record is a doubt of neither copy in
    /// particular, which a verification settles.
    pub fn read_or_doubt(paths: &Paths) -> Self {
        Self::read(paths).unwrap_or_else(|error| {
            tracing::error!("{error}");
            let mut trust = Trust::default();
            trust.doubt = Some(Doubt {
                mark: mark(SystemTime::now()),
                copy: None,
                found_kib: None,
                by_verification: false,
            });
            Self {
                trust,
                skipped: None,
            }
        })
    }

    pub fn trust(&self) -> &Trust {
        &self.trust
    }

    /// Records what DRBD's events say about the two copies.
    pub fn record_news(
        &mut self,
        news: CopyEvent,
        now: SystemTime,
        runner: &dyn Runner,
        (paths, config): (&Paths, &Config),
    ) {
        let before = self.trust.clone();
        let (mark, volume) = (mark(now), config.volume.kind());
        match news {
            CopyEvent::Skipped(side) => {
                let copy = node_name(config, side);
                self.skipped = self.trust.note_skipped_resync(copy, mark);
                tracing::warn!(
                    "the resync towards {copy} was interrupted, and DRBD does not resume it: it considers the two \
                     copies of {volume} the same"
                );
            }
            CopyEvent::GoesOn => {
                if let Some(mark) = self.skipped.take() {
                    self.trust.note_resumed_resync(mark);
                }
            }
            CopyEvent::Resynced | CopyEvent::Verified => {
                let state = match query::now(runner) {
                    Ok(state) => state,
                    Err(error) => {
                        tracing::warn!("the out-of-sync amount is not known: {error}");
                        return;
                    }
                };
                let resource = state.resource(&config.volume.resource);
                let differs = resource.and_then(Resource::out_of_sync_kib);
                if news == CopyEvent::Resynced {
                    self.trust.note_finished_resync(differs);
                } else {
                    let follower = resource
                        .and_then(follower)
                        .map(|side| node_name(config, side));
                    self.trust.note_verification(differs, follower, mark);
                    log_verified(differs, volume);
                }
            }
            CopyEvent::VerifyBroken => {
                tracing::warn!("an online verification of {volume} ended early");
            }
        }
        self.write_changes(&before, paths);
    }

    /// Records a doubt that only the peer has so far.
    pub(crate) fn peer_doubts(&mut self, theirs: &Doubt, paths: &Paths, config: &Config) {
        let before = self.trust.clone();
        let nodes = [
            node_name(config, CopySide::Here),
            node_name(config, CopySide::Peer),
        ];
        self.trust.adopt_doubt(theirs, nodes);
        self.write_changes(&before, paths);
    }

    /// Clears the doubt: an operator accepts the copy here as it is. If that cannot be written, the doubt stays.
    pub fn settle(&mut self, paths: &Paths, volume: VolumeKind) -> Result<(), String> {
        let mut settled = self.trust.clone();
        settled.settle();
        settled
            .write(&paths.trust())
            .map_err(|error| error.to_string())?;
        tracing::warn!("an operator has accepted this node's copy of {volume} as it is");
        self.trust = settled;
        Ok(())
    }

    /// Writes the record if it has changed. If the write fails, the change lasts only until this agent exits.
    fn write_changes(&self, before: &Trust, paths: &Paths) {
        if self.trust == *before {
            return;
        }
        if let Err(error) = self.trust.write(&paths.trust()) {
            tracing::error!("{error}; the state of the copies is lost when this agent ends");
        }
    }
}

fn log_verified(differs: Option<u64>, what: VolumeKind) {
    match differs {
        Some(0) => {
            tracing::info!("an online verification found both copies of {what} the same")
        }
        Some(kib) => tracing::error!(
            "an online verification found {kib} KiB that differ between the two copies of {what}"
        ),
        None => {
            tracing::warn!("an online verification has ended, and DRBD does not say what it found")
        }
    }
}

/// The replication target: the secondary, if exactly one node is primary.
fn follower(resource: &Resource) -> Option<CopySide> {
    match (resource.is_primary(), resource.peer_primary()) {
        (true, false) => Some(CopySide::Peer),
        (false, true) => Some(CopySide::Here),
        (true, true) | (false, false) => None,
    }
}

fn node_name(config: &Config, side: CopySide) -> &str {
    let node = match side {
        CopySide::Here => config.this_node(),
        CopySide::Peer => config.peer_node(),
    };
    node.map_or("", |node| &node.name)
}

/// The ID for a new doubt: microseconds since the Unix epoch.
fn mark(now: SystemTime) -> u64 {
    let since = now
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::world::config;

    use super::*;

    /// DRBD at rest, with this much out of sync. DRBD does not report it if `out_of_sync` is empty.
    fn drbd(role: &str, out_of_sync: &str) -> Scripted {
        let events = format!(
            "exists resource name:r0 role:{role} suspended:no\n\
             exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected role:Secondary\n\
             exists device name:r0 volume:0 minor:0 disk:UpToDate\n\
             exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:Established \
             peer-disk:UpToDate {out_of_sync}\nexists -\n"
        );
        Scripted::new()
            .file("/sys/module/drbd/version", "9.2.18\n")
            .answer("drbdsetup events2 --now", 0, events)
    }

    struct Node {
        paths: Paths,
        config: Config,
        copy_trust: CopyTrust,
        _dir: tempfile::TempDir,
    }

    impl Node {
        fn new() -> Self {
            let dir = tempfile::tempdir().unwrap();
            let paths = Paths::rooted(dir.path().to_path_buf());
            std::fs::create_dir_all(paths.state()).unwrap();
            Self {
                copy_trust: CopyTrust::read(&paths).unwrap(),
                config: config(),
                paths,
                _dir: dir,
            }
        }

        fn records(&mut self, news: CopyEvent, drbd: &Scripted) {
            let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000);
            self.copy_trust
                .record_news(news, now, drbd, (&self.paths, &self.config));
        }

        fn doubted(&self) -> Option<&str> {
            let doubt = self.copy_trust.trust().doubt.as_ref()?;
            doubt.copy.as_deref()
        }
    }

    #[test]
    fn a_skipped_resync_is_doubted_by_the_name_of_its_target_and_beyond_the_end_of_the_agent() {
        for (side, name) in [(CopySide::Peer, "hatwo"), (CopySide::Here, "haone")] {
            let mut node = Node::new();
            let drbd = drbd("Primary", "out-of-sync:0");
            node.records(CopyEvent::Skipped(side), &drbd);
            assert_eq!(node.doubted(), Some(name));
            assert_eq!(
                CopyTrust::read(&node.paths).unwrap().trust(),
                node.copy_trust.trust()
            );
            node.records(CopyEvent::GoesOn, &drbd);
            assert_eq!(node.doubted(), None);
            assert_eq!(CopyTrust::read(&node.paths).unwrap().trust().doubt, None);
        }
    }

    #[test]
    fn a_comparison_is_kept_with_what_it_found_and_settles_nothing_that_drbd_does_not_say() {
        let mut node = Node::new();
        node.records(CopyEvent::Skipped(CopySide::Peer), &drbd("Primary", ""));
        node.records(CopyEvent::Verified, &drbd("Primary", ""));
        assert_eq!(node.doubted(), Some("hatwo"));
        node.records(CopyEvent::VerifyBroken, &drbd("Primary", "out-of-sync:0"));
        assert_eq!(node.doubted(), Some("hatwo"));
        node.records(CopyEvent::Verified, &drbd("Primary", "out-of-sync:0"));
        assert_eq!(node.doubted(), None);
        // The copy of the follower is the wrong one, until all of it was copied.
        node.records(CopyEvent::Verified, &drbd("Primary", "out-of-sync:8"));
        assert_eq!(node.doubted(), Some("hatwo"));
        let verified = node.copy_trust.trust().verified.clone().unwrap();
        assert_eq!((verified.ended, verified.out_of_sync_kib), (1_000, Some(8)));
        node.records(CopyEvent::Resynced, &drbd("Primary", "out-of-sync:4"));
        assert_eq!(node.doubted(), Some("hatwo"));
        node.records(CopyEvent::Resynced, &drbd("Primary", "out-of-sync:0"));
        assert_eq!(node.doubted(), None);
    }

    #[test]
    fn an_operators_confirmation_holds_only_if_it_can_be_stored() {
        let mut node = Node::new();
        node.records(CopyEvent::Skipped(CopySide::Here), &drbd("Secondary", ""));
        let elsewhere = Paths::rooted(node.paths.root().join("no/such"));
        assert!(
            node.copy_trust
                .settle(&elsewhere, VolumeKind::Datastore)
                .is_err()
        );
        assert_eq!(node.doubted(), Some("haone"));
        node.copy_trust
            .settle(&node.paths, VolumeKind::Datastore)
            .unwrap();
        assert_eq!(node.doubted(), None);
        assert_eq!(CopyTrust::read(&node.paths).unwrap().trust().doubt, None);
    }

    #[test]
    fn a_record_that_cannot_be_read_is_never_taken_for_no_doubt() {
        let node = Node::new();
        std::fs::write(node.paths.trust(), "{").unwrap();
        assert!(CopyTrust::read(&node.paths).is_err());
    }
}
