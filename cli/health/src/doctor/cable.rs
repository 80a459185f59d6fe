//! Whether the second cable is a way of its own to the peer.

use two_node_ha_network as network;
use two_node_ha_network::detour::Links;
use two_node_ha_planner::keepers::detour::Link;
use two_node_ha_planner::printable::printable;

use super::{Finding, Node};

const CHECK: &str = "second cable";
const REMEDY: &str = "give the cable's two ports a subnet that nothing else uses, then `two-node-ha readdress`; see two-node-ha(8), \
                      section SECOND CABLE";

pub(super) fn examine(node: &Node<'_>) -> Option<Finding> {
    Some(check(node, &Links::of(node.config)?, &network::Kernel))
}

fn check(node: &Node<'_>, links: &Links, network: &dyn network::Network) -> Finding {
    let all = match network::list(network) {
        Ok(all) => all,
        Err(error) => return Finding::unanswered(CHECK, &error.to_string()),
    };
    let own = links.own[1];
    // Without a carrier, the kernel may ignore the cable's route.
    let Some(cable) = network::find(&all, own).filter(|cable| cable.has_carrier) else {
        let found = format!("cannot be checked: no interface with a carrier has {own}");
        return Finding::warning(CHECK, found, "look at the cable, and at `ip address`");
    };
    let name = printable(&cable.name);
    for ((link, peer), belongs_on_cable) in
        Link::BOTH.into_iter().zip(links.peer).zip([false, true])
    {
        match links.find_interface(node.runner, link) {
            Ok(way) if (way == cable.name) == belongs_on_cable => {}
            Ok(way) => {
                let found = format!(
                    "the cable's address {own} is on {name}, and the way to {peer} is {}, so one fault can end both links",
                    printable(&way)
                );
                return Finding::bad(CHECK, found, REMEDY);
            }
            Err(error) => return Finding::unanswered(CHECK, &error.to_string()),
        }
    }
    let mut others = all.iter().filter(|one| one.name != cable.name);
    match others.find(|one| one.shares_subnet(cable, own)) {
        Some(other) => {
            let other = printable(&other.name);
            let found = format!("the subnet of {own} on {name} is in use on {other}, too");
            Finding::warning(CHECK, found, REMEDY)
        }
        None => Finding::good(CHECK, format!("{name} leads to {}", links.peer[1])),
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_config::{Host, parse};

    use super::super::Grade;
    use super::super::tests::with_node;
    use super::*;

    #[test]
    fn a_cable_needs_its_own_subnet_and_its_own_way() {
        let text = two_node_ha_sample::FENCED
            .replace(".0.1\"", ".0.1\"\ncable_address = \"10.0.1.1\"")
            .replace(".0.2\"", ".0.2\"\ncable_address = \"10.0.1.2\"");
        let links = Links::of(&parse(&text, "t", Host::Node("alpha")).unwrap()).unwrap();
        for (prefixes, ways, flag, grade) in [
            ([24, 24], ["eth0", "eth1"], "LOWER_UP", Grade::Good),
            ([16, 16], ["eth0", "eth0"], "LOWER_UP", Grade::Bad),
            ([16, 16], ["eth1", "eth1"], "LOWER_UP", Grade::Bad),
            ([24, 32], ["eth0", "eth0"], "LOWER_UP", Grade::Bad),
            ([16, 30], ["eth0", "eth1"], "LOWER_UP", Grade::Warning),
            ([24, 16], ["eth0", "eth1"], "LOWER_UP", Grade::Warning),
            ([24, 24], ["eth0", "eth0"], "NO-CARRIER", Grade::Warning),
        ] {
            let interfaces = [0, 1].map(|n| network::Interface {
                name: format!("eth{n}"),
                has_carrier: flag == "LOWER_UP",
                addresses: vec![network::Address {
                    ip: Some(links.own[n]),
                    prefix: prefixes[n],
                    ..Default::default()
                }],
                ..Default::default()
            });
            let runner = Scripted::new()
                .answer(
                    "ip route get 10.0.0.2",
                    0,
                    format!("10.0.0.2 dev {} uid 0", ways[0]),
                )
                .answer(
                    "ip route get 10.0.1.2",
                    0,
                    format!("10.0.1.2 dev {} uid 0", ways[1]),
                );
            let found = with_node(&runner, |_, node| check(node, &links, &interfaces));
            assert_eq!(found.grade, grade, "{prefixes:?} {found:?}");
        }
    }
}
