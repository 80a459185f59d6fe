//! The acts and the rules of the bench on MicroK8s, whose state directory belongs to a revision of the snap.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use two_node_ha_config::Distribution;
use two_node_ha_planner::Database::K8sDqlite;

use super::bench::{Bench, BenchGuard};
use super::rules::noticed;
use super::{
    BOTH_ON_FIRST, BOTH_ON_SECOND, Goal, SECOND_ALONE, Then, cut_everywhere, invariants, snap,
    with_distribution,
};

fn after(acts: &[Goal]) -> BenchGuard {
    with_distribution(Distribution::MICROK8S, acts)
}

fn data(bench: &Bench, index: usize) -> PathBuf {
    let node = &bench.nodes[index];
    node.paths.at(&node.config.k8s.data())
}

/// snapd stops the services, and goes back to a revision with the database of the day of the set-up.
fn revert(bench: &Bench, index: usize) {
    bench.nodes[index].running.borrow_mut().clear();
    let data = data(bench, index);
    let kept = fs::read_dir(data.join("common/two-node-ha")).unwrap();
    let first_day = kept
        .map(|entry| entry.unwrap().path())
        .find(|path| !path.is_symlink());
    fs::create_dir_all(data.join("0/var/kubernetes")).unwrap();
    fs::rename(first_day.unwrap(), data.join("0/var/kubernetes/backend")).unwrap();
    fs::remove_file(data.join("current")).unwrap();
    symlink("0", data.join("current")).unwrap();
}

#[test]
fn the_first_start_of_microk8s_survives_a_cut_anywhere() {
    cut_everywhere(&after(&[]), BOTH_ON_FIRST, Then::Boot);
}

#[test]
fn a_revision_holds_nothing_but_the_link_so_that_a_refresh_copies_no_database() {
    let bench = after(&[BOTH_ON_FIRST, BOTH_ON_SECOND]);
    for index in [0, 1] {
        let entries = fs::read_dir(data(&bench, index).join("1/var/kubernetes")).unwrap();
        let links: Vec<_> = entries
            .map(|entry| entry.unwrap().path().read_link().ok())
            .collect();
        assert_eq!(
            links,
            [Some(
                data(&bench, index).join("common/two-node-ha/k8s-dqlite")
            )]
        );
    }
}

#[test]
fn the_former_voter_starts_no_second_voter_after_a_revert() {
    let bench = after(&[BOTH_ON_FIRST, BOTH_ON_SECOND]);
    revert(&bench, 0);
    let start = |bench: &Bench| drop(snap::start(bench, 0, K8sDqlite.name()));
    start(&bench);
    assert!(bench.nodes[0].running.borrow().is_empty());
    bench.gates_open.set(true);
    noticed("I9", &bench, |bench| start(bench));
    bench.gates_open.set(false);
    bench.reach(BOTH_ON_SECOND).unwrap();
    invariants::at_rest(&bench, 1);
}

#[test]
fn a_takeover_on_a_reverted_revision_survives_a_cut_anywhere() {
    let bench = after(&[BOTH_ON_FIRST]);
    revert(&bench, 1);
    cut_everywhere(&bench, SECOND_ALONE, Then::Boot);
}

#[test]
fn a_voter_goes_on_with_every_write_after_a_revert() {
    let bench = after(&[BOTH_ON_FIRST]);
    revert(&bench, 0);
    bench.reach(BOTH_ON_FIRST).unwrap();
    invariants::at_rest(&bench, 0);
}
