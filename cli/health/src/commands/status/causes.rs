//! Puts what follows from a dead link under that cause, so that the screen has one remedy for it.
//!
//! The JSON and the metrics keep each condition, since alerts name them.

use std::net::IpAddr;

use two_node_ha_config::Config;
use two_node_ha_planner::condition::{Condition, Severity};
use two_node_ha_planner::keepers::detour::Link;

const LINK_DOWN: &str = "link-down";
const LINK_BYPASSED: &str = "link-bypassed";

#[derive(Debug)]
pub(super) struct Message {
    pub cause: Condition,
    pub effects: Vec<Condition>,
}

impl Message {
    /// The worst of its conditions.
    pub fn find_severity(&self) -> Severity {
        (self.effects.iter()).fold(self.cause.severity, |worst, one| worst.min(one.severity))
    }
}

/// The link that a condition reports as dead. An agent tells that only in its words.
fn find_link(condition: &Condition, config: &Config) -> Option<Link> {
    if condition.id == LINK_BYPASSED {
        return (Link::BOTH.into_iter()).find(|link| condition.what.starts_with(link.name()));
    }
    let mut words = condition.what.split([' ', ',']);
    let address: IpAddr = words
        .find_map(|word| word.parse().ok())
        .filter(|_| condition.id == LINK_DOWN)?;
    config
        .nodes
        .iter()
        .find_map(|node| match node.address == address {
            true => Some(Link::Uplink),
            false => (node.cable_address == Some(address)).then_some(Link::Cable),
        })
}

/// The worst first.
pub(super) fn group(mut all: Vec<Condition>, config: &Config) -> Vec<Message> {
    let mut messages = Vec::new();
    for link in Link::BOTH {
        let is_of_link = |one: &Condition| find_link(one, config) == Some(link);
        // A missing carrier says more than the detour around it.
        let found = [LINK_DOWN, LINK_BYPASSED]
            .into_iter()
            .find_map(|id| all.iter().position(|one| one.id == id && is_of_link(one)));
        let Some(cause) = found.map(|at| all.remove(at)) else {
            continue;
        };
        let follows = |one: &mut Condition| match (link, &*one.id) {
            // Each node has its own cable to the switch.
            (Link::Uplink, LINK_DOWN) => false,
            (Link::Uplink, "witness-away" | "address-down") => true,
            (Link::Uplink, "voter-cannot-serve" | "spare-cannot-serve") => {
                one.what.contains("carrier")
            }
            _ => is_of_link(one),
        };
        let effects = all.extract_if(.., follows).collect();
        messages.push(Message { cause, effects });
    }
    messages.extend(all.into_iter().map(|cause| Message {
        cause,
        effects: Vec::new(),
    }));
    messages.sort_by_key(Message::find_severity);
    messages
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::fitness::SPARE_CANNOT_SERVE;
    use two_node_ha_planner::world;

    use super::*;
    use crate::conditions::WITNESS_AWAY;

    fn warn(id: &'static str, what: String) -> Condition {
        Condition {
            id: id.into(),
            severity: Severity::Warning,
            ..WITNESS_AWAY.raise(what)
        }
    }

    /// The ID of each message's cause, and the number of its effects.
    fn play(link: Link, addresses: &[String], flaw: &str) -> Vec<(String, usize)> {
        let mut config = world::config();
        for (node, last) in config.nodes.iter_mut().zip(1..) {
            node.cable_address = Some([203, 0, 113, last].into());
        }
        let mut all = vec![
            WITNESS_AWAY.raise("the witness does not vote for hatwo"),
            SPARE_CANNOT_SERVE.raise(flaw),
            warn(
                LINK_BYPASSED,
                format!("{} does not reach the other node", link.name()),
            ),
        ];
        let down = |ip| warn(LINK_DOWN, format!("eth0, the link of {ip}, has no carrier"));
        all.extend(addresses.iter().map(down));
        let messages = group(all, &config);
        assert_eq!(messages[0].find_severity(), Severity::Degraded);
        (messages
            .iter()
            .map(|one| (one.cause.id.to_string(), one.effects.len())))
        .collect()
    }

    #[test]
    fn a_dead_link_is_one_message_and_hides_no_remedy_of_another_cause() {
        let own = [world::config().nodes[1].address.to_string()];
        assert_eq!(
            play(Link::Uplink, &own, "eth0 has no carrier"),
            [(LINK_DOWN.into(), 3)]
        );
        assert_eq!(
            play(Link::Uplink, &[], "eth0 has a carrier, but"),
            [(LINK_BYPASSED.into(), 2)]
        );
        assert_eq!(
            play(Link::Uplink, &own, "its kubelet does not run").len(),
            2
        );
        let ends = ["203.0.113.1", "203.0.113.2"].map(String::from);
        let of_cable = play(Link::Cable, &ends, "its kubelet does not run");
        assert_eq!((of_cable.len(), &of_cable[2]), (3, &(LINK_DOWN.into(), 2)));
    }
}
