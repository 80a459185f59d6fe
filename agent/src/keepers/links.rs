//! The keeper of the links that lose packets.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use two_node_ha_config::{Config, Node};
use two_node_ha_copies::unconfirmed::Unconfirmed;
use two_node_ha_copies::witness_connection;
use two_node_ha_drbd::{State, query};
use two_node_ha_network::shut_links;
use two_node_ha_network::shut_links::Shut;
use two_node_ha_network::{detour, probe};
use two_node_ha_pacemaker::fence;
use two_node_ha_planner::keepers::links::{
    Link, Obstacle, Quality, REQUESTS, STALL_MEMORY, Samples, Step, View, check_quorum_alone,
    decide, is_partly_lost,
};
use two_node_ha_quorum as quorum;

use super::keeper::{Context, Decide, Keeper, Name};
use crate::act::Error;

/// Corosync answers nobody while its members form anew. The next turn asks again.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(3);
/// After so many retransmissions in a row, a write has waited for well over a second.
const STALLED_FROM: u32 = 3;
/// From so many percent of lost pings on, one retransmission is a stall: most writes then wait for one, and a request to the
/// API needs several writes.
const HEAVY_LOSS: usize = 30;

/// Sends so many echo requests, and counts the answers.
type Echo = fn(IpAddr, u8) -> io::Result<u8>;

#[derive(Debug)]
pub struct Links {
    echo: Echo,
    samples: BTreeMap<IpAddr, Samples>,
    /// Whether the last look has found no rule, and no step has followed.
    is_all_open: bool,
    shut_since: Option<Duration>,
    last_stall: Option<Duration>,
}

impl Links {
    pub fn new(echo: Echo) -> Self {
        Self {
            echo,
            samples: BTreeMap::new(),
            is_all_open: false,
            shut_since: None,
            last_stall: None,
        }
    }

    fn read_rules(&mut self, cx: &Context<'_>, peer: &Node) -> Result<Shut, Error> {
        let shut = match self.is_all_open {
            true => Shut::default(),
            false => shut_links::read(cx.outside.runner, peer).map_err(Error::local)?,
        };
        self.is_all_open = shut == Shut::default();
        self.shut_since = (!self.is_all_open).then(|| self.shut_since.unwrap_or(cx.now));
        Ok(shut)
    }

    /// If this node's own port is the bad one, the witness may give it up. And a voter loses by a new connection.
    fn check_witness(&self, cx: &Context<'_>) -> Result<(), Obstacle> {
        let witness = cx.config.witness.as_ref().ok_or("there is no witness")?;
        let age = witness_connection::find_age(&cx.paths.run());
        let is_whole = |answers: u8| !is_partly_lost(REQUESTS.saturating_sub(answers));
        if age.is_none_or(|age| age < witness.peer_wait()) {
            return Err("the connection to the witness is too new to rely on");
        }
        if !(self.echo)(witness.address, REQUESTS).is_ok_and(is_whole) {
            return Err("the way to the witness may lose some, too");
        }
        match fence::local_cib(cx.outside.runner, QUESTION_TIMEOUT) {
            Ok(cib) if cib.fencing_enabled && !cib.maintenance_mode => Ok(()),
            Ok(_) => Err("fencing is off, or the cluster is in maintenance"),
            Err(_) => Err("Pacemaker does not say whether fencing is on"),
        }
    }

    /// What takes programs, and matters only beside a link that is lossy or shut.
    fn look_closer(&mut self, cx: &Context<'_>, [own, peer]: [&Node; 2], view: &mut View) {
        let runner = cx.outside.runner;
        let drbd = query::now_within(runner, QUESTION_TIMEOUT).ok();
        view.may_write_alone = drbd.as_ref().map(|drbd| may_write_alone(cx, drbd));
        let is_open_and_lossy = view
            .links
            .iter()
            .any(|link| link.is_lossy() && !link.is_shut);
        if is_open_and_lossy && is_stalled(cx, peer, drbd.as_ref(), &view.links) {
            self.last_stall = Some(cx.now);
        }
        view.has_stalled = self.last_stall.is_some_and(|at| cx.now < at + STALL_MEMORY);
        if view.links.len() > 1 {
            if let Some(connected) = detour::list_connected(runner, peer.id, QUESTION_TIMEOUT) {
                let rings = || own.corosync_addresses.iter().zip(&peer.corosync_addresses);
                for link in &mut view.links {
                    let is_it = |(own, peer)| peer == &link.address && connected.contains(own);
                    link.is_connected = Some(rings().any(is_it));
                }
            }
        }
        if is_open_and_lossy && view.has_stalled && view.may_write_alone == Some(true) {
            let votes = quorum::read_votes(runner, QUESTION_TIMEOUT).ok();
            view.keeps_quorum =
                votes.map(|votes| check_quorum_alone(&votes, || self.check_witness(cx)));
        }
    }
}

impl Keeper for Links {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Links;
    const PAUSE: Duration = Duration::from_secs(2);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let [own, peer] = find_nodes(cx.config)?;
        let shut = self.read_rules(cx, peer)?;
        let mut view = View {
            has_detour: detour::Links::of(cx.config).is_some(),
            is_drbd_cut: shut.is_drbd_cut,
            shut_for: cx.now.saturating_sub(self.shut_since.unwrap_or(cx.now)),
            ..View::default()
        };
        let is_used = |address: &IpAddr| {
            *address == peer.drbd_address || peer.corosync_addresses.contains(address)
        };
        for address in peer.addresses().into_iter().filter(is_used) {
            let samples = self.samples.entry(address).or_default();
            // A link without a route answers nothing.
            samples.add((self.echo)(address, REQUESTS).unwrap_or(0), cx.now);
            view.is_suspect |= samples.is_suspect();
            view.links.push(Link {
                address,
                quality: samples.judge(cx.now),
                carries_drbd: address == peer.drbd_address,
                is_connected: None,
                is_shut: shut.links.contains(&address),
            });
        }
        if view
            .links
            .iter()
            .any(|link| link.is_lossy() || link.is_shut)
        {
            self.look_closer(cx, [own, peer], &mut view);
        }
        cx.board.health().lossy_links = view.find_conditions();
        Ok(view)
    }

    /// The look has just ended with the votes. What changes meanwhile is seen by the next turn, which undoes the step.
    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let (runner, [_, peer]) = (cx.outside.runner, find_nodes(cx.config)?);
        self.is_all_open = false;
        match *step {
            Step::Shut(address) => shut_links::shut(runner, cx.config, address),
            Step::ShutWithDrbd(address) => shut_links::shut(runner, cx.config, address)
                .and_then(|()| shut_links::cut_drbd(runner, cx.config, peer)),
            Step::OpenAll => shut_links::open_all(runner, peer),
        }
        .map_err(Error::local)
    }
}

fn find_nodes(config: &Config) -> Result<[&Node; 2], Error> {
    let nodes = config.this_node().zip(config.peer_node()).map(Into::into);
    nodes.ok_or_else(|| Error::local("this machine is neither node"))
}

/// fence-peer lets no unconfirmed copy go on, and a volume without its disk here is read from the peer.
fn may_write_alone(cx: &Context<'_>, drbd: &State) -> bool {
    cx.config.volumes().all(|volume| {
        let marks = Unconfirmed::new(&cx.paths.for_volume(volume).run_of_volume());
        match drbd.resource(&volume.resource) {
            Some(own) if own.is_primary() => own.is_uptodate() && !marks.is_marked(),
            Some(_) | None => volume.is_storage(),
        }
    })
}

fn is_stalled(cx: &Context<'_>, peer: &Node, drbd: Option<&State>, links: &[Link]) -> bool {
    let is_heavy = |link: &Link| matches!(link.quality, Quality::Lossy(HEAVY_LOSS..));
    let least = if links.iter().any(is_heavy) {
        1
    } else {
        STALLED_FROM
    };
    cx.config.per_volume().any(|config| {
        let resource = drbd.and_then(|drbd| drbd.resource(&config.volume.resource));
        let endpoint = SocketAddr::new(peer.drbd_address, config.drbd.port);
        resource.is_some_and(|resource| resource.suspended)
            || probe::count_retransmissions(cx.outside.runner, endpoint)
                .is_ok_and(|count| count >= least)
    })
}

#[cfg(test)]
mod tests;
