use crate::condition::expect_raised;
use crate::world;

use super::Seen::{Idle, InUse, Nothing, Unused};
use super::*;

fn disk(appearance: u64) -> Disk {
    Disk {
        model: Some("Fast\x1b[2J\nDisk".into()),
        serial: Some("S1".into()),
        appearance: appearance.to_string(),
    }
}

/// A disk in use, and then this at these seconds.
fn after(life: impl IntoIterator<Item = (u64, Seen)>) -> Record {
    let mut record = Record::default();
    for (now, seen) in [(0, InUse(disk(0)))].into_iter().chain(life) {
        record.follow(seen, now, || Some("AB".into()));
    }
    record
}

fn conditions(record: &Record) -> Vec<Condition> {
    Vec::from_iter(record.condition(&world::config().volume))
}

fn expect_left(record: &Record, words: &str) {
    assert!(!record.may_attach() && !record.is_waiting(), "{record:?}");
    let said = expect_raised("disk-detached", &conditions(record)).describe();
    assert!(said.contains(words), "{said}");
}

#[test]
fn a_lost_disk_is_named_in_plain_text() {
    let said = expect_raised("disk-gone", &conditions(&after([(1, Nothing)]))).describe();
    assert!(
        said.contains("model Fast") && said.contains("serial number S1"),
        "{said}"
    );
    assert!(!said.contains(char::is_control), "{said:?}");
}

#[test]
fn the_same_disk_may_be_attached_whether_drbd_or_udev_was_first_or_its_absence_was_not_seen() {
    assert!(after([(1, Nothing), (99, Unused(disk(1)))]).may_attach());
    assert!(after([(1, Unused(disk(0))), (2, Nothing), (99, Unused(disk(1)))]).may_attach());
    assert!(after([(1, Unused(disk(1))), (99, Unused(disk(1)))]).may_attach());
}

#[test]
fn a_disk_with_errors_is_left_also_after_it_was_plugged_in_again_until_a_person_attaches_it() {
    let life = [
        (1, Unused(disk(0))),
        (1 + GRACE, Unused(disk(0))),
        (20, Nothing),
        (30, Unused(disk(1))),
        (40, InUse(disk(1))),
        (50, Unused(disk(2))),
    ];
    expect_left(&after(life[..2].to_vec()), "has had errors");
    expect_left(&after(life[..4].to_vec()), "has had errors");
    assert!(after(life).may_attach());
}

#[test]
fn a_restart_of_drbd_is_no_error_of_the_disk() {
    let record = after([
        (1, Unused(disk(0))),
        (2, Idle(disk(0))),
        (99, Unused(disk(0))),
    ]);
    assert_eq!(conditions(&record), []);
    assert!(!record.may_attach());
}

#[test]
fn a_disk_that_vanishes_three_times_a_day_is_left() {
    let every = |pause: u64| {
        after((1..=3).flat_map(|n| {
            [InUse(disk(n - 1)), Nothing, Nothing, Unused(disk(n))].map(|seen| (n * pause, seen))
        }))
    };
    expect_left(&every(3600), "3 times");
    assert!(every(DAY / 2).may_attach());
}

#[test]
fn a_clone_and_a_wiped_disk_are_other_disks_and_the_right_one_may_still_come() {
    for (serial, identifier) in [("S2", Some("AB")), ("S1", Some("CD")), ("S1", None)] {
        let mut record = after([(1, Nothing)]);
        let serial = Some(serial.into());
        record.follow(Unused(Disk { serial, ..disk(1) }), 2, || {
            identifier.map(Into::into)
        });
        expect_left(&record, "another disk");
        record.follow(Unused(disk(2)), 3, || Some("AB".into()));
        assert!(record.may_attach());
    }
}

#[test]
fn a_disk_whose_metadata_was_never_read_is_not_recognised() {
    let mut record = Record::default();
    record.follow(InUse(disk(0)), 0, || None);
    record.follow(Unused(disk(1)), 1, || None);
    assert!(!record.may_attach());
}
