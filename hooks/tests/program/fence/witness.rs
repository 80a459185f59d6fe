//! What the handlers do otherwise if the pair has a witness.

use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_pacemaker::{FencingConstraint, consent};

use super::node::Node;

const DOWN: &str = r#"in_ccm="false" crmd="offline" join="down" expected="down""#;

fn allow_only(node: &Node, name: &str) {
    let element = FencingConstraint::new("r0", "drbd_master_slave", name).element("Promoted");
    assert!(node.cibadmin(&["--create", "--scope", "constraints", "--xml-text", &element]));
}

/// The node has booted alone, with a constraint of its own in the CIB, and has fenced its peer.
fn booted_alone(node: Node) -> Node {
    node.drbd_with("WFConnection", "Secondary/Unknown", "Consistent/DUnknown");
    node.peer_that_ran(DOWN, "");
    allow_only(&node, "alpha");
    node
}

fn decision(node: &Node) -> String {
    node.call("fence-peer").1
}

#[test]
fn an_old_constraint_has_no_consistent_copy_promoted_unless_a_person_consents() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    assert_eq!(
        decision(&booted_alone(Node::new("stonith", "20s"))),
        "fenced"
    );
    let node = booted_alone(Node::with_witness());
    assert_eq!(decision(&node), "stale");
    let given = consent::give(&node.path("run/two-node-ha"), "r0").unwrap();
    assert_eq!(decision(&node), "fenced");
    drop(given);
    assert_eq!(decision(&node), "stale");
    node.drbd_with("WFConnection", "Secondary/Unknown", "UpToDate/DUnknown");
    assert_eq!(decision(&node), "fenced");
}

#[test]
fn a_peer_in_the_cluster_does_not_make_a_consistent_copy_the_newest() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (node, disk, decided) in [
        (Node::new("stonith", "20s"), "Consistent", "stale"),
        (Node::with_witness(), "Consistent", "stale"),
        (Node::with_witness(), "UpToDate", "excluded"),
    ] {
        let disks = format!("{disk}/DUnknown");
        node.drbd_with("WFConnection", "Secondary/Unknown", &disks);
        assert_eq!(decision(&node), decided);
        assert_eq!(node.constraint().is_some(), decided == "excluded");
    }
}

#[test]
fn corosyncs_quorum_device_shows_a_witness_that_the_configuration_lacks() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (quorum, decided) in [
        ("    two_node: 1\n", "fenced"),
        ("    device {\n        model: net\n    }\n", "stale"),
    ] {
        for is_broken in [false, true] {
            let node = booted_alone(Node::new("stonith", "20s"));
            if is_broken {
                node.file("etc/two-node-ha.toml", "nonsense");
            }
            let text = format!("quorum {{\n{quorum}}}\n");
            node.file("etc/corosync/corosync.conf", &text);
            assert_eq!(decision(&node), decided);
        }
    }
}

fn marks(node: &Node) -> Unconfirmed {
    Unconfirmed::new(&node.path("run/two-node-ha"))
}

#[test]
fn the_target_of_a_resync_goes_on_alone_only_once_the_peer_has_confirmed_its_copy() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for roles in ["Secondary/Unknown", "Primary/Unknown"] {
        for (is_down, later) in [(true, "fenced"), (false, "excluded")] {
            let node = Node::with_witness();
            marks(&node).enable().unwrap();
            assert_eq!(node.call("before-resync-target").0, Some(0));
            if is_down {
                node.peer_that_ran(DOWN, "");
            }
            node.drbd_with("WFConnection", roles, "UpToDate/DUnknown");
            assert_eq!(decision(&node), "stale");
            assert_eq!(node.constraint(), None);
            marks(&node).list().unwrap().remove().unwrap();
            node.call("before-resync-source");
            assert_eq!(decision(&node), later);
        }
    }
}

#[test]
fn a_resync_whose_target_cannot_be_marked_is_refused() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::with_witness();
    node.file("run/two-node-ha/unconfirmed", "no directory");
    let (code, _, reason) = node.call("before-resync-target");
    assert_eq!(code, Some(1));
    assert!(reason.contains("unconfirmed: Not a directory"), "{reason}");
    assert_eq!(decision(&node), "stale");
}

#[test]
fn without_a_witness_a_mark_stops_only_a_secondary() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (roles, decided) in [
        ("Secondary/Unknown", "stale"),
        ("Primary/Unknown", "excluded"),
    ] {
        let node = Node::new("stonith", "20s");
        marks(&node).enable().unwrap();
        assert_eq!(node.call("before-resync-target").0, Some(0));
        node.drbd_with("WFConnection", roles, "UpToDate/DUnknown");
        assert_eq!(decision(&node), decided);
    }
}

#[test]
fn under_an_agent_that_would_remove_no_mark_none_is_made() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let node = Node::new("stonith", "20s");
    assert_eq!(node.call("before-resync-target").0, Some(0));
    assert!(!marks(&node).is_marked());
}

#[test]
fn only_a_primary_with_the_witnesss_vote_and_a_peer_that_knows_the_witness_does_not_wait_for_the_fencing()
 {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (role, is_known, (nodes, quorate, vote), decided) in [
        ("Primary", true, (1, "Yes", "V"), "excluded"),
        ("Secondary", true, (1, "Yes", "V"), "undecided"),
        ("Primary", false, (1, "Yes", "V"), "undecided"),
        ("Primary", true, (2, "Yes", "V"), "undecided"),
        ("Primary", true, (1, "No", "V"), "undecided"),
        ("Primary", true, (1, "Yes", "NV"), "undecided"),
    ] {
        let node = Node::with_witness();
        node.peer(r#"in_ccm="false" crmd="offline" join="down" expected="member""#);
        node.drbd_with(
            "WFConnection",
            &format!("{role}/Unknown"),
            "UpToDate/DUnknown",
        );
        node.program(
            "corosync-quorumtool",
            &format!(
                "echo 'Nodes:  {nodes}\nQuorate:  {quorate}\n 1 1 A,{vote},NMW 192.0.2.1 (local)'"
            ),
        );
        if is_known {
            node.file("var/lib/two-node-ha/peer-returns-votes", "");
        }
        assert_eq!(
            decision(&node),
            decided,
            "{role} {is_known} {nodes} {quorate} {vote}"
        );
        assert_eq!(node.constraint().is_some(), decided == "excluded");
    }
}

#[test]
fn a_new_connection_to_the_witness_stops_a_secondary_that_may_have_missed_writes() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    for (role, theirs, socket, decided) in [
        ("Secondary", "DUnknown", 71, "fenced"),
        ("Secondary", "DUnknown", 7, "stale"),
        ("Secondary", "Outdated", 7, "outdated"),
        ("Primary", "DUnknown", 7, "fenced"),
    ] {
        let node = Node::with_witness();
        marks(&node).enable().unwrap();
        node.peer_that_ran(DOWN, "");
        node.drbd_with(
            "WFConnection",
            &format!("{role}/Unknown"),
            &format!("UpToDate/{theirs}"),
        );
        node.program("drbdsetup", &format!(
            "echo 'exists resource name:r0 role:{role} suspended:no
exists connection name:r0 conn-name:peer connection:WFConnection role:Unknown
exists device name:r0 volume:0 minor:0 disk:UpToDate
exists peer-device name:r0 conn-name:peer volume:0 replication:Off peer-disk:{theirs} resync-suspended:no
exists -'"));
        node.file(
            "etc/corosync/corosync.conf",
            " mcastport: 5405\n host: 192.0.2.9\n port: 5403\n",
        );
        node.file("run/two-node-ha/witness-connection", "71");
        node.file(
            "proc/net/tcp",
            &format!("0: 010200C0:9C40 090200C0:151B 01 0:0 0:0 0 0 0 {socket} 1\n"),
        );
        // The mark outlasts the call that has made it.
        assert_eq!(
            [decision(&node), decision(&node)],
            [decided; 2],
            "{role} {theirs} {socket}"
        );
        assert_eq!(marks(&node).is_marked(), decided == "stale");
    }
}
