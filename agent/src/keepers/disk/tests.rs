use std::cell::Cell;
use std::fs;

use two_node_ha_command::scripted::Scripted;
use two_node_ha_config::Backing;
use two_node_ha_planner::keepers::disk::{self, TRIES};
use two_node_ha_planner::world;

use super::*;
use crate::act::tests::Nobody;
use crate::keepers::keeper::{Found, Outside};
use crate::keepers::tests::{Place, play};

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
    let disk = disk::Disk {
        appearance: appearance.to_string(),
        ..disk::Disk::default()
    };
    Found {
        disk,
        is_held: appearance == 0,
    }
}

struct Node {
    place: Place,
    keeper: Disk,
    _root: tempfile::TempDir,
}

impl Node {
    /// With its disk in use.
    fn new() -> Self {
        let (root, mut config) = (tempfile::tempdir().unwrap(), world::config());
        let paths = Paths::rooted(root.path().into());
        config.volume.backing = Backing::Device("/disk".into());
        let mut block = [0; 4096];
        block[60..64].copy_from_slice(&0x8374_026b_u32.to_be_bytes());
        fs::write(root.path().join("disk"), block).unwrap();
        fs::create_dir_all(paths.run()).unwrap();
        let mut node = Self {
            keeper: Disk::new(&paths, &config.volume),
            place: Place::new(&config, &paths),
            _root: root,
        };
        node.look(&drbd("UpToDate", "UpToDate", 0), &|| Some(found(0)));
        node
    }

    /// What is run in two turns, but for the questions for DRBD's state.
    fn look(&mut self, runner: &Scripted, find: &dyn Fn() -> Option<Found>) -> Vec<String> {
        let outside = Outside {
            network: &[],
            find_device: &|_, _| find(),
            ..self.place.outside(runner, &Nobody)
        };
        for _ in 0..2 {
            play(&mut self.keeper, &self.place.context(&outside));
        }
        runner
            .calls()
            .into_iter()
            .filter(|call| !call.starts_with("drbdsetup"))
            .collect()
    }

    /// The same when the disk is there anew.
    fn changes(&mut self, runner: &Scripted) -> Vec<String> {
        self.look(runner, &|| Some(found(1)))
    }
}

#[test]
fn a_disk_that_is_back_is_filled_anew_once_and_only_from_a_good_copy() {
    let mut node = Node::new();
    for (disk, peer) in [("UpToDate", "UpToDate"), ("Diskless", "DUnknown")] {
        assert!(
            node.changes(&drbd(disk, peer, 0)).is_empty(),
            "{disk}/{peer}"
        );
    }
    assert_eq!(
        node.changes(&diskless()),
        [
            "drbdmeta 0 v08 /disk internal apply-al",
            "drbdmeta 0 v08 /disk internal invalidate",
            "drbdadm attach r0"
        ]
    );
    assert!(node.changes(&diskless()).is_empty());
}

#[test]
fn no_disk_is_attached_beside_a_command_or_without_the_good_copy_whatever_was_decided() {
    let mut node = Node::new();
    let paths = node.place.paths.clone();
    let lock = lock::take(&paths, &paths.pair_lock()).unwrap();
    assert!(node.changes(&diskless()).is_empty());
    assert!(node.keeper.record.as_ref().unwrap().is_waiting());
    let mut attaches = |runner: &Scripted| {
        let outside = Outside {
            network: &[],
            find_device: &|_, _| Some(found(1)),
            ..node.place.outside(runner, &Nobody)
        };
        node.keeper
            .take(&Step::Attach, &node.place.context(&outside))
            .is_ok()
    };
    assert!(!attaches(&diskless()));
    drop(lock);
    assert!(!attaches(&drbd("Diskless", "DUnknown", 0)));
    assert!(attaches(&diskless()));
}

#[test]
fn a_disk_that_is_swapped_after_the_look_is_not_written_to() {
    let looks = Cell::new(0);
    let find = || Some(found(1 + looks.replace(looks.get() + 1) / 2));
    assert!(Node::new().look(&diskless(), &find).is_empty());
    assert_eq!(looks.get(), 3);
}

#[test]
fn a_new_agent_attaches_a_disk_only_if_the_one_before_saw_it_go() {
    for was_seen in [false, true] {
        let mut node = Node::new();
        if was_seen {
            node.look(&diskless(), &|| None);
        }
        node.keeper = Disk::new(&node.place.paths, &node.place.config.volume);
        assert_eq!(node.changes(&diskless()).is_empty(), !was_seen);
    }
}

#[test]
fn an_attach_that_keeps_failing_is_given_up() {
    let (mut node, failing) = (Node::new(), drbd("Diskless", "UpToDate", 10));
    for _ in 0..TRIES {
        node.changes(&failing);
    }
    assert_eq!(node.changes(&failing).len(), 3 * TRIES);
    assert!(node.changes(&diskless()).is_empty());
}

#[test]
fn a_disk_with_the_newest_data_is_attached_as_it_is_and_never_emptied() {
    let mut node = Node::new();
    let paths = node.place.paths.clone();
    fs::create_dir_all(paths.state()).unwrap();
    lead::write(&paths.lead(), Lead::Ahead).unwrap();
    // DRBD calls any peer UpToDate beside a node without a disk.
    assert_eq!(node.changes(&diskless()), ["drbdadm attach r0"]);
}

#[test]
fn so_is_a_disk_beside_a_peer_that_has_lost_its_copy_too() {
    for peer in ["Diskless", "Inconsistent"] {
        let changes = Node::new().changes(&drbd("Diskless", peer, 0));
        assert_eq!(changes, ["drbdadm attach r0"], "{peer}");
    }
}

#[test]
fn so_is_a_disk_of_which_no_record_says_that_it_is_the_older_one() {
    use two_node_ha_planner::keepers::lead::{Holding, OwnCopy, View};
    let failed = Holding {
        copy: OwnCopy::Failed,
        lead: Some(Lead::Even),
    };
    let mut node = Node::new();
    let isolated = || drbd("Diskless", "DUnknown", 0);
    assert!(node.changes(&isolated()).is_empty());
    let view = View {
        own: failed,
        recorded: failed.lead,
        has_record_failed: false,
        is_drbd_up: true,
        is_promotable_alone: false,
        is_isolated: Some(true),
        is_unfenced: false,
        cluster: None,
        may_have_ban: false,
        peer: Some(failed),
        may_attach: false,
    };
    let kind = node.place.config.volume.kind();
    node.place.board.publish_lead_view(kind, Some(view));
    assert_eq!(node.changes(&isolated()), ["drbdadm attach r0"]);
}

#[test]
fn a_disk_whose_metadata_calls_the_peer_outdated_is_left_to_a_person() {
    let mut node = Node::new();
    let disk = node.place.paths.root().join("disk");
    let mut block = fs::read(&disk).unwrap();
    block[59] = 0b11_0001;
    fs::write(disk, block).unwrap();
    assert!(node.changes(&diskless()).is_empty());
    let record = node.keeper.record.as_ref().unwrap();
    let left = record.condition(&node.place.config.volume).unwrap();
    assert!(left.what.contains("--overwrite"), "{left}");
}
