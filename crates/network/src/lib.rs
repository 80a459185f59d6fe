//! This machine's network interfaces and their addresses. They are read by netlink, and changed by `ip`.

// Only this program uses the crate, so an item whose name says all has no comment.
#![allow(missing_docs)]
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod detour;
pub mod encryption;
mod interface;
mod kernel;
pub mod peer_ports;
pub mod probe;
pub mod shut_links;

use std::collections::BTreeMap;
use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::FloatingAddress;
use two_node_ha_host::store::Record;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;
use two_node_ha_versioned::Versioned;

use interface::HELD;
pub use interface::{Address, Interface, Network, Route};
pub use kernel::{Change, Changes, Kernel};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Program(String),
    #[error("reading the network's interfaces or routes from the kernel: {0}")]
    Netlink(#[from] std::io::Error),
}

fn run(runner: &dyn Runner, words: &[&str]) -> Result<(), Error> {
    let call = Call::new("ip", Duration::from_secs(20)).args(words);
    succeed(runner, &call).map(drop).map_err(Error::Program)
}

pub fn list(network: &dyn Network) -> Result<Vec<Interface>, Error> {
    Ok(network.list_interfaces()?)
}

/// The interface that has this address.
pub fn find(all: &[Interface], ip: IpAddr) -> Option<&Interface> {
    all.iter()
        .find(|one| one.list_addresses().any(|own| own == ip))
}

/// Whether the other addresses of a subnet stay on this link when the first one is removed.
pub fn promotes_secondaries(runner: &dyn Runner, link: &str) -> bool {
    [link, "all"].iter().any(|name| {
        let file = format!("/proc/sys/net/ipv4/conf/{name}/promote_secondaries");
        runner
            .read(Path::new(&file))
            .is_ok_and(|value| value.trim_ascii() == b"1")
    })
}

/// The kernel's name of a link that a person may have called by an alternative one. `None` if no such link is found.
pub fn resolve_link(network: &dyn Network, paths: &Paths, name: &str) -> Option<String> {
    if paths.at(&Path::new("/sys/class/net").join(name)).exists() {
        return Some(name.into());
    }
    let mut all = list(network).ok()?.into_iter();
    all.find(|link| link.other_names.iter().any(|other| other == name))
        .map(|link| link.name)
}

/// `link` is the kernel's name.
pub fn has_carrier(paths: &Paths, link: &str) -> bool {
    let carrier = paths.at(&Path::new("/sys/class/net").join(link).join("carrier"));
    std::fs::read_to_string(carrier).is_ok_and(|text| text.trim() == "1")
}

/// The routers of the default routes in the family of this address. A link-local one is left out.
pub fn list_gateways(network: &dyn Network, own: IpAddr) -> Result<Vec<IpAddr>, Error> {
    let all = network.list_routes(libc::RT_TABLE_MAIN.into(), own)?;
    let is_local = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    Ok(all
        .into_iter()
        .filter(|route| route.destination.is_none())
        .filter_map(|route| route.gateway)
        .filter(|ip| !is_local(ip))
        .collect())
}

pub fn can_bind(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).is_ok()
}

fn format_host(ip: IpAddr) -> String {
    format!("{ip}/{}", if ip.is_ipv4() { 32 } else { 128 })
}

pub fn hold(runner: &dyn Runner, ip: IpAddr) -> Result<(), Error> {
    run(
        runner,
        &[
            "address",
            "add",
            &format_host(ip),
            "dev",
            "lo",
            "metric",
            &HELD.to_string(),
        ],
    )
}

pub fn release(runner: &dyn Runner, ip: IpAddr) -> Result<(), Error> {
    run(runner, &["address", "del", &format_host(ip), "dev", "lo"])
}

/// Adds it as Pacemaker's resource does.
pub fn add_floating(
    runner: &dyn Runner,
    address: &FloatingAddress,
    link: &str,
) -> Result<(), Error> {
    let options: &[&str] = if address.ip.is_ipv4() {
        &["brd", "+"]
    } else {
        &["preferred_lft", "0", "nodad"]
    };
    let address = format!("{}/{}", address.ip, address.prefix);
    run(
        runner,
        &[&["address", "add", &address, "dev", link], options].concat(),
    )
}

pub fn remove_floating(
    runner: &dyn Runner,
    address: &FloatingAddress,
    link: &str,
) -> Result<(), Error> {
    run(
        runner,
        &[
            "address",
            "del",
            &format!("{}/{}", address.ip, address.prefix),
            "dev",
            link,
        ],
    )
}

/// The interface that last had each of the node's addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastInterfaces {
    format: u32,
    pub interfaces: BTreeMap<IpAddr, String>,
}

impl Versioned for LastInterfaces {
    const VERSION: u32 = 1;
}

impl Record for LastInterfaces {}

impl LastInterfaces {
    /// A record that cannot be read is an empty one, with which no address is held.
    pub fn load(paths: &Paths) -> Self {
        let empty = Self {
            format: Self::VERSION,
            interfaces: BTreeMap::new(),
        };
        Self::read(&paths.last_interfaces())
            .ok()
            .flatten()
            .unwrap_or(empty)
    }

    pub fn find_conditions(
        &self,
        paths: &Paths,
        can_bind: impl Fn(IpAddr) -> bool,
    ) -> Option<Condition> {
        let kind = Kind::warning("link-down", "A link has lost its address");
        self.interfaces.iter().find_map(|(ip, link)| {
            let has_carrier = has_carrier(paths, link);
            let link = printable(link);
            let (what, remedy) = match has_carrier {
                false => (
                    format!("{link}, the link of {ip}, has no carrier"),
                    "look at its cable, and at the other end",
                ),
                true if can_bind(*ip) => return None,
                true => (
                    format!("{link} no longer has the address {ip}"),
                    "put it back, as by `netplan apply`",
                ),
            };
            Some(kind.raise(what).with_remedy(remedy))
        })
    }
}

#[cfg(test)]
mod tests {
    use two_node_ha_planner::condition::expect_raised;

    use super::*;

    #[test]
    fn an_administrators_address_on_lo_is_not_held() {
        let link = |name: &str, host, metric| Interface {
            name: name.into(),
            addresses: vec![Address {
                ip: Some([192, 0, 2, host].into()),
                metric,
                ..Address::default()
            }],
            ..Interface::default()
        };
        let all = [link("lo", 1, HELD), link("lo", 7, 0), link("eno1", 8, HELD)];
        let name = |host| find(&all, [192, 0, 2, host].into()).map(|one| one.name.as_str());
        assert_eq!([1, 7, 8].map(name), [None, Some("lo"), Some("eno1")]);
        assert_eq!(all.iter().flat_map(Interface::list_held).count(), 1);
    }

    #[test]
    fn a_link_without_its_carrier_or_its_address_is_a_condition() {
        let root = tempfile::tempdir().unwrap();
        let (paths, link) = (
            Paths::rooted(root.path().into()),
            root.path().join("sys/class/net/eno2"),
        );
        std::fs::create_dir_all(&link).unwrap();
        let last = LastInterfaces::from_json(br#"{"format":1,"interfaces":{"192.0.2.1":"eno2"}}"#)
            .unwrap();
        let look = |carrier, binds| {
            std::fs::write(link.join("carrier"), carrier).unwrap();
            Vec::from_iter(last.find_conditions(&paths, |_| binds))
        };
        assert_eq!(look("1\n", true), []);
        assert!(
            expect_raised("link-down", &look("0\n", true))
                .what
                .contains("no carrier")
        );
        assert!(
            expect_raised("link-down", &look("1\n", false))
                .what
                .contains("no longer has")
        );
    }
}
