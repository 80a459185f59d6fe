//! The rules for any number of fence devices.

use two_node_ha_config::{Host, parse, parse_with_warnings};

const NODES: &str = r#"
[[node]]
name = "haone"
address = "10.0.0.1"
[[node]]
name = "hatwo"
address = "10.0.0.2"
[volume]
backing_file = "/srv/drbd0"
"#;

/// A configuration with these lines in `[fencing]`, and a device for each entry: its node, agent, params and other
/// lines.
fn with(fencing: &str, devices: &[(&str, &str, &str, &str)]) -> String {
    let devices = devices.iter().enumerate().map(|(i, (node, agent, params, more))| {
        format!(
            "[[fencing.device]]\nname = \"device-{i}\"\nnode = \"{node}\"\nagent = \"{agent}\"\n\
             params = {{ {params} }}\n{more}\n"
        )
    });
    format!(
        "{NODES}[fencing]\n{fencing}\n{}",
        devices.collect::<String>()
    )
}

/// The errors, or else the warnings.
fn said(text: &str) -> String {
    match parse_with_warnings(text, "t.toml", Host::Any) {
        Ok(parsed) => parsed.warnings.to_string(),
        Err(errors) => errors.to_string(),
    }
}

const FIRST: &str = "delay = \"5s\"";
const AT_ONCE: &str = "both are fenced at once";

/// 9ec99dc accepted such files, so that an agent has to start with them.
#[track_caller]
fn warned(devices: &[(&str, &str, &str, &str)], why: &str) {
    let text = with("", devices);
    assert!(parse(&text, "t.toml", Host::Any).is_ok(), "{text}");
    let said = said(&text);
    assert!(said.contains(why), "{said}");
}

#[track_caller]
fn sound(fencing: &str, devices: &[(&str, &str, &str, &str)]) {
    assert_eq!(said(&with(fencing, devices)), "");
}

#[test]
fn one_management_controller_for_both_nodes_is_warned_of_among_any_number() {
    let ipmi = "fence_ipmilan";
    warned(
        &[
            ("haone", ipmi, "ip = \"10.1.0.1\"", FIRST),
            ("hatwo", ipmi, "ip = \"10.1.0.2\"", ""),
            (
                "haone",
                "fence_apc",
                "ip = \"10.1.0.9\", port = 1",
                "level = 2",
            ),
            (
                "hatwo",
                "fence_redfish",
                "ipaddr = \"10.1.0.1\"",
                "level = 2",
            ),
        ],
        "the same management controller",
    );
    // The spelling does not matter.
    warned(
        &[
            ("haone", ipmi, "ip = \"fd00::1\"", FIRST),
            ("hatwo", ipmi, "ip = \"FD00:0::1\"", ""),
        ],
        "the same management controller",
    );
}

#[test]
fn the_same_outlet_for_both_nodes_is_warned_of_and_another_one_of_the_same_strip_is_not() {
    let pdu = "fence_apc_snmp";
    let outlet = |port| format!("ip = \"10.1.0.9\", port = {port}, login = \"user{port}\"");
    let (one, two) = (outlet(1), outlet(2));
    warned(
        &[
            ("haone", pdu, &one, FIRST),
            ("hatwo", pdu, &two, ""),
            ("hatwo", pdu, "ip = \"10.1.0.9\", plug = \"1\"", ""),
        ],
        "switch the same outlet",
    );
    sound("", &[("haone", pdu, &one, FIRST), ("hatwo", pdu, &two, "")]);
    // The outlet is found by the node's name, or by a map of both.
    for params in [
        "ip = \"10.1.0.9\"",
        "ip = \"10.1.0.9\", pcmk_host_map = \"haone:1;hatwo:2\"",
    ] {
        sound(
            "",
            &[("haone", pdu, params, FIRST), ("hatwo", pdu, params, "")],
        );
    }
    let map = "ip = \"10.1.0.9\", pcmk_host_map = \"haone:1;hatwo:1\"";
    warned(
        &[("haone", pdu, map, FIRST), ("hatwo", pdu, map, "")],
        "switch the same outlet",
    );
}

#[test]
fn one_address_for_two_systems_is_valid() {
    let system = |n| format!("ip = \"10.1.0.1\", systems_uri = \"/redfish/v1/Systems/{n}\"");
    let redfish = "fence_redfish";
    sound(
        "",
        &[
            ("haone", redfish, &system(1), FIRST),
            ("hatwo", redfish, &system(2), ""),
        ],
    );
    warned(
        &[
            ("haone", redfish, &system(1), FIRST),
            ("hatwo", redfish, &system(1), ""),
        ],
        "the same management controller",
    );
    let bridged = |n| format!("ip = \"10.1.0.1\", target = \"0x{n}\"");
    let ipmi = "fence_ipmilan";
    sound(
        "",
        &[
            ("haone", ipmi, &bridged(72), FIRST),
            ("hatwo", ipmi, &bridged(74), ""),
        ],
    );
}

#[test]
fn an_outlet_that_is_named_twice_for_one_node_is_warned_of() {
    let pdu = "fence_apc_snmp";
    let devices = |port| {
        with(
            "",
            &[
                ("haone", pdu, "ip = \"10.1.0.8\", port = 1", FIRST),
                ("haone", pdu, port, ""),
                ("hatwo", pdu, "ip = \"10.1.0.8\", port = 2", ""),
            ],
        )
    };
    let twice = said(&devices("ip = \"10.1.0.8\", port = 1"));
    assert!(twice.contains("`haone` switch the same thing"), "{twice}");
    assert_eq!(said(&devices("ip = \"10.1.0.9\", port = 1")), "");
}

#[test]
fn a_partition_in_which_both_would_be_shot_is_warned_of_among_any_number() {
    let pdu = "fence_apc_snmp";
    let four = |one, two| {
        with(
            "",
            &[
                ("haone", pdu, "ip = \"10.1.0.8\", port = 1", one),
                ("haone", pdu, "ip = \"10.1.0.9\", port = 1", ""),
                ("hatwo", pdu, "ip = \"10.1.0.8\", port = 2", ""),
                ("hatwo", pdu, "ip = \"10.1.0.9\", port = 2", two),
            ],
        )
    };
    assert!(said(&four("", "")).contains(AT_ONCE));
    assert!(said(&four(FIRST, FIRST)).contains(AT_ONCE));
    assert_eq!(said(&four(FIRST, "")), "");
    assert_eq!(said(&four("", FIRST)), "");
}

#[test]
fn the_voters_head_start_does_for_a_delay_and_is_to_be_twice_as_long_as_one() {
    let ipmi = "fence_ipmilan";
    let two = |delay| {
        [
            ("haone", ipmi, "ip = \"10.1.0.1\"", delay),
            ("hatwo", ipmi, "ip = \"10.1.0.2\"", ""),
        ]
    };
    sound("voter_head_start = \"10s\"", &two(""));
    sound("voter_head_start = \"10s\"", &two(FIRST));
    let short = said(&with("voter_head_start = \"9s\"", &two(FIRST)));
    assert!(short.contains("less than twice"), "{short}");
    assert!(short.contains("voter_head_start = \"10s\""), "{short}");
}

/// two-node-ha.toml(5) has the first node's devices. The second node's are the same with another address and outlet.
#[test]
fn the_fence_devices_of_the_manual_are_valid_without_a_warning() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../man/two-node-ha.toml.5");
    let page = std::fs::read_to_string(page).unwrap();
    let (_, section) = page.split_once(".Sh FENCE DEVICES\n").unwrap();
    let (section, _) = section.split_once("\n.Sh ").unwrap();
    let mut seen = 0;
    for example in section.split(".Bd -unfilled -compact\n").skip(1) {
        let (devices, _) = example.split_once(".Ed").unwrap();
        assert!(devices.starts_with("[[fencing.device]]"), "{devices}");
        let other = devices
            .replace("haone", "hatwo")
            .replace("198.51.100.1\"", "198.51.100.2\"")
            .replace("port = \"1\"", "port = \"2\"")
            .replace("VM 1", "VM 2")
            .replace("vm1", "vm2");
        let text = format!("{NODES}[fencing]\nvoter_head_start = \"10s\"\n{devices}\n{other}");
        assert_eq!(said(&text), "", "{text}");
        seen += 1;
    }
    assert_eq!(seen, 8);
}
