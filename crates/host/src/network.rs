//! This machine's network interfaces and their addresses, through `ip`.

use std::collections::BTreeMap;
use std::net::{IpAddr, UdpSocket};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use two_node_ha_command::{Call, Runner, succeed};
use two_node_ha_config::FloatingAddress;
use two_node_ha_node::Paths;
use two_node_ha_planner::condition::{Condition, Kind};
use two_node_ha_planner::printable::printable;
use two_node_ha_versioned::Versioned;

use crate::store::Record;

/// The metric that tells an address which the agent holds on `lo` from an administrator's.
const HELD: u32 = 147;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{0}")]
    Program(String),
    #[error("reading the output of `ip -json address`: {0}")]
    Output(#[from] serde_json::Error),
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
pub struct Interface {
    #[serde(rename = "ifname")]
    pub name: String,
    #[serde(rename = "ifindex")]
    pub index: u32,
    flags: Vec<String>,
    altnames: Vec<String>,
    addr_info: Vec<Address>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Address {
    local: Option<IpAddr>,
    scope: String,
    metric: u32,
    /// Nothing can bind an IPv6 address until it is known to be unique.
    tentative: bool,
    /// An IPv4 address behind another one of its subnet.
    secondary: bool,
    prefixlen: u8,
}

impl Address {
    /// The bits of its IPv4 subnet, and how many those are.
    fn find_subnet(&self) -> Option<(u32, u8)> {
        let IpAddr::V4(ip) = self.local? else {
            return None;
        };
        let of_host = 32_u8.checked_sub(self.prefixlen)?;
        Some((ip.to_bits().checked_shr(of_host.into())?, self.prefixlen))
    }
}

impl Interface {
    pub fn has_carrier(&self) -> bool {
        self.flags.iter().any(|flag| flag == "LOWER_UP")
    }

    /// Whether one of its subnets has an address in common with the subnet in which `other` has `ip`.
    pub fn shares_subnet(&self, other: &Self, ip: IpAddr) -> bool {
        let theirs = other.addr_info.iter().find(|one| one.local == Some(ip));
        let prefix = theirs.map_or(u8::MAX, |one| one.prefixlen);
        self.addr_info.iter().any(|own| {
            let common = match (own.local, ip) {
                (Some(IpAddr::V4(a)), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
                (Some(IpAddr::V6(a)), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
                _ => return false,
            };
            common >= own.prefixlen.min(prefix).into()
        })
    }

    /// Its usable addresses, without the link-local and the held ones.
    pub fn list_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.select(false)
    }

    pub fn list_held(&self) -> impl Iterator<Item = IpAddr> {
        self.select(true)
    }

    /// The addresses in the subnet of `first`, if that is the first one there. It is then the source of their connections.
    pub fn list_behind(&self, first: IpAddr) -> impl Iterator<Item = IpAddr> {
        let mut all = self.addr_info.iter();
        let first = all.find(|one| one.local == Some(first) && !one.secondary);
        let subnet = first.and_then(Address::find_subnet);
        all.filter(move |one| one.secondary && subnet.is_some() && one.find_subnet() == subnet)
            .filter_map(|one| one.local)
    }

    fn select(&self, held: bool) -> impl Iterator<Item = IpAddr> {
        let usable = self
            .addr_info
            .iter()
            .filter(|one| !one.tentative && one.scope != "link");
        usable
            .filter(move |one| held == (self.name == "lo" && one.metric == HELD))
            .filter_map(|one| one.local)
    }
}

fn run(runner: &dyn Runner, words: &[&str]) -> Result<Vec<u8>, Error> {
    let call = Call::new("ip", Duration::from_secs(20)).args(words);
    Ok(succeed(runner, &call).map_err(Error::Program)?.stdout)
}

pub fn list(runner: &dyn Runner) -> Result<Vec<Interface>, Error> {
    Ok(serde_json::from_slice(&run(
        runner,
        &["-json", "address"],
    )?)?)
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
pub fn resolve_link(runner: &dyn Runner, paths: &Paths, name: &str) -> Option<String> {
    if paths.at(&Path::new("/sys/class/net").join(name)).exists() {
        return Some(name.into());
    }
    let mut all = list(runner).ok()?.into_iter();
    all.find(|link| link.altnames.iter().any(|other| other == name))
        .map(|link| link.name)
}

/// `link` is the kernel's name.
pub fn has_carrier(paths: &Paths, link: &str) -> bool {
    let carrier = paths.at(&Path::new("/sys/class/net").join(link).join("carrier"));
    std::fs::read_to_string(carrier).is_ok_and(|text| text.trim() == "1")
}

/// The routers of the default routes in the family of this address. A link-local one is left out.
pub fn list_gateways(runner: &dyn Runner, own: IpAddr) -> Result<Vec<IpAddr>, Error> {
    #[derive(Deserialize)]
    struct Route {
        gateway: Option<IpAddr>,
    }
    let family = if own.is_ipv4() { "-4" } else { "-6" };
    let all: Vec<Route> = serde_json::from_slice(&run(
        runner,
        &["-json", family, "route", "show", "default"],
    )?)?;
    let is_local = |ip: &IpAddr| matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local());
    Ok(all
        .into_iter()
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
    .map(drop)
}

pub fn release(runner: &dyn Runner, ip: IpAddr) -> Result<(), Error> {
    run(runner, &["address", "del", &format_host(ip), "dev", "lo"]).map(drop)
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
    .map(drop)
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
    .map(drop)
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
    use two_node_ha_command::scripted::Scripted;
    use two_node_ha_planner::condition::expect_raised;

    use super::*;

    #[test]
    fn an_administrators_address_on_lo_is_not_held_and_a_tentative_one_is_not_there() {
        let json = r#"[{"ifname":"lo","addr_info":[{"local":"192.0.2.1","metric":147},{"local":"192.0.2.7"}]},{},
            {"ifname":"eno1","addr_info":[{"local":"2001:db8::1","tentative":true},{"local":"192.0.2.8","metric":147}]}]"#;
        let all = list(&Scripted::new().answer("ip", 0, json)).unwrap();
        let link = |ip: &str| find(&all, ip.parse().unwrap()).map(|one| one.name.as_str());
        assert_eq!(
            ["192.0.2.1", "192.0.2.7", "2001:db8::1", "192.0.2.8"].map(link),
            [None, Some("lo"), None, Some("eno1")]
        );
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
