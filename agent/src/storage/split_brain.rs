//! A split brain of the storage. Plan, admission and steps are those of the datastore's volume.

use std::sync::{Arc, TryLockError};

use two_node_ha_command::{Interrupt, Runner};
use two_node_ha_host::live;
use two_node_ha_host::mounts;
use two_node_ha_planner::observation::Mount;
use two_node_ha_planner::record::Resolution;
use two_node_ha_planner::split_brain::Side;
use two_node_ha_planner::split_brain::admission::{Admission, LocalState, may_take};
use two_node_ha_planner::split_brain::plan::Step;

use super::StorageState;
use crate::act::split_brain::Executor;
use crate::act::split_brain::copy::Copies;
use crate::observe::node;
use crate::observe::split_brain::{self as sides, Logs, NodeContext};
use crate::observe::volume_access::VolumeAccess;

impl StorageState {
    pub(super) fn here(&self) -> NodeContext<'_> {
        NodeContext {
            config: &self.config,
            paths: &self.paths,
            node: &self.node.name,
        }
    }

    /// This node's storage as one side of a split brain.
    pub fn side(&self, runner: &dyn Runner) -> Side {
        let access = VolumeAccess::default();
        sides::side(self.here(), runner, false, Logs::Unread, &access)
    }

    /// Takes a step on the thread of its request: a copy may take hours, and no other thread may wait for it (V2).
    pub fn resolve(
        &self,
        runner: &dyn Runner,
        step: &Step,
        asked: &Resolution,
    ) -> Result<(), String> {
        let _turn = match self.resolving.try_lock() {
            Ok(turn) => turn,
            Err(TryLockError::Poisoned(turn)) => turn.into_inner(),
            Err(TryLockError::WouldBlock) => {
                return Err(format!(
                    "{} is still busy with an earlier step, such as the copy",
                    self.node.name
                ));
            }
        };
        let here = LocalState {
            volume: self.config.volume.kind(),
            node: &self.node.name,
            peer: &self.peer,
            drbd: &live::drbd(runner, &self.config),
            is_used: !matches!(
                mounts::of_volume(&self.paths, &self.config),
                Ok(Mount::None)
            ),
            epochs: None,
            noted: &node::resolution(&self.paths),
            reported: self.paths.storage_split().exists(),
        };
        if may_take(here, step, asked)? == Admission::Taken {
            return Ok(());
        }
        let executor = Executor {
            here: self.here(),
            runner,
            copier: &Copies {
                config: Arc::clone(&self.config),
                root: self.paths.root().to_owned(),
            },
            held: false,
            interrupt: &Interrupt::default(),
        };
        let taken = executor.take(step, asked, &mut |_| {});
        self.wake_keeper();
        taken
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_drbd::Handler;
    use two_node_ha_evidence::{self as evidence, Evidence};
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;

    use super::*;

    const DISCARD: &str = "drbdadm connect --discard-my-data r1";
    const DATA: &[u8] = &[b'a'; 1 << 20];

    /// An agent that has just started on haone.
    fn agent(root: &tempfile::TempDir) -> StorageState {
        let mut config = world::config();
        config.storage = world::storage();
        let paths = Paths::rooted(root.path().into());
        StorageState::new(&config, &paths, Arc::default())
            .unwrap()
            .0
    }

    /// Not in /tmp, which may be fuller than a copy may leave it.
    fn node() -> tempfile::TempDir {
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let state = agent(&root);
        let paths = &state.paths;
        for (path, content) in [
            (paths.at("/proc/self/mountinfo".as_ref()), &b""[..]),
            (paths.at("/proc/sys/kernel/random/boot_id".as_ref()), b"1"),
            (paths.at(state.config.volume.backing.path()), DATA),
            (paths.storage_split(), b""),
        ] {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        root
    }

    fn drbd(connection: &str, written: u32) -> Scripted {
        let peer = match connection {
            "Connected" => "replication:Established peer-disk:UpToDate",
            _ => "replication:Off peer-disk:DUnknown",
        };
        let events = format!(
            "exists resource name:r1 role:Secondary suspended:no\n\
             exists connection name:r1 conn-name:peer connection:{connection} role:Unknown\n\
             exists device name:r1 volume:0 minor:1 disk:UpToDate written:{written}\n\
             exists peer-device name:r1 conn-name:peer volume:0 {peer}\nexists -\n"
        );
        Scripted::new()
            .file("/sys/module/drbd/version", "8.4.11\n")
            .answer("drbdsetup events2", 0, events)
            .answer("drbdadm get-gi r1", 0, "AA:10:0:4:1:1:0:0\n")
            .answer(DISCARD, 0, "")
            .answer("cibadmin", 0, "<constraints/>")
    }

    fn asked() -> Resolution {
        Resolution::new("hatwo", "haone", false).marked("one")
    }

    #[test]
    fn the_storage_is_discarded_only_with_a_current_copy_also_if_the_agent_dies_after_each_step() {
        let (root, alone) = (node(), drbd("StandAlone", 7));
        let take = |runner: &Scripted, step| agent(&root).resolve(runner, &step, &asked());
        take(&alone, Step::Begin).unwrap();
        let why = take(&alone, Step::Discard).unwrap_err();
        assert!(why.contains("there is no copy"), "{why}");
        take(&alone, Step::Copy).unwrap();
        let written = drbd("StandAlone", 8);
        let why = take(&written, Step::Discard).unwrap_err();
        assert!(why.contains("written to since"), "{why}");
        for runner in [&alone, &written] {
            assert!(!runner.calls().contains(&DISCARD.into()));
        }
        take(&alone, Step::Discard).unwrap();
        assert!(alone.calls().contains(&DISCARD.into()));

        let state = agent(&root);
        let name = state
            .side(&alone)
            .noted()
            .cloned()
            .unwrap()
            .copy
            .unwrap()
            .name;
        let copies = two_node_ha_copies::Copies::open(&state.config, root.path());
        assert_eq!(fs::read(copies.get(&name).unwrap().path).unwrap(), DATA);
    }

    #[test]
    fn a_copy_that_has_vanished_is_made_again_before_anything_is_discarded() {
        let (root, alone) = (node(), drbd("StandAlone", 7));
        let state = agent(&root);
        let take = |step| state.resolve(&alone, &step, &asked());
        take(Step::Begin).and_then(|()| take(Step::Copy)).unwrap();
        let copies = two_node_ha_copies::Copies::open(&state.config, root.path());
        fs::remove_file(&copies.list().unwrap().copies[0].path).unwrap();
        assert!(
            take(Step::Discard)
                .unwrap_err()
                .contains("nothing was discarded")
        );
        assert!(!alone.calls().contains(&DISCARD.into()));
        take(Step::Copy).and_then(|()| take(Step::Discard)).unwrap();
    }

    #[test]
    fn the_storages_resolution_lasts_until_it_is_finished_and_leaves_the_datastores_records_alone()
    {
        let (root, alone, equal) = (node(), drbd("StandAlone", 7), drbd("Connected", 7));
        let (state, datastore) = (agent(&root), Paths::rooted(root.path().into()));
        let theirs = Evidence::new(Handler::SplitBrain, 7);
        let theirs = evidence::write(&datastore.evidence(), &theirs).unwrap();
        state.resolve(&alone, &Step::Begin, &asked()).unwrap();
        assert!(!datastore.resolution().exists());
        assert_eq!(state.side(&alone).evidence, ["storage-split-brain"]);
        assert!(state.resolve(&alone, &Step::Unban, &asked()).is_err());
        assert!(state.status(&equal).split_brain);

        state.resolve(&equal, &Step::Finish, &asked()).unwrap();
        let side = state.side(&equal);
        assert!(side.evidence.is_empty() && side.noted().is_none());
        assert!(!state.status(&alone).split_brain);
        assert_eq!(evidence::read(&theirs).unwrap().resolved, None);
    }

    #[test]
    fn no_resolution_begins_on_a_connected_storage_or_beside_another_step() {
        let root = node();
        let state = agent(&root);
        let begin = |connection| state.resolve(&drbd(connection, 7), &Step::Begin, &asked());
        let why = begin("Connected").unwrap_err();
        assert!(why.contains("there is no split brain"), "{why}");
        let _other = state.resolving.lock().unwrap();
        let why = begin("StandAlone").unwrap_err();
        assert!(why.contains("still busy"), "{why}");
        assert!(!state.paths.resolution().exists());
    }
}
