//! Counts how often a takeover waits for a disk. Each flush is a seek, an erase of flash or, on the volume, a way over
//! the network, and writes wait meanwhile.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;

use two_node_ha_disk::effects::Change;
use two_node_ha_disk::power::{self, Loss};

use super::{BOTH_ON_FIRST, SECOND_ALONE, after};

#[test]
fn a_takeover_waits_for_the_disk_no_more_often_than_it_must() {
    let bench = after(&[BOTH_ON_FIRST]);
    let flushes = Rc::new(Cell::new([0, 0]));
    let counted = Rc::clone(&flushes);
    let watch = move |_: usize, change: &Change<'_>| {
        if !matches!(
            change,
            Change::Sync(_) | Change::SyncDirectory(_) | Change::SyncAll(_)
        ) {
            return;
        }
        let on_volume = power::describe(change).contains("/mnt/");
        let mut now = counted.get();
        now[usize::from(on_volume)] += 1;
        counted.set(now);
    };
    let attic = bench.dir.join("attic");
    power::plug_in(&attic, Loss::Nothing, Rc::new(watch), BTreeSet::new());
    bench.reach(SECOND_ALONE).unwrap();
    let [node, volume] = flushes.get();
    eprintln!("flushes of a takeover: {node} on the node's disk, {volume} on the volume");
    assert!(node <= 30 && volume <= 34, "{node}, {volume}");
}
