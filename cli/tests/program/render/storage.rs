//! The storage in Pacemaker's own scheduler: it never moves or blocks the voter (V2), and no stale copy is promoted (V3).

use std::fs;

use two_node_ha_pacemaker::FencingConstraint;

use super::change::brought;
use super::scheduler::{Cluster, is_voter, runs};
use super::{case, render};

const NODES: [&str; 2] = ["haone", "hatwo"];

fn edit(cluster: &Cluster, change: impl FnOnce(String) -> String) {
    fs::write(
        &cluster.cib,
        change(fs::read_to_string(&cluster.cib).unwrap()),
    )
    .unwrap();
}

/// haone is the voter. Then the copies of the storage get these promotion scores; a stale one has none.
fn running(scores: [Option<u32>; 2]) -> Cluster {
    let mut cluster = Cluster::new(&case("storage"), |xml| xml);
    is_voter(&cluster.step(&[]), "haone");
    for (id, score) in (1..).zip(scores) {
        let (set, pair) = (
            format!("<instance_attributes id=\"status-{id}\">"),
            score.map(|score| {
                format!("<nvpair id=\"s{id}\" name=\"master-storage_drbd\" value=\"{score}\"/>")
            }),
        );
        edit(&cluster, |cib| {
            cib.replace(&set, &(set.clone() + &pair.unwrap_or_default()))
        });
    }
    cluster
}

#[test]
fn no_state_of_the_storage_moves_or_blocks_the_voter() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let each = [None, Some(10), Some(10000)];
    for scores in each
        .into_iter()
        .flat_map(|one| each.map(|other| [one, other]))
    {
        for only in [None, Some("haone"), Some("hatwo")] {
            let mut cluster = running(scores);
            let rule = only.map(|node| {
                FencingConstraint::new("r1", "storage_drbd_clone", node).element("Promoted")
            });
            edit(&cluster, |cib| {
                cib.replace(
                    "</constraints>",
                    &(rule.unwrap_or_default() + "</constraints>"),
                )
            });
            for (voter, event) in [&[][..], &["--node-fail", "haone"]].into_iter().enumerate() {
                let (status, node) = (cluster.step(event), NODES[voter]);
                is_voter(&status, node);
                let is_good = scores[voter].is_some() && only.is_none_or(|only| only == node);
                assert_eq!(
                    runs(&status, "storage_fs", node),
                    is_good,
                    "{scores:?} {only:?} {status}"
                );
                assert!(!runs(&status, "storage_fs", NODES[1 - voter]), "{status}");
            }
        }
    }
}

#[test]
fn no_failure_of_the_storage_moves_the_voter() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for failure in [
        "fs_monitor_20000@haone=1",
        "fs_start_0@haone=5",
        "drbd_start_0@haone=5",
        "drbd_promote_0@haone=1",
    ] {
        let mut cluster = running([Some(10000); 2]);
        cluster.step(&[]);
        for _ in 0..4 {
            is_voter(
                &cluster.step(&["--op-inject", &format!("storage_{failure}")]),
                "haone",
            );
        }
    }
}

#[test]
fn the_storage_is_stopped_and_taken_out_whole_and_added_without_a_restart() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let cluster = Cluster::new(&case("storage"), |xml| xml);
    let without = cluster.dir.path().join("without.toml");
    fs::write(
        &without,
        fs::read_to_string(case("storage"))
            .unwrap()
            .split("[storage]")
            .next()
            .unwrap(),
    )
    .unwrap();
    assert_eq!(
        brought(&cluster.cib, &render(&without, &["pacemaker"])).stops,
        ["storage_drbd_clone", "storage_fs"]
    );
    assert!(
        !fs::read_to_string(&cluster.cib)
            .unwrap()
            .contains("storage")
    );
    let added = brought(&cluster.cib, &render(&case("storage"), &["pacemaker"]));
    assert!(
        added.drifts.iter().all(|drift| !drift.restarts),
        "{added:?}"
    );
}

#[test]
fn its_resource_has_its_own_port_and_no_resync_that_waits_for_the_datastores() {
    let text = render(&case("storage"), &["drbd", "--storage", "--drbd", "8.4"]);
    for part in ["resource r1 {", "192.0.2.2:7789;", "/dev/vg0/storage"] {
        assert!(text.contains(part), "{text}");
    }
    assert!(!text.contains("resync-after"), "{text}");
}
