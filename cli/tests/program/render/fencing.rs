//! Several fence devices of one node, and the head start of the voter, by Pacemaker's scheduler.

use std::fs;

use super::scheduler::Cluster;
use super::{case, installed, program, render, told};

#[test]
fn the_devices_of_a_node_are_needed_together_by_level_and_only_the_first_waits() {
    let cib = render(&case("two-supplies"), &["pacemaker"]);
    let document = roxmltree::Document::parse(&cib).unwrap();
    let levels: Vec<_> = document
        .descendants()
        .filter(|n| n.has_tag_name("fencing-level"))
        .map(|n| ["target", "index", "devices"].map(|name| n.attribute(name).unwrap()))
        .collect();
    assert_eq!(
        levels,
        [
            ["haone", "1", "fence_haone,fence_haone-2"],
            ["hatwo", "1", "ipmi-two"],
            ["hatwo", "2", "fence_hatwo"],
        ]
    );
    let delays: Vec<_> = document
        .descendants()
        .filter(|n| n.attribute("name") == Some("pcmk_delay_base"))
        .map(|n| (n.attribute("id").unwrap(), n.attribute("value").unwrap()))
        .collect();
    let first = "fence_haone-instance_attributes-pcmk_delay_base";
    assert_eq!(delays, [(first, "haone:5s")]);
}

#[test]
fn with_one_device_for_each_node_there_is_no_topology_and_no_priority() {
    for name in ["example", "guide", "ipv6-two-links-device"] {
        let cib = render(&case(name), &["pacemaker"]);
        assert!(!cib.contains("topology"), "{name}: {cib}");
        assert!(!cib.contains("\"priority"), "{name}: {cib}");
    }
}

/// The seconds that Pacemaker on one node waits before it has its lost peer fenced.
fn waits(cluster: &Cluster, lost: &str) -> String {
    let graph = cluster.dir.path().join("graph.xml");
    let out = program(
        installed("crm_simulate")
            .arg("-x")
            .arg(&cluster.cib)
            .args(["-S", "-f", lost, "-G"])
            .arg(&graph),
        "pacemaker-cli-utils",
    );
    assert!(out.status.success(), "{}", told(&out));
    let graph = fs::read_to_string(graph).unwrap();
    let document = roxmltree::Document::parse(&graph).unwrap();
    // What waits for the fencing names it, too, without its attributes.
    let mut fencings = document
        .descendants()
        .filter(|n| n.has_tag_name("crm_event") && n.attribute("operation") == Some("stonith"))
        .filter(|n| n.attribute("on_node") == Some(lost))
        .filter_map(|n| n.children().find(|n| n.has_tag_name("attributes")));
    let delay = fencings
        .next()
        .unwrap()
        .attribute("CRM_meta_priority_fencing_delay");
    delay.unwrap_or("0").to_owned()
}

#[test]
fn the_node_without_the_voter_waits_before_it_has_the_other_fenced() {
    two_node_ha_sample::skip_without!(PACEMAKER);
    let mut cluster = Cluster::new(&case("two-supplies"), |c| c);
    cluster.step(&[]);
    assert_eq!(waits(&cluster, "haone"), "15");
    assert_eq!(waits(&cluster, "hatwo"), "0");
}
