//! Reads the volume without waiting for it forever.
//!
//! A read of a suspended volume blocks uninterruptibly until I/O resumes, and that is just when operators need the
//! agent to respond. So the read runs on its own thread, and the agent stops waiting for it after a timeout.

use std::collections::BTreeMap;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError, sync_channel};
use std::time::{Duration, Instant};

use two_node_ha_datastore::logs::ComparedLogs;
use two_node_ha_planner::Database;
use two_node_ha_planner::observation::{Contents, Known, Request};
use two_node_ha_planner::record::Epoch;

/// Timeout of a read. A few small files take milliseconds, and a busy disk takes longer, but not this long.
pub const PATIENCE: Duration = Duration::from_secs(5);

/// How long after a release Pacemaker may take to unmount the volume: its stop timeout plus a scheduling margin.
pub const UNMOUNT_GRACE: Duration = Duration::from_secs(150);

/// The content of the mounted volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeView {
    pub epoch: Known<Epoch>,
    /// The content of the databases' directories.
    pub databases: BTreeMap<Database, Contents>,
    pub logs: BTreeMap<Database, ComparedLogs>,
}

impl VolumeView {
    /// The view of a volume that is not mounted.
    pub fn nothing() -> Self {
        Self {
            epoch: Known::Absent,
            databases: BTreeMap::new(),
            logs: BTreeMap::new(),
        }
    }

    fn unknown() -> Self {
        let why = "the volume does not answer".to_owned();
        Self {
            epoch: Known::Unreadable(why.clone()),
            databases: Database::ALL
                .into_iter()
                .map(|database| (database, Contents::Trap(why.clone())))
                .collect(),
            logs: BTreeMap::new(),
        }
    }
}

/// Reads the volume, and remembers the last view.
#[derive(Debug, Default)]
pub struct VolumeReader {
    last: Option<VolumeView>,
    /// When the volume was last seen in use: the failover unit was connected, or a state directory linked to it.
    last_use: Option<Instant>,
    /// A read that has not returned yet.
    pending: Option<Receiver<VolumeView>>,
}

impl VolumeReader {
    /// Forgets the last view: the volume is not mounted.
    pub fn unmounted(&mut self) -> VolumeView {
        self.last = None;
        VolumeView::nothing()
    }

    /// Returns the cached view if this node has just released the volume. Reading it now could get the agent killed by
    /// Pacemaker's unmount. `leads` says whether a state directory still links to the volume.
    pub fn view_after_leaving(
        &mut self,
        request: Request,
        leads: bool,
        now: Instant,
    ) -> Option<VolumeView> {
        if request != Request::None || leads {
            self.last_use = Some(now);
            return None;
        }
        let last_use = self.last_use?;
        // The cache expires, because an operator may change a volume that stays mounted.
        if now.duration_since(last_use) >= UNMOUNT_GRACE || self.pending.is_some() {
            return None;
        }
        self.last.clone()
    }

    /// Runs `read` with a timeout. Returns the view, and whether the volume is unresponsive, in which case the view is
    /// the cached one. A `suspended` volume counts as unresponsive without being read.
    pub fn read(
        &mut self,
        suspended: bool,
        patience: Duration,
        read: impl FnOnce() -> VolumeView + Send + 'static,
    ) -> (VolumeView, bool) {
        if let Some(receiver) = &self.pending {
            // Discard the result of a read that timed out: it may mix data from before and after the stall.
            if receiver.try_recv() != Err(TryRecvError::Empty) {
                self.pending = None;
            }
        }
        if !suspended && self.pending.is_none() {
            // The channel has room for the answer, so that a late read can end.
            let (sender, receiver) = sync_channel(1);
            let thread = crate::thread::spawn("volume", move || {
                // Nobody receives the view if the agent ends.
                let _ = sender.send(read());
            });
            match (thread, receiver.recv_timeout(patience)) {
                (Ok(()), Ok(view)) => {
                    self.last = Some(view.clone());
                    return (view, false);
                }
                (Ok(()), Err(RecvTimeoutError::Timeout)) => self.pending = Some(receiver),
                (Ok(()), Err(RecvTimeoutError::Disconnected)) => {
                    tracing::error!("the check of the volume ended without a result");
                }
                (Err(error), _) => tracing::error!(%error, "no thread to check the volume"),
            }
        }
        (self.last.clone().unwrap_or_else(VolumeView::unknown), true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::sync::mpsc::channel;
    use std::sync::{Arc, Mutex};
    use two_node_ha_planner::world::first_epoch;

    const SOON: Duration = Duration::from_millis(20);
    const LONG: Duration = Duration::from_secs(60);

    fn view(epoch: u64) -> VolumeView {
        let mut record = first_epoch("haone");
        record.epoch = epoch;
        VolumeView {
            epoch: Known::Present(record),
            databases: BTreeMap::new(),
            logs: BTreeMap::new(),
        }
    }

    #[test]
    fn a_volume_that_does_not_answer_keeps_nobody_waiting_and_is_not_asked_again_meanwhile() {
        let mut reader = VolumeReader::default();
        assert_eq!(reader.read(false, LONG, || view(1)), (view(1), false));
        let (thaw, suspended) = channel::<()>();
        let suspended = Arc::new(Mutex::new(suspended));
        let asked = Arc::new(AtomicU32::new(0));
        let hang = || {
            let (suspended, asked) = (Arc::clone(&suspended), Arc::clone(&asked));
            move || {
                asked.fetch_add(1, Ordering::SeqCst);
                let _ = suspended.lock().unwrap().recv();
                view(2)
            }
        };
        for _ in 0..3 {
            assert_eq!(reader.read(false, SOON, hang()), (view(1), true));
        }
        while asked.load(Ordering::SeqCst) == 0 {
            std::thread::yield_now();
        }
        assert_eq!(asked.load(Ordering::SeqCst), 1);
        drop(thaw);
        // The late answer does not count as the current state.
        while reader.read(false, LONG, || view(3)) != (view(3), false) {
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_volume_that_is_known_to_be_suspended_is_not_touched() {
        let mut reader = VolumeReader::default();
        let (before, silent) = reader.read(true, LONG, || panic!("it was touched"));
        assert!(silent && matches!(before.epoch, Known::Unreadable(_)));
        assert!(
            before
                .databases
                .values()
                .all(|h| matches!(h, Contents::Trap(_)))
        );
        assert_eq!(reader.read(false, LONG, || view(1)), (view(1), false));
        let again = reader.read(true, LONG, || panic!("it was touched"));
        assert_eq!(again, (view(1), true));
    }

    #[test]
    fn a_volume_that_was_just_left_is_not_touched_before_its_unmount_is_overdue() {
        let mut reader = VolumeReader::default();
        let began = Instant::now();
        let at = |seconds| began + Duration::from_secs(seconds);
        // The volume was just mounted. The first read happens now, and not only when the role arrives.
        assert_eq!(reader.view_after_leaving(Request::None, false, began), None);
        reader.read(false, LONG, || view(1));
        assert_eq!(reader.view_after_leaving(Request::None, false, began), None);
        for request in [Request::Hold, Request::Release] {
            assert_eq!(reader.view_after_leaving(request, true, at(1)), None);
            assert_eq!(reader.view_after_leaving(request, false, at(2)), None);
        }
        reader.read(false, LONG, || view(2));
        assert_eq!(
            reader.view_after_leaving(Request::None, false, at(3)),
            Some(view(2))
        );
        assert_eq!(
            reader.view_after_leaving(Request::None, false, at(151)),
            Some(view(2))
        );
        assert_eq!(
            reader.view_after_leaving(Request::None, false, at(152)),
            None
        );
        // The failover unit has died, and the volume is still to be left.
        assert_eq!(
            reader.view_after_leaving(Request::None, true, at(153)),
            None
        );
        assert_eq!(
            reader.view_after_leaving(Request::None, false, at(154)),
            Some(view(2))
        );
        reader.unmounted();
        assert_eq!(
            reader.view_after_leaving(Request::None, false, at(155)),
            None
        );
    }

    #[test]
    fn an_observation_from_before_an_unmount_is_not_remembered() {
        let mut reader = VolumeReader::default();
        reader.read(false, LONG, || view(1));
        assert_eq!(reader.unmounted(), VolumeView::nothing());
        let (view, _) = reader.read(true, LONG, VolumeView::nothing);
        assert!(matches!(view.epoch, Known::Unreadable(_)));
    }

    #[test]
    fn a_link_in_the_place_of_a_database_on_the_volume_is_nothing_to_take_over() {
        for raft_alone in [false, true] {
            let dir = tempfile::tempdir().unwrap();
            let paths = two_node_ha_node::Paths::rooted(dir.path().to_path_buf());
            let config = two_node_ha_planner::world::config();
            // The raft files of this database have a directory of their own.
            let database = two_node_ha_planner::Database::K8sd;
            let state = paths.on_volume(&config, database);
            let mut place = state.clone();
            if raft_alone {
                place = two_node_ha_node::database::raft_directory(database, &state);
            }
            let elsewhere = dir.path().join("elsewhere");
            std::fs::create_dir_all(&elsewhere).unwrap();
            std::fs::write(elsewhere.join("open-1"), "").unwrap();
            std::fs::create_dir_all(place.parent().unwrap()).unwrap();
            std::os::unix::fs::symlink(&elsewhere, &place).unwrap();
            let view = super::super::node::volume(&paths, &config, &mut Default::default());
            let found = &view.databases[&database];
            assert!(
                matches!(found, Contents::Trap(why) if why.contains("is a link")),
                "{raft_alone}: {found:?}"
            );
        }
    }
}
