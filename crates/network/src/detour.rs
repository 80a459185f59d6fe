//! A route to one of the peer's addresses by way of its other one, and what Corosync knows of the two links.
//!
//! The route is in a table of its own, which one rule consults for all packets but Corosync's. Both end with the boot.

use std::net::IpAddr;
use std::time::Duration;

pub use two_node_ha_command::ip::Error;
use two_node_ha_command::ip::{self, name_family};
use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::Config;
use two_node_ha_planner::keepers::detour::Link;

use crate::Network;

const TABLE: &str = "5405";
const TABLE_ID: u32 = 5405;
/// After the rules that refuse connections to the peer.
const PRIORITY: &str = "6";
const TIMEOUT: Duration = Duration::from_secs(10);

/// The addresses of both nodes, in the order of [`Link::BOTH`].
#[derive(Debug, Clone, Copy)]
pub struct Links {
    pub own: [IpAddr; 2],
    pub peer: [IpAddr; 2],
    peer_id: u32,
    /// Of Corosync's first link. The second has the next.
    port: u16,
}

impl Links {
    /// `None` without a second cable.
    pub fn of(config: &Config) -> Option<Self> {
        let (own, peer) = config.this_node().zip(config.peer_node())?;
        Some(Self {
            own: [own.address, own.cable_address?],
            peer: [peer.address, peer.cable_address?],
            peer_id: peer.id,
            port: config.corosync.port,
        })
    }

    fn family(&self) -> &'static str {
        name_family(self.own[0])
    }

    /// On which links Corosync reaches the peer. `None` if Corosync does not answer.
    pub fn find_connected(&self, runner: &dyn Runner) -> Option<[bool; 2]> {
        let connected = list_connected(runner, self.peer_id, TIMEOUT)?;
        Some(self.own.map(|own| connected.contains(&own)))
    }

    /// The interface by which the kernel sends Corosync's packets of this link, which take no detour.
    pub fn find_interface(&self, runner: &dyn Runner, link: Link) -> Result<String, Error> {
        let [to, from] = [self.peer, self.own].map(|both| both[link as usize].to_string());
        let port = self.port.to_string();
        let words = [
            "route", "get", &to, "from", &from, "ipproto", "17", "dport", &port,
        ];
        let call = Call::new("ip", TIMEOUT).args(words);
        let said = succeed(runner, &call).map_err(Error)?.stdout;
        let said = String::from_utf8_lossy(&said);
        let mut words = said.split_whitespace().skip_while(|word| *word != "dev");
        let name = words.nth(1).map(str::to_owned);
        name.ok_or_else(|| Error(format!("`ip route get {to}` names no interface")))
    }

    pub fn find_bypassed(&self, network: &dyn Network) -> Result<[bool; 2], crate::Error> {
        let all = network.list_routes(TABLE_ID, self.own[0])?;
        let is_routed = |peer| all.iter().any(|route| route.destination == Some(peer));
        Ok(self.peer.map(is_routed))
    }

    /// systemd-networkd removes all rules and routes that it does not know, except those of the protocol `kernel`.
    pub fn bypass(&self, runner: &dyn Runner, link: Link) -> Result<(), Error> {
        let ports = format!("{}-{}", self.port, self.port.saturating_add(1));
        let rule = [
            "rule", "add", "priority", PRIORITY, "protocol", "kernel", "not", "ipproto", "17",
            "dport", &ports, "table", TABLE,
        ];
        ip(
            runner,
            &[&[self.family()][..], &rule].concat(),
            "File exists",
        )?;
        let [to, via, from] = [
            self.peer[link as usize],
            self.peer[link.other() as usize],
            self.own[link as usize],
        ]
        .map(|one| one.to_string());
        let route = [
            "route", "replace", &to, "via", &via, "src", &from, "proto", "kernel", "table", TABLE,
        ];
        ip(
            runner,
            &[&[self.family()][..], &route].concat(),
            "File exists",
        )
        .map(drop)
    }
}

/// This node's addresses on the links by which Corosync reaches the peer. `None` if Corosync does not answer.
pub fn list_connected(runner: &dyn Runner, peer_id: u32, within: Duration) -> Option<Vec<IpAddr>> {
    // Its exit code is not 0 while a link is down.
    let said = runner.run(&Call::new("corosync-cfgtool", within).args(["-s"]));
    let (mut address, mut found, peer) = (None, Vec::new(), format!("{peer_id}:"));
    for line in String::from_utf8_lossy(&said.ok()?.stdout).lines() {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["addr", "=", own] => address = own.parse::<IpAddr>().ok(),
            ["nodeid:", id, "connected"] if id == peer => found.extend(address),
            _ => {}
        }
    }
    address.map(|_| found)
}

/// Ends every detour, also one of an earlier configuration.
pub fn end(runner: &dyn Runner) -> Result<(), Error> {
    let end = |family| {
        ip(
            runner,
            &[family, "rule", "del", "priority", PRIORITY, "table", TABLE],
            "No such file",
        )?;
        ip(
            runner,
            &[family, "route", "flush", "table", TABLE],
            "does not exist",
        )
        .map(drop)
    };
    // A kernel may lack IPv6.
    end("-4").and(end("-6").or_else(|error: Error| {
        if error.0.contains("not supported") {
            Ok(())
        } else {
            Err(error)
        }
    }))
}

pub(crate) fn ip(runner: &dyn Runner, words: &[&str], is_done: &str) -> Result<String, Error> {
    ip::run(runner, words, is_done, TIMEOUT)
}

#[cfg(test)]
mod tests {
    use two_node_ha_command::scripted::Scripted;

    use super::*;

    #[test]
    fn a_link_is_known_by_its_address_and_not_by_its_number() {
        let pair = |first: u8, last| IpAddr::from([10, first, 0, last]);
        let links = Links {
            own: [pair(77, 1), pair(78, 1)],
            peer: [pair(77, 2), pair(78, 2)],
            peer_id: 2,
            port: 5405,
        };
        let describe = |number, net, state| {
            format!(
                "LINK ID {number} udp\n\taddr\t= 10.{net}.0.1\n\tstatus:\n\t\tnodeid:          1:\tlocalhost\n\t\tnodeid:          2:\t{state}\n"
            )
        };
        let said = describe(0, 78, "connected") + &describe(1, 77, "disconnected");
        let runner = Scripted::new().answer("corosync-cfgtool", 1, said);
        assert_eq!(links.find_connected(&runner), Some([false, true]));
        let absent = Scripted::new().absent("corosync-cfgtool");
        assert_eq!(links.find_connected(&absent), None);
    }
}
