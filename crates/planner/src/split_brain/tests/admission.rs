//! The steps that a node accepts, decided by its own state. The machine's tests have what follows from that.

use crate::observation::{Known, Mount, Observation, Request, Role};
use crate::record::{Resolution, VolumeOwner};
use crate::split_brain::admission::{Admission, LocalState, may_take};
use crate::split_brain::plan::Step;
use crate::world::first_epoch;
use crate::world::{booted, given_the_volume};

/// haone, which DRBD has disconnected from hatwo.
fn alone() -> Observation {
    let mut o = booted();
    (o.drbd.connected, o.drbd.equal, o.drbd.alone) = (false, false, true);
    o
}

fn here<'a>(seen: &'a Observation, noted: &'a Known<Resolution>) -> LocalState<'a> {
    LocalState::of(seen, noted, false)
}

/// haone is the voter, and hatwo is away.
fn serving() -> Observation {
    let mut o = booted();
    given_the_volume(&mut o, Known::Present(first_epoch("haone")));
    (o.drbd.connected, o.drbd.equal) = (false, false);
    o
}

#[test]
fn a_node_that_serves_begins_to_give_its_data_up_only_for_a_split_brain_that_it_sees_itself() {
    let asked = Resolution::new("hatwo", "haone", false).marked("one");
    let begin = |seen: &Observation, noted: &Known<Resolution>, reported| {
        let here = LocalState {
            reported,
            ..here(seen, noted)
        };
        may_take(here, &Step::Begin, &asked.clone().over(mark(noted)))
    };
    let absent = &Known::Absent;
    let mut used = vec![serving()];
    // Each of these is less than a voter.
    for change in [
        |o: &mut Observation| o.mount = Mount::None,
        |o: &mut Observation| o.request = Request::Release,
        |o: &mut Observation| o.drbd.role = Role::Secondary,
    ] {
        let mut o = serving();
        change(&mut o);
        used.push(o);
    }
    let mut last = booted();
    last.drbd.connected = false;
    last.failover_unit = true;
    used.push(last);
    for mut o in used {
        let why = begin(&o, absent, false).unwrap_err();
        assert!(why.contains("sees no split brain"), "{why}");
        // A recorded resolution that keeps this node's data says nothing about giving it up.
        let kept = Known::Present(Resolution::new("haone", "hatwo", false).marked("two"));
        assert!(begin(&o, &kept, false).is_err());
        assert_eq!(
            begin(&o, absent, true),
            Ok(Admission::Due),
            "DRBD's handler"
        );
        assert_eq!(begin(&o, &kept, true), Ok(Admission::Due), "turned round");
        let given_up = Known::Present(Resolution::new("hatwo", "haone", false).marked("two"));
        assert_eq!(
            begin(&o, &given_up, false),
            Ok(Admission::Due),
            "begun anew"
        );
        o.drbd.alone = true;
        assert_eq!(begin(&o, absent, false), Ok(Admission::Due), "StandAlone");
        o.drbd.connected = true;
        assert!(begin(&o, absent, true).is_err(), "no split brain any more");
    }
    // The peer closed the connection, and this node knows of the split brain only from the peer.
    let mut quiet = booted();
    quiet.drbd.connected = false;
    assert_eq!(begin(&quiet, absent, false), Ok(Admission::Due));
    // The node whose data is kept needs no sign either.
    let keeps = Resolution::new("haone", "hatwo", false).marked("one");
    let seen = serving();
    assert_eq!(
        may_take(here(&seen, absent), &Step::Begin, &keeps),
        Ok(Admission::Due)
    );
}

fn mark(noted: &Known<Resolution>) -> &str {
    match noted {
        Known::Present(noted) => &noted.mark,
        Known::Absent | Known::Unreadable(_) => "",
    }
}

#[test]
fn no_step_that_a_peer_asks_for_cuts_or_empties_a_node_that_serves_or_is_connected() {
    let asked = Resolution::new("hatwo", "haone", true).marked("one");
    let noted = &Known::Present(asked.clone());
    let mut connected = booted();
    connected.drbd.connected = true;
    for o in [serving(), connected] {
        for step in [Step::Disconnect, Step::Discard, Step::Copy, Step::Unban] {
            let taken = may_take(here(&o, noted), &step, &asked);
            let whole = step == Step::Unban && o.drbd.equal;
            assert_eq!(taken.is_err(), !whole, "{step:?}: {taken:?}");
        }
    }
}

#[test]
fn no_epoch_is_forgotten_while_drbd_is_connected_nor_that_of_the_copy_that_is_kept() {
    let asked = Resolution::new("haone", "hatwo", false).marked("one");
    let noted = &Known::Present(asked.clone());
    let mut o = alone();
    o.journal.highest_epoch = 5;
    o.journal.volume = Some(VolumeOwner {
        epoch: 4,
        owner: "haone".into(),
    });
    let forget = |o: &Observation, epoch| may_take(here(o, noted), &Step::Forget(epoch), &asked);
    assert_eq!(forget(&o, 4), Ok(Admission::Due));
    for epoch in [0, 3] {
        let why = forget(&o, epoch).unwrap_err();
        assert!(why.contains("which is kept, is of epoch 4"), "{why}");
    }
    (o.drbd.connected, o.drbd.alone) = (true, false);
    assert!(forget(&o, 4).unwrap_err().contains("connected"));
}

#[test]
fn a_resolution_begins_between_the_two_nodes_whichever_is_kept_and_between_no_others() {
    let seen = &alone();
    let begin = |winner: &str, loser: &str| {
        let noted = &Known::Absent;
        let asked = Resolution::new(winner, loser, false).marked("one");
        may_take(here(seen, noted), &Step::Begin, &asked)
    };
    assert_eq!(begin("haone", "hatwo"), Ok(Admission::Due));
    assert_eq!(begin("hatwo", "haone"), Ok(Admission::Due));
    for (winner, loser) in [
        ("haone", "haone"),
        ("haone", "hathree"),
        ("hathree", "haone"),
        ("hathree", "hafour"),
    ] {
        let why = begin(winner, loser).unwrap_err();
        assert!(why.contains("are not the two nodes"), "{why}");
    }
}

#[test]
fn epochs_above_that_of_the_volume_mounted_here_are_forgotten_and_its_own_never_is() {
    let mut o = alone();
    given_the_volume(
        &mut o,
        Known::Present(first_epoch("hatwo").taken_over_by("haone")),
    );
    o.journal.highest_epoch = 3;
    let asked = Resolution::new("haone", "hatwo", false).marked("one");
    let noted = &Known::Present(asked.clone());
    let forget = |seen: &Observation, epoch| {
        let step = Step::Forget(epoch);
        may_take(here(seen, noted), &step, &asked)
    };
    let why = forget(&o, 1).unwrap_err();
    assert!(why.contains("epoch 2, which is not given up"), "{why}");
    assert_eq!(forget(&o, 2), Ok(Admission::Due));
    assert_eq!(forget(&o, 3), Ok(Admission::Taken));
    o.journal.highest_epoch = 2;
    assert_eq!(forget(&o, 2), Ok(Admission::Taken));
}

#[test]
fn a_node_that_gives_its_data_up_forgets_no_epoch_before_it_is_cut_off_and_never_all_of_them() {
    let asked = Resolution::new("hatwo", "haone", false).marked("one");
    let noted = &Known::Present(asked.clone());
    let mut o = alone();
    o.journal.highest_epoch = 5;
    let forget = |o: &Observation, epoch| may_take(here(o, noted), &Step::Forget(epoch), &asked);
    assert_eq!(forget(&o, 4), Ok(Admission::Due));
    assert!(forget(&o, 0).is_err());
    // The link of a spare is down, and the spare may have to take over at any moment.
    let mut spare = o.clone();
    spare.drbd.alone = false;
    assert!(forget(&spare, 4).is_err());
    o.drbd.role = Role::Primary;
    assert!(forget(&o, 4).is_err());
}
