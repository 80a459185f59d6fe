//! An address that follows the voter, in Pacemaker's own scheduler and CIB.

use std::fs;

use super::change::brought;
use super::scheduler::{Cluster, is_voter, runs};
use super::{case, render};

const ADDRESS: &str = "address_192.0.2.100";
const TABLE: &str = "[[address]]\nip = \"192.0.2.100/24\"\n";

/// Pacemaker's configuration for the example with more tables.
fn rendered(tables: &str) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, fs::read_to_string(case("example")).unwrap() + tables).unwrap();
    render(file.path(), &["pacemaker"])
}

fn running() -> Cluster {
    let mut cluster = Cluster::new(&case("example"), |_| rendered(TABLE));
    let status = cluster.step(&[]);
    is_voter(&status, "haone");
    assert!(runs(&status, ADDRESS, "haone"), "{status}");
    cluster
}

#[test]
fn the_address_moves_to_the_survivor() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let status = running().step(&["--node-fail", "haone"]);
    is_voter(&status, "hatwo");
    assert!(runs(&status, ADDRESS, "hatwo"), "{status}");
}

#[test]
fn no_failure_of_the_address_moves_the_voter() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for failure in [
        "monitor_20000@haone=7",
        "start_0@haone=1",
        "start_0@haone=5",
        "stop_0@haone=1",
    ] {
        let mut cluster = running();
        // More often than `migration-threshold` allows.
        for _ in 0..4 {
            let status = cluster.step(&["--op-inject", &format!("{ADDRESS}_{failure}")]);
            is_voter(&status, "haone");
            assert!(!runs(&status, ADDRESS, "hatwo"), "{failure}: {status}");
        }
    }
}

#[test]
fn a_survivor_that_cannot_have_the_address_still_takes_over() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let mut cluster = running();
    cluster.step(&["--op-inject", &format!("{ADDRESS}_start_0@hatwo=5")]);
    is_voter(&cluster.step(&["--node-fail", "haone"]), "hatwo");
}

#[test]
fn an_address_is_changed_and_removed_without_interrupting_the_datastore() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    // Nothing runs, or crm_verify would warn of a removed address until Pacemaker has stopped it.
    let cluster = Cluster::new(&case("example"), |_| rendered(TABLE));
    let ipv6 = "[[address]]\nip = \"2001:db8::5/64\"\n";
    for (tables, gone) in [
        (&*format!("{TABLE}nic = \"eth7\"\n"), "db8"),
        (TABLE, "eth7"),
        (ipv6, ADDRESS),
        ("", "IPaddr2"),
    ] {
        let change = brought(&cluster.cib, &rendered(tables));
        assert!(
            change.stops.is_empty() && !change.drifts.is_empty(),
            "{change:?}"
        );
        assert!(
            change.drifts.iter().all(|drift| !drift.restarts),
            "{change:?}"
        );
        let cib = fs::read_to_string(&cluster.cib).unwrap();
        assert!(
            !cib.split_once("<status").unwrap().0.contains(gone),
            "{cib}"
        );
    }
}
