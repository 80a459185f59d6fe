use std::cell::Cell;
use std::fs;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_host::backing_disk::Disk;
use two_node_ha_planner::world;

use super::*;

fn drbd(disk: &str, peer: &str, attach: i32) -> Scripted {
    let state = format!(
        "exists resource name:r0 role:Secondary suspended:no\n\
         exists connection name:r0 peer-node-id:0 conn-name:peer connection:Connected role:Primary\n\
         exists device name:r0 volume:0 minor:0 disk:{disk}\n\
         exists peer-device name:r0 peer-node-id:0 conn-name:peer volume:0 replication:Established peer-disk:{peer}\n\
         exists -\n"
    );
    Scripted::new()
        .file("/sys/module/drbd/version", "8.4.11\n")
        .answer("drbdsetup", 0, state)
        .answer("drbdmeta", 0, "")
        .answer("drbdadm", attach, "")
}

fn diskless() -> Scripted {
    drbd("Diskless", "UpToDate", 0)
}

/// DRBD holds the disk of the first appearance.
fn found(appearance: u32) -> Found {
    let disk = Disk {
        appearance: appearance.to_string(),
        ..Disk::default()
    };
    Found {
        disk,
        is_held: appearance == 0,
    }
}

fn with_disk_in_use(test: impl FnOnce(Watch<'_>)) {
    let root = tempfile::tempdir().unwrap();
    let paths = Paths::rooted(root.path().into());
    let mut volume = world::config().volume;
    volume.backing = Backing::Device("/disk".into());
    let mut block = [0; 4096];
    block[60..64].copy_from_slice(&0x8374_026b_u32.to_be_bytes());
    fs::write(root.path().join("disk"), block).unwrap();
    fs::create_dir_all(paths.run()).unwrap();
    let mut watch = Watch::new(&paths, &volume);
    watch
        .turn(&drbd("UpToDate", "UpToDate", 0), &|| Some(found(0)), 0)
        .unwrap();
    test(watch);
}

/// What is run when the disk is there anew, after the question for DRBD's state.
fn changes(watch: &mut Watch<'_>, runner: &Scripted) -> Vec<String> {
    let _ = watch.turn(runner, &|| Some(found(1)), 1);
    runner.calls().split_off(1)
}

#[test]
fn a_disk_that_is_back_is_filled_anew_once_and_only_from_a_good_copy() {
    with_disk_in_use(|mut watch| {
        for (disk, peer) in [
            ("UpToDate", "UpToDate"),
            ("Diskless", "DUnknown"),
            ("Diskless", "Inconsistent"),
        ] {
            assert!(
                changes(&mut watch, &drbd(disk, peer, 0)).is_empty(),
                "{disk}/{peer}"
            );
        }
        assert_eq!(
            changes(&mut watch, &diskless()),
            [
                "drbdmeta 0 v08 /disk internal apply-al",
                "drbdmeta 0 v08 /disk internal invalidate",
                "drbdadm attach r0"
            ]
        );
        assert!(changes(&mut watch, &diskless()).is_empty());
    });
}

#[test]
fn no_disk_is_attached_beside_a_command() {
    with_disk_in_use(|mut watch| {
        let _lock = lock::take(watch.paths, &watch.paths.pair_lock()).unwrap();
        assert!(changes(&mut watch, &diskless()).is_empty());
        assert!(watch.record.unwrap().is_waiting());
    });
}

#[test]
fn a_disk_that_is_swapped_after_the_look_is_not_written_to() {
    with_disk_in_use(|mut watch| {
        let (runner, next) = (diskless(), Cell::new(1));
        watch
            .turn(&runner, &|| Some(found(next.replace(2))), 1)
            .unwrap_err();
        assert_eq!(runner.calls().len(), 1);
    });
}

#[test]
fn a_new_agent_attaches_a_disk_only_if_the_one_before_saw_it_go() {
    for was_seen in [false, true] {
        with_disk_in_use(|mut watch| {
            if was_seen {
                watch.turn(&diskless(), &|| None, 1).unwrap();
            }
            let mut next = Watch::new(watch.paths, watch.volume);
            assert_eq!(changes(&mut next, &diskless()).is_empty(), !was_seen);
        });
    }
}

#[test]
fn an_attach_that_keeps_failing_is_given_up() {
    with_disk_in_use(|mut watch| {
        watch.failures = TRIES - 1;
        assert_eq!(
            changes(&mut watch, &drbd("Diskless", "UpToDate", 10)).len(),
            3
        );
        assert!(changes(&mut watch, &diskless()).is_empty());
    });
}
