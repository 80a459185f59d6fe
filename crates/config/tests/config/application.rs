//! `[workloads]` and `[[address]]`.

use two_node_ha_config::{Diagnostics, Host, Parsed, PodFailover, parse_with_warnings};

const NODES: &str = "node = [{ name = 'a', address = '192.0.2.1' }, { name = 'b', address = '192.0.2.2' }]\n\
                     volume.backing_file = '/opt/volume'\n";

fn parsed(more: &str) -> Result<Parsed, Diagnostics> {
    let text = format!("{NODES}fencing.mode = 'constraint'\n{more}\n");
    parse_with_warnings(&text, "file", Host::Any)
}

#[test]
fn pods_move_after_a_fencing_unless_the_file_says_never() {
    let failover = |more| parsed(more).unwrap().config.workloads.failover;
    assert_eq!(failover(""), PodFailover::Fenced);
    assert_eq!(failover("workloads.failover = 'never'"), PodFailover::Never);
}

#[test]
fn an_address_without_a_fence_device_is_accepted_with_a_warning() {
    let Parsed { config, warnings } = parsed("[[address]]\nip = '2001:DB8:0::5/64'").unwrap();
    assert_eq!(config.addresses[0].resource(), "address_2001-db8--5");
    assert!(
        warnings
            .to_string()
            .contains("both nodes can have this address")
    );
}

#[test]
fn an_address_that_cannot_follow_the_voter_is_refused() {
    for (table, why) in [
        ("", "lacks its `ip`"),
        ("ip = '192.0.2.9'", "for example \"192.0.2.9/24\""),
        ("ip = '192.0.2.9/33'", "from /1 to /32"),
        ("ip = '192.0.2.0/24'", "first or last address"),
        ("ip = '192.0.2.255/24'", "first or last address"),
        ("ip = '192.0.2.2/24'", "an address of `b`"),
        (
            "ip = '192.0.2.9/24'\n[[address]]\nip = '192.0.2.9/25'",
            "in two [[address]] tables",
        ),
        (
            "ip = '192.0.2.9/24'\nnic = 'eth0; id'",
            "not the name of an interface",
        ),
    ] {
        let errors = parsed(&format!("[[address]]\n{table}")).unwrap_err();
        assert!(errors.to_string().contains(why), "{table}: {errors}");
        assert_eq!(errors.errors(), 1, "{errors}");
    }
}

#[test]
fn a_level_of_fencing_that_leaves_the_power_on_is_a_warning() {
    for (level, failover, warns) in [
        (1, "fenced", false),
        (2, "fenced", true),
        (2, "never", false),
    ] {
        let text = format!(
            "{NODES}workloads.failover = '{failover}'\nfencing.device = [\
             {{ node = 'a', agent = 'fence_x' }}, {{ node = 'b', agent = 'fence_y' }}, \
             {{ node = 'b', agent = 'fence_ifmib', name = 'port', level = {level} }}]"
        );
        let Parsed { config, warnings } = parse_with_warnings(&text, "file", Host::Any).unwrap();
        let said = warnings.to_string();
        assert_eq!(said.contains("leaves the node's power on"), warns, "{said}");
        assert_eq!(config.fencing.leaves_power_on("a"), None);
    }
}
