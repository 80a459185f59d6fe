//! Whether clients can reach this node.
//!
//! A port can be dead although it has a carrier. With a second cable, both nodes then see that the link between them is down,
//! and a third machine tells whose port it is. Only one that has answered before counts, since a router may ignore all requests.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use two_node_ha_network as network;
use two_node_ha_network::LastInterfaces;
use two_node_ha_planner::fitness::{Flaw, Part};
use two_node_ha_planner::printable::printable;

use crate::keepers::keeper::Context;

const ANSWER: Duration = Duration::from_secs(1);
/// The pause between two searches for machines that answer.
const SEARCHES: Duration = Duration::from_secs(600);
/// Most routers have a name server, and the others refuse the connection.
const ROUTER_PORT: u16 = 53;

#[derive(Debug, Default)]
pub struct Uplink {
    references: BTreeSet<SocketAddr>,
    search_due: Duration,
}

fn answers(machine: &SocketAddr) -> bool {
    TcpStream::connect_timeout(machine, ANSWER).map_or_else(
        |error| error.kind() == ErrorKind::ConnectionRefused,
        |_| true,
    )
}

impl Uplink {
    pub fn find_flaw(&mut self, cx: &Context<'_>) -> Option<Flaw> {
        let address = cx.config.this_node()?.address;
        let own = LastInterfaces::load(cx.paths).interfaces.remove(&address)?;
        let flaw = |part, link: &str, what: &str| Flaw {
            part,
            what: format!("clients cannot reach it: {} {what}", printable(link)),
            remedy: "look at that cable, and at its port on the switch".into(),
        };
        let nics = cx
            .config
            .addresses
            .iter()
            .filter_map(|one| one.nic.as_ref());
        let mut links = nics
            .filter_map(|nic| network::resolve_link(cx.outside.network, cx.paths, nic))
            .chain([own.clone()]);
        if let Some(link) = links.find(|link| !network::has_carrier(cx.paths, link)) {
            return Some(flaw(Part::Uplink, &link, "has no carrier"));
        }
        let [uplink, cable] = cx.board.health().links?;
        let is_apart = !uplink.is_connected && cable.is_connected;
        if cx.now >= self.search_due || is_apart && self.references.is_empty() {
            self.search_due = cx.now + SEARCHES;
            let routers = network::list_gateways(cx.outside.network, address).unwrap_or_default();
            let routers = routers
                .into_iter()
                .map(|ip| SocketAddr::new(ip, ROUTER_PORT));
            let witness = cx
                .config
                .witness
                .as_ref()
                .map(|witness| SocketAddr::new(witness.address, witness.port));
            for machine in routers.chain(witness).filter(answers) {
                self.references.insert(machine);
            }
        }
        let reaches_others = is_apart && self.references.iter().any(answers);
        cx.board.health().reaches_others = reaches_others;
        (is_apart && !reaches_others && !self.references.is_empty()).then(|| {
            flaw(
                Part::Port,
                &own,
                "has a carrier, but reaches neither the other node nor the router or the witness",
            )
        })
    }
}
