//! What the two nodes do together for the encryption, through the agents' channel or through a command's login.

use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use two_node_ha_config::Config;
use two_node_ha_host::random;
use two_node_ha_peer::client::Peer;
use two_node_ha_planner::encryption::Offer;
use two_node_ha_protocol::peer::{self, Order, Refusal, Response};

use super::{Answer, Encryption, Link, Request, Stage, draw_key};

/// Beyond the time for a login.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
/// From clear text to the last stage, an exchange takes five.
const MOST_OFFERS: usize = 10;
/// Ports that IANA keeps unassigned. A probe draws one, so that it is unlikely to meet another probe.
pub const PROBE_PORTS: std::ops::Range<u16> = 225..241;
/// How long a probe waits for its packet to arrive, in milliseconds. Only a link that fails takes the later tries.
const KNOCKS: [u64; 3] = [200, 1500, 3500];

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A node could not be asked.
    #[error("{0}")]
    Silent(String),
    /// A node was asked, and has failed.
    #[error("{0}")]
    Failed(String),
    #[error(
        "{0} has a version of two-node-ha without encryption. Install this version there, or set drbd.encrypt = false"
    )]
    Older(String),
    #[error(
        "encrypted packets (ESP, IP protocol 50) from {from} do not arrive at {to} on {node}. If that link works, let them pass \
         each firewall on the way, in both directions. On {node}, with ufw: `ufw allow proto esp from {from}`; with firewalld: \
         `firewall-cmd --permanent --add-protocol=esp && firewall-cmd --reload`; with nftables: `{family} saddr {from} meta \
         l4proto esp accept`. If the network cannot carry ESP, and a tunnel of yours protects it: `encrypt = false` in [drbd]",
        family = if from.is_ipv4() { "ip" } else { "ip6" }
    )]
    Blocked {
        node: String,
        from: IpAddr,
        to: IpAddr,
    },
}

/// The links that DRBD's packets can take: its own, and with a second cable both that a detour uses.
pub fn list_links(config: &Config) -> Vec<Link> {
    let Some((own, peer)) = config.this_node().zip(config.peer_node()) else {
        return Vec::new();
    };
    let mut all = vec![(own.drbd_address, peer.drbd_address)];
    if let Some(cable) = own.cable_address.zip(peer.cable_address) {
        let both = [cable, (own.address, peer.address)];
        if both.contains(&all[0]) {
            all = both.into();
        }
    }
    all.into_iter()
        .map(|(own, peer)| Link { own, peer })
        .collect()
}

/// Does the work with this node as the first, and the peer's agent as the second.
pub fn through_agent<T>(
    own: Encryption<'_>,
    peer: &dyn Peer,
    work: impl FnOnce(&Pair<'_>) -> T,
) -> T {
    let names = [own.config.this_node(), own.config.peer_node()]
        .map(|node| node.map_or("", |node| &node.name));
    let ask = |which: usize, request: Request| {
        let fail = |why: &dyn Display| Error::Failed(format!("on {}, {why}", names[which]));
        if which == 0 {
            return own.answer(&request).map_err(|error| fail(&error));
        }
        let order = Order::Encryption(request);
        let request = peer::Request::Order {
            version: peer::VERSION,
            order,
        };
        match peer.ask(&request, own.config.peer.connect_timeout + ANSWER_TIMEOUT) {
            Ok(Response::Encryption { answer }) => Ok(answer),
            Ok(Response::Refused { reason }) => Err(match Refusal::read(&reason) {
                Refusal::UnknownRequest => Error::Older(names[1].into()),
                Refusal::Other => fail(&reason),
            }),
            Ok(other) => Err(fail(&format_args!("the agent has answered with {other:?}"))),
            Err(error) => Err(Error::Silent(error.to_string())),
        }
    };
    work(&Pair { names, ask: &ask })
}

/// Both nodes. Links are given as the first one sees them.
pub struct Pair<'a> {
    pub names: [&'a str; 2],
    pub ask: &'a dyn Fn(usize, Request) -> Result<Answer, Error>,
}

impl Pair<'_> {
    /// Both nodes' offers, without any effect.
    pub fn look(&self) -> Result<[Offer; 2], Error> {
        Ok([self.meet(0, None)?, self.meet(1, None)?])
    }

    /// Passes offers until neither node has more to say, and returns the lower of their stages.
    pub fn exchange(&self) -> Result<Stage, Error> {
        let mut own = self.meet(0, None)?;
        for _ in 0..MOST_OFFERS {
            let theirs = match self.meet(1, Some(own.clone())) {
                Err(Error::Older(_)) if !own.is_wanted => {
                    Offer::of_older_version(own.link.reverse())
                }
                answer => answer?,
            };
            let stage = theirs.stage;
            let next = self.meet(0, Some(theirs))?;
            if next == own {
                return Ok(stage.min(own.stage));
            }
            own = next;
        }
        Err(Error::Failed(format!(
            "the keys of {} and {} keep changing. Does another program remove states of `ip xfrm`?",
            self.names[0], self.names[1]
        )))
    }

    /// Switches the encryption on, if both nodes want it. [`Self::probe`] comes first.
    pub fn begin(&self) -> Result<Stage, Error> {
        (self.ask)(0, Request::Begin)?;
        self.exchange()
    }

    /// Fails unless ESP passes the link in both directions. It changes nothing that lasts.
    pub fn probe(&self, link: Link) -> Result<(), Error> {
        let [chance] = random::draw().map_err(|error| Error::Failed(error.to_string()))?;
        let port = PROBE_PORTS.start + u16::from(chance) % (PROBE_PORTS.end - PROBE_PORTS.start);
        self.probe_port(link, port)
    }

    /// The same for a port that DRBD does not use on this link yet. Returns whether the second node's port answers.
    pub fn reach_port(&self, link: Link, port: u16) -> Result<bool, Error> {
        self.probe_port(link, port)?;
        let [.., millis] = KNOCKS;
        self.ask_whether(0, Request::Knock { link, port, millis })
    }

    fn probe_port(&self, link: Link, port: u16) -> Result<(), Error> {
        let draw = || draw_key().map_err(|error| Error::Failed(error.to_string()));
        let (links, inbound) = ([link, link.reverse()], [draw()?, draw()?]);
        for which in 0..2 {
            let request = Request::PrepareProbe {
                link: links[which],
                port,
                inbound: inbound[which].clone(),
                outbound: inbound[1 - which].clone(),
            };
            (self.ask)(which, request)?;
        }
        // If nothing reaches the second node, it sends no answer either, so it is named first.
        let mut missing = vec![1, 0];
        for millis in KNOCKS {
            for which in missing.iter().map(|to| 1 - to) {
                let link = links[which];
                (self.ask)(which, Request::Knock { link, port, millis })?;
            }
            for which in std::mem::take(&mut missing) {
                if !self.ask_whether(which, Request::AskArrival(inbound[which].spi))? {
                    missing.push(which);
                }
            }
        }
        missing.first().map_or(Ok(()), |&which| {
            Err(Error::Blocked {
                node: self.names[which].into(),
                from: links[which].peer,
                to: links[which].own,
            })
        })
    }

    fn meet(&self, which: usize, theirs: Option<Offer>) -> Result<Offer, Error> {
        match (self.ask)(which, Request::Meet(theirs))? {
            Answer::Offer(offer) => Ok(offer),
            other => Err(self.refuse_answer(which, &other)),
        }
    }

    fn ask_whether(&self, which: usize, request: Request) -> Result<bool, Error> {
        match (self.ask)(which, request)? {
            Answer::Whether(is) => Ok(is),
            other => Err(self.refuse_answer(which, &other)),
        }
    }

    fn refuse_answer(&self, which: usize, answer: &Answer) -> Error {
        Error::Failed(format!(
            "{} has answered with {answer:?}",
            self.names[which]
        ))
    }
}
