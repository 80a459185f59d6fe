//! An address family belongs to a link, not to the node.

use two_node_ha_config::*;

/// Both nodes, each with its address and further lines.
fn with(one: [&str; 2], two: [&str; 2]) -> Result<Parsed, Diagnostics> {
    let node = |name: &str, [address, more]: [&str; 2]| {
        format!("[[node]]\nname = \"{name}\"\naddress = \"{address}\"\n{more}\n")
    };
    let text = format!(
        "{}{}[volume]\nbacking_file = \"/opt/drbd0-backstore\"\n[fencing]\nmode = \"constraint\"\n",
        node("haone", one),
        node("hatwo", two)
    );
    parse_with_warnings(&text, "x.toml", Host::Any)
}

fn errors(found: Result<Parsed, Diagnostics>) -> Vec<String> {
    let found = found.unwrap_err();
    let errors = found.items().iter();
    errors
        .filter(|d| d.severity == Severity::Error)
        .map(|d| format!("{}: {}", d.line, d.message))
        .collect()
}

#[test]
fn corosyncs_links_and_drbd_may_each_be_of_a_family_of_their_own() {
    for (one, two) in [
        (
            "corosync_addresses = [\"10.0.0.1\", \"2001:db8::1\"]",
            "corosync_addresses = [\"10.0.0.2\", \"2001:db8::2\"]",
        ),
        (
            "corosync_addresses = [\"2001:db8::1\", \"10.0.0.1\"]",
            "corosync_addresses = [\"2001:db8::2\", \"10.0.0.2\"]",
        ),
        (
            "corosync_addresses = [\"2001:db8::1\"]",
            "corosync_addresses = [\"2001:db8::2\"]",
        ),
        (
            "drbd_address = \"2001:db8::1\"",
            "drbd_address = \"2001:db8::2\"",
        ),
        (
            "drbd_address = \"2001:db8::1\"\ncorosync_addresses = [\"10.0.0.1\", \"10.1.0.1\"]",
            "drbd_address = \"2001:db8::2\"\ncorosync_addresses = [\"10.0.0.2\", \"10.1.0.2\"]",
        ),
    ] {
        with(["10.0.0.1", one], ["10.0.0.2", two]).unwrap();
    }
    let of_v6 = ["2001:db8::1", "drbd_address = \"10.0.0.1\""];
    with(of_v6, ["2001:db8::2", "drbd_address = \"10.0.0.2\""]).unwrap();
}

#[test]
fn the_two_ends_of_a_link_are_of_one_family() {
    let nodes = errors(with(["10.0.0.1", ""], ["2001:db8::2", ""]));
    assert_eq!(
        nodes,
        ["7: `node.address` is IPv4 on the first node and IPv6 on the second"]
    );

    let links = errors(with(
        [
            "10.0.0.1",
            "corosync_addresses = [\"10.0.0.1\", \"2001:db8::1\"]",
        ],
        [
            "10.0.0.2",
            "corosync_addresses = [\"2001:db8::2\", \"10.0.0.2\"]",
        ],
    ));
    assert_eq!(
        links,
        [
            "8: link 0 of `node.corosync_addresses` is IPv4 on the first node and IPv6 on the second",
            "8: link 1 of `node.corosync_addresses` is IPv6 on the first node and IPv4 on the second",
        ]
    );

    // The peer's end has the address by default, so the error points at the value that the file has.
    let given = "drbd_address = \"2001:db8::1\"";
    let drbd = errors(with(["10.0.0.1", given], ["10.0.0.2", ""]));
    assert_eq!(
        drbd,
        ["4: `node.drbd_address` is IPv6 on the first node and IPv4 on the second"]
    );
    let drbd = errors(with(["10.0.0.1", ""], ["10.0.0.2", given]));
    assert_eq!(
        drbd,
        ["8: `node.drbd_address` is IPv4 on the first node and IPv6 on the second"]
    );
    // If one node has an additional link, only that is reported.
    let more = "corosync_addresses = [\"10.0.0.1\", \"2001:db8::1\"]";
    let counts = errors(with(["10.0.0.1", more], ["10.0.0.2", ""]));
    assert_eq!(counts.len(), 1, "{counts:?}");
}

#[test]
fn a_second_cable_is_one_key_and_refused_by_its_line_where_it_could_not_help() {
    let cable = |last: u8| format!("cable_address = \"10.1.0.{last}\"");
    let parse = |one: &str, two: &str| with(["10.0.0.1", one], ["10.0.0.2", two]);
    let parsed = parse(&cable(1), &cable(2)).unwrap();
    let [address, own] = ["10.0.0.2", "10.1.0.2"].map(|ip| ip.parse::<std::net::IpAddr>().unwrap());
    assert_eq!(parsed.config.nodes[1].drbd_address, own);
    assert_eq!(parsed.config.nodes[1].corosync_addresses, [address, own]);
    for (one, two, error) in [
        (cable(1), String::new(), "4: only one of the two nodes"),
        (cable(1), cable(1), "8: both nodes have the address"),
        (
            "cable_address = \"10.0.0.1\"".into(),
            cable(2),
            "4: `cable_address` is the node's",
        ),
        (
            "cable_address = \"2001:db8::1\"".into(),
            cable(2),
            "4: `cable_address` and `address`",
        ),
        (
            cable(1) + "\ncorosync_addresses = [\"10.0.0.1\"]",
            cable(2),
            "4: `corosync_addresses` lacks",
        ),
        (
            cable(1),
            cable(2) + "\n[corosync]\ntransport = \"udpu\"",
            "4: udpu cannot",
        ),
    ] {
        let found = errors(parse(&one, &two));
        assert!(found[0].starts_with(error), "{found:?}");
    }
}
