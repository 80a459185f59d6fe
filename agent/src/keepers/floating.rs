//! The keeper of the floating addresses.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use two_node_ha_command::{Call, succeed};
use two_node_ha_config::FloatingAddress;
use two_node_ha_network as network;
use two_node_ha_network::Interface;
use two_node_ha_pacemaker::{Status, query};
use two_node_ha_planner::keepers::floating::{
    Address, Presence, Resource, Step, View, WATCHED, decide,
};
use two_node_ha_planner::observation::Role;

use super::keeper::{Context, Decide, Keeper, Name, Source};
use crate::act::Error;

/// The addresses that this agent has seen here. Any other is left to Pacemaker.
#[derive(Debug, Default)]
pub struct Floating(BTreeMap<IpAddr, Seen>);

#[derive(Debug, Default)]
struct Seen {
    link: String,
    /// Whether the link has had an address of its own.
    had_own: bool,
    was_link_away: bool,
    put_back: Option<Duration>,
}

impl Floating {
    fn find_presence(
        &mut self,
        ip: IpAddr,
        all: &[Interface],
        cx: &Context<'_>,
    ) -> Option<Presence> {
        let is_own = |other: IpAddr| {
            other.is_ipv4() == ip.is_ipv4() && cx.config.addresses.iter().all(|one| one.ip != other)
        };
        let has_own = |link: &Interface| link.list_addresses().any(is_own);
        if let Some(link) = network::find(all, ip) {
            let seen = self.0.entry(ip).or_default();
            (seen.link, seen.was_link_away) = (link.name.clone(), false);
            seen.had_own |= has_own(link);
            if link.list_behind(ip).any(is_own)
                && network::promotes_secondaries(cx.outside.runner, &link.name)
            {
                return Some(Presence::First);
            }
            return seen
                .put_back
                .filter(|at| cx.now < *at + WATCHED)
                .map(|_| Presence::PutBack);
        }
        let seen = self.0.get_mut(&ip)?;
        let is_ready = all.iter().any(|link| {
            link.name == seen.link && link.has_carrier && (has_own(link) || !seen.had_own)
        });
        seen.was_link_away |= !is_ready;
        seen.put_back = None;
        Some(match (is_ready, seen.was_link_away) {
            (false, _) => Presence::LinkAway,
            (true, true) => Presence::LinkBack,
            (true, false) => Presence::Missing,
        })
    }
}

fn find_resource(status: &Status, address: &FloatingAddress, node: &str) -> Resource {
    let id = address.resource();
    match status
        .resources
        .iter()
        .find(|one| one.id == id && one.node.as_deref() == Some(node))
    {
        Some(one) if one.failed || one.changing => Resource::Changing,
        Some(one) if one.active => Resource::Started,
        _ if status.active_on(&id).is_some_and(|other| other != node) => Resource::Elsewhere,
        Some(_) | None => Resource::Stopped,
    }
}

impl Keeper for Floating {
    type View = View;
    type Step = Step;
    const NAME: Name = Name::Floating;
    const READS: &[Source] = &[Source::Addresses];
    const PAUSE: Duration = Duration::from_secs(1);
    const DECIDE: Decide<Self> = decide;

    fn observe(&mut self, cx: &Context<'_>) -> Result<View, Error> {
        let runner = cx.outside.runner;
        let (all, addresses) = (
            network::list(cx.outside.network).map_err(Error::local)?,
            cx.config.addresses.iter(),
        );
        let is_primary = LazyCell::new(|| cx.summarise_drbd(cx.config).role == Role::Primary);
        // Without promote_secondaries, the addresses behind it would go with it.
        let may_go = |link: &Interface, ip| {
            link.list_behind(ip).next().is_none()
                || network::promotes_secondaries(runner, &link.name)
        };
        let mut find_presence = |ip| match self.find_presence(ip, &all, cx) {
            None | Some(Presence::First)
                if network::find(&all, ip).is_some_and(|link| !*is_primary && may_go(link, ip)) =>
            {
                Some(Presence::Left)
            }
            presence => presence,
        };
        let open: Vec<_> = addresses
            .filter_map(|one| Some((one, find_presence(one.ip)?)))
            .collect();
        if open.is_empty() {
            return Ok(Vec::new());
        }
        let status = match query::status(runner) {
            Err(query::Error::NotRunning(_)) => None,
            status => Some(status.map_err(Error::local)?),
        };
        let look = |(address, presence): (&FloatingAddress, _)| Address {
            ip: address.ip,
            presence,
            resource: status.as_ref().map_or(Resource::Stopped, |all| {
                find_resource(all, address, cx.node_name())
            }),
            is_primary: *is_primary,
        };
        Ok(open.into_iter().map(look).collect())
    }

    /// No guard could rule out a stop by Pacemaker at this moment. The following turns look for one.
    fn take(&mut self, step: &Step, cx: &Context<'_>) -> Result<(), Error> {
        let (Step::PutBack(ip) | Step::Remove(ip) | Step::Retry(ip) | Step::PutBehind(ip)) = step;
        let (runner, address) = (
            cx.outside.runner,
            cx.config.addresses.iter().find(|one| one.ip == *ip),
        );
        let (address, seen) = address
            .zip(self.0.get_mut(ip))
            .ok_or_else(|| Error::guard("it has never been here"))?;
        match step {
            Step::PutBack(_) => {
                seen.put_back = Some(cx.now);
                network::add_floating(runner, address, &seen.link).map_err(Error::local)
            }
            Step::PutBehind(_) => {
                seen.put_back = Some(cx.now);
                network::remove_floating(runner, address, &seen.link)
                    .and_then(|()| network::add_floating(runner, address, &seen.link))
                    .map_err(Error::local)
            }
            Step::Remove(_) => {
                network::remove_floating(runner, address, &seen.link).map_err(Error::local)
            }
            Step::Retry(_) => {
                seen.was_link_away = false;
                let words = [
                    "--cleanup",
                    "--resource",
                    &address.resource(),
                    "--node",
                    cx.node_name(),
                ];
                succeed(
                    runner,
                    &Call::new("crm_resource", query::DEADLINE).args(words),
                )
                .map(drop)
                .map_err(Error::local)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_node::Paths;
    use two_node_ha_planner::world;

    use super::super::tests::{Place, play};
    use super::*;
    use crate::act::tests::{Nobody, drbd};

    /// A keeper on a voter whose floating address is 192.0.2.100.
    struct Voter {
        keeper: Floating,
        promote_secondaries: &'static str,
        role: &'static str,
    }

    impl Voter {
        fn new() -> Self {
            Self {
                keeper: Floating::default(),
                promote_secondaries: "1\n",
                role: "Primary",
            }
        }

        /// One turn, with these addresses on the link. Returns the changes.
        fn turn(&mut self, ips: &[&str], role: &str, node: &str) -> String {
            let mut config = world::config();
            config.addresses = vec![FloatingAddress {
                ip: [192, 0, 2, 100].into(),
                prefix: 24,
                nic: None,
            }];
            let place = Place::new(&config, &Paths::rooted("/nowhere".into()));
            let describe = |(at, ip): (usize, &&str)| {
                let secondary = ips[..at].iter().any(|other| other[..2] == ip[..2]);
                network::Address {
                    ip: format!("192.0.{ip}").parse().ok(),
                    prefix: 24,
                    is_secondary: secondary,
                    ..Default::default()
                }
            };
            let links = [Interface {
                name: "eno1".into(),
                has_carrier: true,
                addresses: ips.iter().enumerate().map(describe).collect(),
                ..Interface::default()
            }];
            let status = format!(
                r#"<pacemaker-result api-version="2.30" request="crm_mon"><summary><current_dc present="false"/><cluster_options/></summary><nodes/>
                <resources><resource id="{}" resource_agent="x" role="{role}" active="true"><node name="{node}"/></resource></resources>
                <status code="0" message="OK"/></pacemaker-result>"#,
                config.addresses[0].resource()
            );
            let setting = "/proc/sys/net/ipv4/conf/eno1/promote_secondaries";
            let runner: Scripted = drbd(self.role, "no", "Connected", "Established", "UpToDate")
                .file(setting, self.promote_secondaries)
                .answer("ip address", 0, "")
                .answer("crm_mon", 0, status);
            let mut outside = place.outside(&runner, &Nobody);
            outside.network = &links;
            play(&mut self.keeper, &place.context(&outside));
            let mut calls = runner.calls();
            calls.retain(|call| call.starts_with("ip address"));
            calls.join("; ")
        }
    }

    const ADD: &str = "ip address add 192.0.2.100/24 dev eno1 brd +";
    const REMOVE: &str = "ip address del 192.0.2.100/24 dev eno1";

    #[test]
    fn an_address_comes_back_behind_the_links_own_and_goes_again_if_pacemaker_had_stopped_it() {
        let mut voter = Voter::new();
        assert_eq!(voter.turn(&["2.1"], "Started", "haone"), "");
        assert_eq!(voter.turn(&["2.1", "2.100"], "Started", "haone"), "");
        assert_eq!(voter.turn(&["2.1"], "Stopping", "haone"), "");
        assert_eq!(voter.turn(&[], "Started", "haone"), "");
        assert_eq!(voter.turn(&["2.1"], "Started", "haone"), ADD);
        assert_eq!(voter.turn(&["2.1", "2.100"], "Started", "hatwo"), REMOVE);
    }

    #[test]
    fn an_address_that_a_stop_has_left_goes_once_the_peer_has_it_and_the_volume() {
        let mut former = Voter::new();
        assert_eq!(former.turn(&["2.1", "2.100"], "Started", "hatwo"), "");
        former.role = "Secondary";
        assert_eq!(former.turn(&["2.1", "2.100"], "Started", "haone"), "");
        assert_eq!(former.turn(&["2.1", "2.100"], "Started", "hatwo"), REMOVE);
        assert_eq!(former.turn(&["2.100", "2.1"], "Started", "hatwo"), REMOVE);
        former.promote_secondaries = "0\n";
        assert_eq!(former.turn(&["2.100", "2.1"], "Started", "hatwo"), "");
    }

    #[test]
    fn an_address_that_has_outlasted_the_links_own_is_put_behind_it() {
        let mut voter = Voter::new();
        for alone_in_its_subnet in [&["2.100"][..], &["2.100", "3.1", "3.2"]] {
            assert_eq!(voter.turn(alone_in_its_subnet, "Started", "haone"), "");
        }
        assert_eq!(
            voter.turn(&["2.100", "2.1"], "Started", "haone"),
            format!("{REMOVE}; {ADD}")
        );
        assert_eq!(voter.turn(&["2.1", "2.100", "2.3"], "Started", "haone"), "");
        assert_eq!(voter.turn(&["2.1", "2.100"], "Started", "hatwo"), REMOVE);
    }

    #[test]
    fn the_first_address_stays_if_the_kernel_would_remove_the_links_own_with_it() {
        let mut voter = Voter::new();
        voter.promote_secondaries = "0\n";
        assert_eq!(voter.turn(&["2.100", "2.1"], "Started", "haone"), "");
    }
}
