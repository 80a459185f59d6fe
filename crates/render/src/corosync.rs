//! `corosync.conf`.

use std::time::Duration;

use two_node_ha_config::{Config, Node, Transport, Witness};

use super::witness::PROGRAM;
use super::{family, header};

/// The address family of all links, if they have the same one.
fn one_family(c: &Config) -> Option<u8> {
    let mut families = c.nodes.iter().flat_map(|n| &n.corosync_addresses);
    let first = family(*families.next()?);
    families.all(|a| family(*a) == first).then_some(first)
}

/// `/etc/corosync/corosync.conf`, the same on both nodes.
#[must_use]
pub fn render(c: &Config) -> String {
    render_nodes(c, &c.nodes.each_ref())
}

/// The same with only these nodes in its list.
#[must_use]
pub fn render_nodes(c: &Config, nodes: &[&Node]) -> String {
    let corosync = &c.corosync;
    let mut out = header("corosync", "/etc/corosync/corosync.conf on both nodes.");
    match corosync.transport {
        Transport::Knet => out.push_str(
            "#\n\
             # knet encrypts with the key /etc/corosync/authkey. Make it once, on one node, with\n\
             # `corosync-keygen`, and copy it to the other; it is of mode 0400 and root's.\n",
        ),
        Transport::Udpu => out.push_str(
            "#\n\
             # udpu is clear text without authentication: anybody on the network can stop the\n\
             # cluster. transport = \"knet\" in [corosync] is the safe choice.\n",
        ),
    }

    out += &format!(
        "\ntotem {{\n    version: 2\n    cluster_name: {}\n",
        c.cluster.name
    );
    match corosync.transport {
        Transport::Knet => {
            out += &format!(
                "    transport: knet\n    crypto_cipher: {}\n    crypto_hash: {}\n",
                corosync.crypto_cipher, corosync.crypto_hash
            );
        }
        Transport::Udpu => out += "    transport: udpu\n",
    }
    // `ip_version` applies to all links, so omit it if they mix IPv4 and IPv6. Corosync then tries both families, which
    // is unambiguous because all addresses are numeric.
    if let Some(family) = one_family(c) {
        out += &format!("    ip_version: ipv{family}\n");
    }
    out += &format!("    token: {}\n", corosync.token.as_millis());
    // By default this is 1.2 times the token, so that a large cluster has time to agree. With two nodes it may be
    // shorter than the token (corosync.conf(5)).
    out += &format!("    consensus: {}\n", corosync.consensus.as_millis());
    let links = c.nodes[0].corosync_addresses.len();
    for (link, port) in (0..links).zip(corosync.port..) {
        let number = match corosync.transport {
            Transport::Knet => "linknumber",
            Transport::Udpu => "ringnumber",
        };
        out += &format!("    interface {{\n        {number}: {link}\n        mcastport: {port}\n");
        if let (Some(witness), Transport::Knet, 1) = (&c.witness, corosync.transport, links) {
            out += &time_only_link(corosync.token, witness);
        }
        out += "    }\n";
    }
    out += "}\n\nnodelist {\n";
    for node in nodes {
        out += "    node {\n";
        for (link, address) in node.corosync_addresses.iter().enumerate() {
            out += &format!("        ring{link}_addr: {address}\n");
        }
        out += &format!(
            "        name: {}\n        nodeid: {}\n    }}\n",
            node.name, node.id
        );
    }
    out += "}\n\nquorum {\n    provider: corosync_votequorum\n";
    out += &match &c.witness {
        Some(witness) => quorum_device(witness),
        // two_node implies wait_for_all: after a start, a node waits until it has seen the other one once.
        // last_man_standing has no effect with two nodes, and auto_tie_breaker would disable two_node.
        None => "    two_node: 1\n".to_owned(),
    };
    out + "}\n\nlogging {\n    to_logfile: no\n    to_syslog: yes\n    to_stderr: no\n}\n"
}

/// Keeps nodes that have lost each other apart until the witness has decided between them.
///
/// If they met again during the vote, the loser would keep its quorum, and each Pacemaker could fence the other node. So the
/// link counts as down just before the ring breaks, and as up only after answers for the whole time of a vote. With a second
/// link, the first has to count as down well before the token's time, and its loss breaks no ring.
fn time_only_link(token: Duration, witness: &Witness) -> String {
    let timeout = token * 9 / 10;
    // knet's timer ticks every 200 ms.
    let interval = Duration::from_millis(400)
        .min(timeout / 2)
        .as_millis()
        .max(1);
    let answers = witness
        .vote_wait()
        .as_millis()
        .div_ceil(interval)
        .min(u8::MAX.into());
    format!(
        "        knet_ping_interval: {interval}\n        knet_ping_timeout: {}\n        knet_pong_count: {answers}\n",
        timeout.as_millis()
    )
}

/// If both nodes reach the witness and not each other, the heuristic decides. On a tie the vote stays where it is, so a
/// node that boots cannot take it from the one that works.
fn quorum_device(witness: &Witness) -> String {
    let [silence, vote, heuristic] = [
        witness.silence(),
        witness.vote_wait(),
        witness.heuristic_wait(),
    ]
    .map(|time| time.as_millis());
    let Witness { address, port, .. } = witness;
    format!(
        "    device {{
        model: net
        votes: 1
        timeout: {silence}
        sync_timeout: {vote}
        net {{
            host: {address}
            port: {port}
            tls: required
            algorithm: ffsplit
            keep_active_partition_tie_breaker: on
        }}
        heuristics {{
            mode: sync
            timeout: {heuristic}
            sync_timeout: {heuristic}
            exec_prefer: {PROGRAM} witness prefer
        }}
    }}
"
    )
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use two_node_ha_config::{Host, parse_with_warnings};

    use crate::drbd::Generation;

    const LINKS: &str = include_str!("cases/families-of-links.toml");
    const DRBD: &str = include_str!("cases/family-of-drbd.toml");

    fn config(text: &str) -> two_node_ha_config::Config {
        parse_with_warnings(text, "x.toml", Host::Any)
            .unwrap()
            .config
    }

    #[test]
    fn links_of_both_families_leave_corosync_to_look_for_either() {
        let text = super::render(&config(LINKS));
        assert!(!text.contains("ip_version"), "{text}");
        for ring in ["ring0_addr: 10.0.0.2\n", "ring1_addr: 2001:db8::2\n"] {
            assert!(text.contains(ring), "{text}");
        }
    }

    #[test]
    fn with_a_witness_the_only_link_stays_down_for_the_time_of_a_vote() {
        let render = |one: &str, two: &str, more: &str| {
            super::render(&config(&format!(
                "node = [{{ name = 'haone', address = '10.0.0.1' {one} }}, {{ name = 'hatwo', address = '10.0.0.2' {two} }}]\n\
                 volume.backing_file = '/opt/drbd0-backstore'\n{more}"
            )))
        };
        let witness = "witness.address = '10.0.0.9'";
        let times = "knet_ping_interval: 400\n        knet_ping_timeout: 2700\n        knet_pong_count: 15\n    }";
        assert!(render("", "", witness).contains(times));
        let [one, two] = [1, 2].map(|n| format!(", cable_address = '10.1.0.{n}'"));
        for other in [
            render(&one, &two, witness),
            render("", "", "fencing.mode = 'none'"),
        ] {
            assert!(!other.contains("knet_p"), "{other}");
        }
    }

    #[test]
    fn links_of_one_family_name_it_whatever_that_of_the_nodes_and_of_drbd() {
        assert!(super::render(&config(DRBD)).contains("    ip_version: ipv4\n"));
        let v6 = LINKS
            .replace("\"10.0.0.1\",\"2001:db8::1\"", "\"2001:db8::1\"")
            .replace("\"10.0.0.2\",\"2001:db8::2\"", "\"2001:db8::2\"");
        assert!(super::render(&config(&v6)).contains("    ip_version: ipv6\n"));
    }

    #[test]
    fn drbd_replicates_in_its_own_family() {
        for generation in [Generation::V84, Generation::V9] {
            let text = crate::drbd::render(&config(DRBD), generation, None);
            for end in ["ipv6 [2001:db8::1]:", "ipv6 [2001:db8::2]:"] {
                assert!(text.contains(end), "{text}");
            }
            assert!(!text.contains("10.0.0."), "{text}");
        }
    }
}
