//! What the handlers do otherwise if the pair has a witness.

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
    for (node, disk, decided) in [
        (Node::new("stonith", "20s"), "Consistent", "excluded"),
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

#[test]
fn the_source_of_a_resync_holds_the_constraint_with_a_new_mark_whatever_was_there() {
    for allowed in [None, Some("alpha"), Some("beta")] {
        let node = Node::with_witness();
        if let Some(name) = allowed {
            allow_only(&node, name);
        }
        let before = node.constraint();
        let (code, _, reason) = node.call("before-resync-source");
        assert_eq!(code, Some(0));
        let after = node.constraint().expect(&reason);
        assert!(after.contains("value=\"alpha\""), "{after}");
        assert_ne!(Some(after), before);
    }
    let node = Node::new("stonith", "20s");
    node.call("before-resync-source");
    assert_eq!(node.constraint(), None);
}

#[test]
fn a_resync_begins_although_its_constraint_cannot_be_placed() {
    // Exit codes of cibadmin: an outdated copy of the CIB, no quorum.
    for (refusal, tries) in [(103, 3), (106, 1)] {
        let node = Node::with_witness();
        let calls = node.path("calls");
        let script = format!(
            "[ $1 = --query ] && exec cat $CIB_file; echo >> {}; exit {refusal}",
            calls.display()
        );
        node.program("cibadmin", &script);
        let (code, _, reason) = node.call("before-resync-source");
        assert_eq!(code, Some(0));
        assert!(reason.contains("no constraint keeps"), "{reason}");
        assert_eq!(std::fs::read(calls).unwrap().len(), tries);
    }
}

#[test]
fn no_constraint_names_a_node_that_pacemaker_does_not_know() {
    let node = Node::with_witness();
    node.file("cib.xml", &super::node::CIB.replace("alpha", "gamma"));
    assert_eq!(node.call("before-resync-source").0, Some(0));
    assert_eq!(node.constraint(), None);
}

#[test]
fn only_the_node_that_a_constraint_allows_deletes_it() {
    for (node, allowed, stays) in [
        (Node::new("stonith", "20s"), "beta", false),
        (Node::with_witness(), "beta", true),
        (Node::with_witness(), "alpha", false),
    ] {
        allow_only(&node, allowed);
        node.drbd_with("Connected", "Secondary/Secondary", "UpToDate/UpToDate");
        let (_, _, reason) = node.call("unfence-peer");
        assert_eq!(node.constraint().is_some(), stays, "{reason}");
    }
}
