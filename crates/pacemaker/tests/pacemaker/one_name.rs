//! Several entries of one name: after a change of node ids, a cluster keeps the old entries, and only the id
//! distinguishes them.

use proptest::prelude::*;
use two_node_ha_pacemaker::{Node, PeerMembership, Status, parse_cib, parse_crm_mon};

/// An old entry of beta, cleanly down, before the current one, which is lost.
const CIB: &str = include_str!("../fixtures/two-entries-of-one-name.cib.xml");
const CRM_MON: &str = include_str!("../fixtures/two-entries-of-one-name.crm_mon.xml");

const HEALTHY: &str = include_str!("../fixtures/cib.2.1.5.xml");

const DOWN: &str = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"down\"";
const LOST: &str = "in_ccm=\"0\" crmd=\"0\" join=\"down\" expected=\"member\"";
const ONLINE: &str = "in_ccm=\"1\" crmd=\"1\" join=\"member\" expected=\"member\"";

#[test]
fn an_old_entry_that_is_cleanly_down_does_not_speak_for_a_node_that_is_lost() {
    let cib = parse_cib(CIB).unwrap();
    assert_eq!(cib.peer_state("beta"), PeerMembership::UncleanOffline);
    let status = parse_crm_mon(CRM_MON).unwrap();
    assert_eq!(status.peer_state("beta"), PeerMembership::UncleanOffline);
    assert_eq!(status.node("beta").unwrap().id, "2");
    assert_eq!(status.peer_state("alpha"), PeerMembership::Online);
}

#[test]
fn the_order_of_the_entries_says_nothing() {
    let old = "<node name=\"beta\" id=\"1084759811\"";
    let (start, rest) = CRM_MON.split_once(old).unwrap();
    let (line, end) = rest.split_once('\n').unwrap();
    let (present, end) = end.split_once('\n').unwrap();
    let turned = format!("{start}{}\n{old}{line}\n{end}", present.trim_start());
    let status = parse_crm_mon(&turned).unwrap();
    assert_eq!(status.nodes[1].id, "2");
    assert_eq!(status.peer_state("beta"), PeerMembership::UncleanOffline);
}

/// A CIB with these nodes and states: the id, the name, and for a state the rest.
fn cib(nodes: &[(&str, &str)], states: &[(&str, &str, &str)]) -> String {
    let mut text = String::new();
    for line in HEALTHY.lines() {
        if line.contains("<node id=\"2\"") {
            for (id, name) in nodes {
                text += &format!("<node id=\"{id}\" uname=\"{name}\"/>\n");
            }
        } else if line.contains("<node_state") && line.contains("\"beta\"") {
            for (id, name, rest) in states {
                text += &format!("<node_state id=\"{id}\" uname=\"{name}\" {rest}/>\n");
            }
        } else {
            text += line;
            text.push('\n');
        }
    }
    text
}

fn beta(nodes: &[(&str, &str)], states: &[(&str, &str, &str)]) -> PeerMembership {
    parse_cib(&cib(nodes, states)).unwrap().peer_state("beta")
}

#[test]
fn a_state_is_that_of_the_node_of_its_id_whatever_it_is_called() {
    let one = [("2", "beta")];
    assert_eq!(
        beta(&one, &[("2", "renamed", DOWN)]),
        PeerMembership::CleanOffline
    );
    // A good state with another id does not count; a bad one would.
    assert_eq!(
        beta(&one, &[("9", "beta", DOWN)]),
        PeerMembership::UncleanOffline
    );
    // If both states exist, both count.
    for states in [
        [("9", "beta", DOWN), ("2", "beta", LOST)],
        [("2", "beta", DOWN), ("9", "beta", LOST)],
        [("2", "beta", DOWN), ("2", "beta", LOST)],
        [("2", "renamed", LOST), ("9", "beta", DOWN)],
    ] {
        assert_eq!(
            beta(&one, &states),
            PeerMembership::UncleanOffline,
            "{states:?}"
        );
    }
    let two = [("9", "beta"), ("2", "beta")];
    let old = ("9", "beta", DOWN);
    assert_eq!(
        beta(&two, &[old, ("2", "beta", DOWN)]),
        PeerMembership::CleanOffline
    );
    assert_eq!(
        beta(&two, &[old, ("2", "beta", ONLINE)]),
        PeerMembership::Online
    );
    // The current node was never seen.
    assert_eq!(beta(&two, &[old]), PeerMembership::UncleanOffline);
    // A state with another name does not concern beta.
    let other = [("2", "beta"), ("9", "gamma")];
    assert_eq!(
        beta(&other, &[("2", "beta", DOWN), ("9", "beta", LOST)]),
        PeerMembership::UncleanOffline
    );
    assert_eq!(
        beta(&other, &[("2", "beta", DOWN), ("9", "gamma", LOST)]),
        PeerMembership::CleanOffline
    );
}

/// The severity of a state: the less certain it is that the node is down, the worse.
fn severity(state: PeerMembership) -> u8 {
    match state {
        PeerMembership::CleanOffline => 0,
        PeerMembership::Online => 1,
        PeerMembership::Pending => 2,
        PeerMembership::UncleanOffline => 3,
        PeerMembership::Unknown => 4,
    }
}

fn attributes() -> impl Strategy<Value = String> {
    (
        prop::sample::select(vec!["0", "1", "true", "false", "nonsense"]),
        prop::sample::select(vec!["0", "1", "online", "offline", ""]),
        prop::sample::select(vec!["member", "down", "pending", "banned", ""]),
        prop::sample::select(vec!["member", "down", ""]),
    )
        .prop_map(|(member, crmd, join, expected)| {
            format!("in_ccm=\"{member}\" crmd=\"{crmd}\" join=\"{join}\" expected=\"{expected}\"")
        })
}

fn node() -> impl Strategy<Value = Node> {
    let name = prop::sample::select(vec!["beta", "beta", "beta", "alpha"]);
    (name, any::<[bool; 4]>()).prop_map(|(name, [online, unclean, pending, expected_up])| Node {
        name: name.into(),
        online,
        unclean,
        pending,
        expected_up,
        ..Node::default()
    })
}

proptest! {
    #[test]
    fn no_further_entry_of_a_name_makes_the_verdict_of_the_cib_milder(
        first in attributes(),
        further in prop::collection::vec(
            (prop::sample::select(vec!["2", "3", "4"]), any::<bool>(), any::<bool>(), attributes()),
            1..4,
        ),
        seen in any::<bool>(),
    ) {
        let nodes = vec![("2", "beta")];
        let states: Vec<_> = seen.then_some(("2", "beta", first.as_str())).into_iter().collect();
        let before = beta(&nodes, &states);
        let (mut nodes, mut states) = (nodes, states);
        for (id, listed, before, state) in &further {
            if *listed && *id != "2" {
                nodes.insert(if *before { 0 } else { nodes.len() }, (id, "beta"));
            }
            // The first state of the only entry is not an additional one.
            if seen || *id != "2" {
                states.insert(if *before { 0 } else { states.len() }, (id, "beta", state));
            }
        }
        prop_assert!(severity(beta(&nodes, &states)) >= severity(before), "{nodes:?} {states:?}");
    }

    #[test]
    fn no_further_entry_of_a_name_makes_the_verdict_of_crm_mon_milder(
        nodes in prop::collection::vec(node(), 1..4),
        further in node(),
        at in 0..4usize,
    ) {
        let mut status = Status {
            dc: Some("alpha".into()),
            nodes,
            ..Status::default()
        };
        prop_assume!(status.node("beta").is_some() && further.name == "beta");
        let before = status.peer_state("beta");
        status.nodes.insert(at.min(status.nodes.len()), further);
        let after = status.peer_state("beta");
        prop_assert!(severity(after) >= severity(before));
    }
}
