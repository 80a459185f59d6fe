//! Interfaces, their addresses, and routes.

use std::io;
use std::net::IpAddr;

/// The metric that tells an address which the agent holds on `lo` from an administrator's.
pub(super) const HELD: u32 = 147;

/// Where they are read, replaced in tests.
pub trait Network {
    fn list_interfaces(&self) -> io::Result<Vec<Interface>>;

    /// The routes of one table, in the family of this address.
    fn list_routes(&self, table: u32, own: IpAddr) -> io::Result<Vec<Route>>;
}

/// A machine with these interfaces, and without routes.
#[cfg(any(test, feature = "testing"))]
impl<const N: usize> Network for [Interface; N] {
    fn list_interfaces(&self) -> io::Result<Vec<Interface>> {
        Ok(self.to_vec())
    }

    fn list_routes(&self, _: u32, _: IpAddr) -> io::Result<Vec<Route>> {
        Ok(Vec::new())
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Route {
    /// `None` in a default route.
    pub destination: Option<IpAddr>,
    pub gateway: Option<IpAddr>,
}

#[derive(Debug, Clone, Default)]
pub struct Interface {
    pub name: String,
    pub index: u32,
    pub has_carrier: bool,
    pub other_names: Vec<String>,
    pub addresses: Vec<Address>,
}

#[derive(Debug, Clone, Default)]
pub struct Address {
    pub ip: Option<IpAddr>,
    pub prefix: u8,
    pub metric: u32,
    pub is_link_local: bool,
    /// Nothing can bind an IPv6 address until it is known to be unique.
    pub is_tentative: bool,
    /// An IPv4 address behind another one of its subnet.
    pub is_secondary: bool,
}

impl Address {
    /// The bits of its IPv4 subnet, and how many those are.
    fn find_subnet(&self) -> Option<(u32, u8)> {
        let IpAddr::V4(ip) = self.ip? else {
            return None;
        };
        let of_host = 32_u8.checked_sub(self.prefix)?;
        Some((ip.to_bits().checked_shr(of_host.into())?, self.prefix))
    }
}

impl Interface {
    /// Whether one of its subnets has an address in common with the subnet in which `other` has `ip`.
    pub fn shares_subnet(&self, other: &Self, ip: IpAddr) -> bool {
        let theirs = other.addresses.iter().find(|one| one.ip == Some(ip));
        let prefix = theirs.map_or(u8::MAX, |one| one.prefix);
        self.addresses.iter().any(|own| {
            let common = match (own.ip, ip) {
                (Some(IpAddr::V4(a)), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
                (Some(IpAddr::V6(a)), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
                _ => return false,
            };
            common >= own.prefix.min(prefix).into()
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
        let mut all = self.addresses.iter();
        let first = all.find(|one| one.ip == Some(first) && !one.is_secondary);
        let subnet = first.and_then(Address::find_subnet);
        all.filter(move |one| one.is_secondary && subnet.is_some() && one.find_subnet() == subnet)
            .filter_map(|one| one.ip)
    }

    fn select(&self, held: bool) -> impl Iterator<Item = IpAddr> {
        let usable = self
            .addresses
            .iter()
            .filter(|one| !one.is_tentative && !one.is_link_local);
        usable
            .filter(move |one| held == (self.name == "lo" && one.metric == HELD))
            .filter_map(|one| one.ip)
    }
}
