//! The handlers keep the record of the lead, and isolate a node that has lost newer data.

use std::fs;

use super::node::{Node, SILENT};

const RECORD: &str = "var/lib/two-node-ha/lead";

/// A node with this record, whose `ip` only notes its calls.
fn node(lead: &str) -> Node {
    let node = Node::new("stonith", "20s");
    node.file(RECORD, lead);
    node.file("rules", "");
    node.program(
        "ip",
        &format!("echo \"$@\" >>{}", node.path("rules").display()),
    );
    node
}

fn read(node: &Node, file: &str) -> String {
    fs::read_to_string(node.path(file)).unwrap().trim().into()
}

#[test]
fn fence_peer_records_the_lead_only_if_it_lets_the_node_go_on() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (before, is_answered, after) in [
        ("even", true, "ahead"),
        ("chosen", true, "chosen"),
        ("even", false, "even"),
    ] {
        let node = node(before);
        if !is_answered {
            node.program("crmadmin", SILENT);
        }
        assert_eq!(node.call("fence-peer").0 == Some(4), is_answered);
        assert_eq!(read(&node, RECORD), after);
    }
}

#[test]
fn a_node_whose_disk_fails_is_isolated_unless_the_peer_has_every_write() {
    for (before, connection, disks, after, is_isolated) in [
        ("even", "Connected", "Failed/UpToDate", "behind", false),
        ("even", "WFConnection", "Failed/Outdated", "ahead", true),
        ("even", "WFConnection", "Failed/DUnknown", "even", true),
        ("ahead", "Connected", "Failed/UpToDate", "ahead", true),
        ("behind", "Connected", "Failed/UpToDate", "behind", false),
        ("behind", "WFConnection", "Failed/DUnknown", "behind", true),
        ("behind", "Connected", "Failed/Diskless", "ahead", true),
    ] {
        let node = node(before);
        node.drbd(connection, disks);
        let (_, _, reason) = node.call("local-io-error");
        assert_eq!(read(&node, RECORD), after, "{disks}");
        assert_eq!(
            reason.contains("is not served"),
            after == "ahead",
            "{reason}"
        );
        let rules = read(&node, "rules");
        for port in ["dport", "sport"] {
            assert_eq!(
                rules.contains(&format!("{port} 7788 to ")),
                is_isolated,
                "{rules}"
            );
        }
    }
}

#[test]
fn both_ends_of_a_resync_record_that_the_copies_are_the_same() {
    for (before, handler) in [("ahead", "unfence-peer"), ("behind", "after-resync-target")] {
        let node = node(before);
        node.drbd("WFConnection", "Inconsistent/DUnknown");
        node.call(handler);
        assert_eq!(read(&node, RECORD), before);
        node.drbd("Connected", "UpToDate/UpToDate");
        node.call(handler);
        assert_eq!(read(&node, RECORD), "even");
    }
}

#[test]
fn a_new_disk_in_the_place_of_a_newer_copy_is_not_filled_from_the_older_one() {
    for (before, disk, code, after) in [
        ("ahead", "Inconsistent", 1, "ahead"),
        ("even", "Inconsistent", 0, "behind"),
        // The loser of a split brain.
        ("ahead", "Outdated", 0, "behind"),
    ] {
        let node = node(before);
        node.drbd_with(
            "WFSyncUUID",
            "Secondary/Secondary",
            &format!("{disk}/UpToDate"),
        );
        let (answer, _, reason) = node.call("before-resync-target");
        assert_eq!(
            (answer, &*read(&node, RECORD)),
            (Some(code), after),
            "{reason}"
        );
    }
}
