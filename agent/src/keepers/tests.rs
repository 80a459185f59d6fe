//! The loop of the keepers, and what the tests of each one begin with.

use std::fs;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::VolumeKind::{Datastore, Storage};
use two_node_ha_host::holder;
use two_node_ha_pacemaker::lock;
use two_node_ha_planner::keepers::corosync::{Start, UNITS};
use two_node_ha_planner::keepers::{Next, Step, storage::Step as OfStorage};
use two_node_ha_planner::world;

use super::keeper::{Context, Decide, Keeper};
pub use super::place::Place;
use super::*;
use crate::act::Error;
use crate::act::tests::Nobody;

/// One turn without the loop's pauses. Returns false if the keeper rests.
pub fn play<K: Keeper>(keeper: &mut K, cx: &Context<'_>) -> bool {
    let next = K::DECIDE(&keeper.observe(cx).unwrap());
    if let Next::Take(step, _) = &next {
        let _ = keeper.take(step, cx);
    }
    !matches!(next, Next::Rest(_))
}

/// DRBD's report of r0, from its role, its disk, its connection and the peer's disk.
pub fn describe_drbd(words: &str) -> String {
    let [role, disk, connection, peer] = words.split(' ').collect::<Vec<_>>()[..] else {
        return "exists -\n".into();
    };
    format!(
        "exists resource name:r0 role:{role} suspended:no\n\
         exists connection name:r0 peer-node-id:0 conn-name:peer connection:{connection} role:Unknown\n\
         exists device name:r0 volume:0 minor:0 disk:{disk}\n\
         exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:{peer}\n\
         exists -\n"
    )
}

/// A node with a storage.
fn node() -> (tempfile::TempDir, Place) {
    let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
    config.storage = world::storage();
    let paths = Paths::rooted(root.path().into());
    fs::create_dir_all(paths.run()).unwrap();
    (root, Place::new(&config, &paths))
}

/// A keeper that always wants to run `drbdadm`, which has no effect.
struct Eager;

impl Step for Eager {
    fn describe(&self) -> String {
        "run drbdadm".into()
    }

    fn uses_drbd(&self) -> bool {
        true
    }
}

impl Keeper for Eager {
    type View = ();
    type Step = Self;
    const NAME: Name = Name::Disk;
    const READS: &[Source] = &[Source::OWN_DRBD, Source::Devices];
    const PAUSE: Duration = Duration::from_secs(5);
    const DECIDE: Decide<Self> = |()| Next::Take(Self, "it is eager".into());

    fn observe(&mut self, cx: &Context<'_>) -> Result<(), Error> {
        assert!(cx.view.is_some());
        Ok(())
    }

    fn take(&mut self, _: &Self, cx: &Context<'_>) -> Result<(), Error> {
        assert!(cx.view.is_none(), "a guard would read the view");
        assert!(
            cx.board
                .take_drbd(cx.config.volume.kind(), cx.paths)
                .is_err(),
            "DRBD is free for others"
        );
        cx.outside
            .runner
            .run(&two_node_ha_command::Call::new("drbdadm", Self::PAUSE))
            .unwrap();
        Ok(())
    }
}

/// Whether a turn at this second takes the step.
fn acts(place: &Place, keeper: &mut dyn Driven, second: u64) -> bool {
    let runner = Scripted::new().answer("drbdadm", 0, "");
    let pause = keeper.turn(
        &place.outside(&runner, &Nobody),
        Duration::from_secs(second),
    );
    assert_eq!(pause.is_zero(), !runner.calls().is_empty());
    pause.is_zero()
}

#[test]
fn a_step_without_effect_is_taken_again_only_after_the_pause() {
    let (_root, place) = node();
    let mut keeper = Scope::new(&place.config, &place.paths, &place.board).drive(Eager);
    // The pause begins when the step has ended, a moment after its second.
    let taken = [0, 0, 5, 100, 105, 200].map(|second| acts(&place, &mut *keeper, second));
    assert_eq!(taken, [true, false, false, true, false, true]);
}

#[test]
fn nobody_works_on_drbd_beside_another_keeper_or_a_handler_and_the_datastore_never_waits_for_the_storage()
 {
    let (_root, place) = node();
    let Place {
        config,
        paths,
        board,
    } = &place;
    let who_acts = || {
        let each = config.per_volume().map(|config| {
            acts(
                &place,
                &mut *Scope::new(&config, paths, board).drive(Eager),
                0,
            )
        });
        each.collect::<Vec<_>>()
    };
    assert_eq!(who_acts(), [true, true]);
    for (volume, expected) in [(Datastore, [false, true]), (Storage, [true, false])] {
        let _other = board.take_drbd(volume, paths).unwrap();
        assert_eq!(who_acts(), expected, "beside a keeper of {volume}");
    }
    for (resource, expected) in [("r0", [false, false]), ("r1", [true, false])] {
        let _handler = lock::take(&paths.run(), resource, Duration::ZERO).unwrap();
        assert_eq!(who_acts(), expected, "beside a handler of {resource}");
    }
    let shown = board.list_intents().pop().unwrap();
    assert_eq!(
        (
            &*shown.keeper,
            shown.resource.as_deref(),
            shown.step.as_deref()
        ),
        ("disk", Some("r1"), Some("run drbdadm"))
    );
    assert_eq!(shown.reason, "it is eager; but a handler of r1 is running");
}

#[test]
fn a_wake_is_kept_for_its_keeper_alone_and_counts_once() {
    let (_root, Place { board, .. }) = node();
    board.wake_each(Name::Disk);
    assert!(!board.sleep((Storage, Name::Storage), Duration::ZERO));
    assert!(board.sleep((Storage, Name::Disk), Duration::MAX));
    assert!(!board.sleep((Storage, Name::Disk), Duration::ZERO));
    assert!(board.sleep((Datastore, Name::Disk), Duration::ZERO));
}

#[test]
fn a_change_wakes_the_keepers_that_read_it_and_of_drbd_only_those_of_that_volume() {
    let (_root, place) = node();
    for config in place.config.per_volume() {
        Scope::new(&config, &place.paths, &place.board).drive(Eager);
    }
    let list_woken = |source| {
        place.board.note_change(source);
        [Datastore, Storage].map(|volume| place.board.sleep((volume, Name::Disk), Duration::ZERO))
    };
    assert_eq!(list_woken(Source::Drbd(Storage)), [false, true]);
    assert_eq!(list_woken(Source::Drbd(Datastore)), [true, false]);
    assert_eq!(list_woken(Source::Devices), [true, true]);
    assert_eq!(list_woken(Source::Marks), [false, false]);
}

#[test]
fn nothing_is_killed_or_started_once_corosync_runs_again_or_the_node_has_the_role() {
    let (_root, place) = node();
    let verbs = |corosync: &str| {
        let runner = Scripted::new()
            .answer(
                "systemctl show",
                0,
                format!("ActiveState={corosync}\n\nActiveState=activating\n"),
            )
            .answer("systemctl", 1, "");
        let _ = corosync::Corosync::default().take(
            &Start(UNITS.into()),
            &place.context(&place.outside(&runner, &Nobody)),
        );
        let calls = runner.calls();
        calls
            .iter()
            .filter_map(|call| call.split(' ').nth(1))
            .collect::<Vec<_>>()
            .join(" ")
    };
    assert_eq!(verbs("failed"), "show kill start");
    assert_eq!(verbs("active"), "show");
    let _role = holder::take(&place.paths).unwrap();
    assert_eq!(verbs("failed"), "show");
}

#[test]
fn the_storages_marks_and_bans_stay_if_their_cause_is_back() {
    let (_root, place) = node();
    let runner = crate::act::tests::drbd("Secondary", "no", "StandAlone", "Off", "DUnknown");
    fs::write(place.paths.storage_split(), "").unwrap();
    place
        .board
        .storage_trust()
        .note_verification(Some(4), Some("hatwo"), 1);
    for step in [OfStorage::ClearMarks, OfStorage::Unban("hatwo".into())] {
        let taken = storage::Storage::default()
            .take(&step, &place.context(&place.outside(&runner, &Nobody)));
        assert!(
            taken.is_err() && place.paths.storage_split().exists(),
            "{step:?}"
        );
    }
}
