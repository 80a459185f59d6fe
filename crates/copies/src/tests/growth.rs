//! Copies of a volume that grows.

use std::fs;

use two_node_ha_disk::growing;

use super::{Node, SIZE};
use crate::unconfirmed::has_recorded_resync;
use crate::{Copy, CopyReason, Limits, Target};

fn make(node: &Node) -> Copy {
    node.copies
        .make(CopyReason::Asked, Limits::default(), &mut ())
        .unwrap()
}

#[test]
fn a_file_that_is_being_extended_is_read_and_copied_as_drbd_knows_it() {
    let node = Node::new(1);
    let (file, data) = (&node.copies.backing, Node::data(b'a', 0xA0));
    growing::begin(file, SIZE as u64).unwrap();
    fs::write(file, [data.clone(), vec![0; SIZE]].concat()).unwrap();
    assert!(has_recorded_resync(file, 2));
    assert!(fs::read(make(&node).path).unwrap() == data);
}

#[test]
fn a_copy_from_before_a_growth_is_restored_and_the_newer_metadata_does_not_vouch_for_it() {
    let node = Node::new(1);
    let (file, copy) = (&node.copies.backing, make(&node));
    fs::write(file, [vec![7; 16 * SIZE], Node::data(b'b', 0xB0)].concat()).unwrap();
    let target = Target::claim(file, &[]).unwrap();
    assert!(
        node.copies
            .restore(&copy, &target, &mut ())
            .unwrap()
            .has_grown
    );
    assert!(fs::read(file).unwrap().starts_with(&Node::data(b'a', 0xA0)));
    assert_eq!(node.copies.generation(), None);
}
