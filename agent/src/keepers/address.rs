//! The keeper of the node's own addresses.

use std::collections::BTreeSet;
use std::time::Duration;

use two_node_ha_host::live;
use two_node_ha_host::store::Record as _;
use two_node_ha_network as network;
use two_node_ha_network::{Interface, LastInterfaces};
use two_node_ha_node::Paths;
use two_node_ha_planner::keepers::address::{Address, Place, Step, View, decide};
use two_node_ha_planner::observation::{PeerNode, Suspended};

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

#[derive(Debug)]
pub struct Addresses(LastInterfaces);

impl Addresses {
    pub fn new(paths: &Paths) -> Self {
        Self(LastInterfaces::load(paths))
    }
}

impl Keeper for Addresses {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Address;
    const READS: &[Source] = &[Source::Addresses];
    const PAUSE: Duration = Duration::from_secs(5);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let node = cx
            .config
            .this_node()
            .ok_or_else(|| Error::local("this host is neither node"))?;
        let (own, last) = (node.addresses(), &mut self.0.interfaces);
        let all = network::list(cx.outside.network).map_err(Error::local)?;
        last.retain(|ip, _| own.contains(ip));
        last.extend(
            own.iter()
                .filter_map(|ip| Some((*ip, network::find(&all, *ip)?.name.clone()))),
        );
        let held: BTreeSet<_> = all.iter().flat_map(Interface::list_held).collect();
        let look = |ip| {
            let place = match last.get(&ip) {
                None => Place::Foreign,
                Some(_) if network::find(&all, ip).is_some() => Place::OnLink,
                Some(link) if all.iter().any(|one| one.name == *link && !one.has_carrier) => {
                    Place::NoCarrier
                }
                Some(_) => Place::Removed,
            };
            let frees_writes =
                place == Place::Removed && ip == node.drbd_address && waits_for_dead_peer(cx);
            Address {
                ip,
                place,
                is_held: held.contains(&ip),
                frees_writes,
            }
        };
        Ok(View {
            addresses: held
                .union(&own.into_iter().collect())
                .copied()
                .map(look)
                .collect(),
            is_recorded: LastInterfaces::load(cx.paths) == self.0,
        })
    }

    /// A link that changes meanwhile wakes the keeper, whose next turn undoes the step.
    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        match *step {
            Step::Hold(ip) => network::hold(cx.outside.runner, ip).map_err(Error::local),
            Step::Release(ip) => network::release(cx.outside.runner, ip).map_err(Error::local),
            Step::Record => self
                .0
                .write(&cx.paths.last_interfaces())
                .map_err(Error::local),
        }
    }
}

fn waits_for_dead_peer(cx: &Context<'_>) -> bool {
    let (runner, mut volumes) = (cx.outside.runner, cx.config.per_volume());
    volumes.any(|config| cx.summarise_drbd(&config).suspended == Some(Suspended::Fencing))
        && live::peer_node(runner, cx.peer_name()) == Ok(PeerNode::Down)
}
