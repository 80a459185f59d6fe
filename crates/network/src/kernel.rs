//! Reads interfaces, addresses and routes from the kernel, and follows their changes, by netlink.

use std::io::{self, ErrorKind};
use std::net::IpAddr;

use netlink_packet_core::{
    Emitable as _, NLM_F_DUMP, NLM_F_DUMP_INTR, NLM_F_REQUEST, NetlinkHeader, NetlinkMessage,
    NetlinkPayload,
};
use netlink_packet_route::address::{
    AddressAttribute, AddressHeaderFlags, AddressMessage, AddressScope,
};
use netlink_packet_route::link::{LinkAttribute, LinkFlags, LinkMessage, Prop};
use netlink_packet_route::route::{RouteAddress, RouteAttribute, RouteMessage};
use netlink_packet_route::{AddressFamily, RouteNetlinkMessage as Message};
use netlink_sys::{Socket, SocketAddr};

use super::interface::{Address, Interface, Network, Route};

/// A dump is begun so often if its table changes meanwhile, as it does while pods start.
const ATTEMPTS: usize = 10;

/// The network of this process.
#[derive(Debug, Clone, Copy)]
pub struct Kernel;

impl Network for Kernel {
    fn list_interfaces(&self) -> io::Result<Vec<Interface>> {
        let links = dump(&Message::GetLink(LinkMessage::default()))?;
        let mut all = Vec::from_iter(links.into_iter().filter_map(|message| match message {
            Message::NewLink(link) => Some(read_link(link)),
            _ => None,
        }));
        all.sort_by_key(|link| link.index);
        for message in dump(&Message::GetAddress(AddressMessage::default()))? {
            if let Message::NewAddress(address) = message
                && let Ok(at) = all.binary_search_by_key(&address.header.index, |link| link.index)
            {
                all[at].addresses.push(read_address(&address));
            }
        }
        Ok(all)
    }

    fn list_routes(&self, table: u32, own: IpAddr) -> io::Result<Vec<Route>> {
        let mut request = RouteMessage::default();
        request.header.address_family = match own {
            IpAddr::V4(_) => AddressFamily::Inet,
            IpAddr::V6(_) => AddressFamily::Inet6,
        };
        request.attributes.push(RouteAttribute::Table(table));
        let read = |message| match message {
            Message::NewRoute(route)
                if route.attributes.contains(&RouteAttribute::Table(table)) =>
            {
                Some(read_route(&route))
            }
            _ => None,
        };
        match dump(&Message::GetRoute(request)) {
            // The table has never had a route.
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            all => Ok(all?.into_iter().filter_map(read).collect()),
        }
    }
}

/// What the kernel reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Link,
    /// An address has come, or has been renewed.
    Added(IpAddr),
    Deleted(IpAddr),
}

/// The changes of all links and addresses, from the moment of [`Changes::follow`].
#[derive(Debug)]
pub struct Changes(Socket);

impl Changes {
    pub fn follow() -> io::Result<Self> {
        let socket = Socket::new(libc::NETLINK_ROUTE)?;
        let groups = libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR;
        socket.bind(&SocketAddr::new(0, groups.unsigned_abs()))?;
        Ok(Self(socket))
    }

    /// Waits for the next ones. After an error, some may have been missed.
    pub fn receive(&self) -> io::Result<Vec<Change>> {
        let read = |message: NetlinkMessage<Message>| match message.payload {
            NetlinkPayload::InnerMessage(Message::NewAddress(address)) => {
                read_address(&address).ip.map(Change::Added)
            }
            NetlinkPayload::InnerMessage(Message::DelAddress(address)) => {
                read_address(&address).ip.map(Change::Deleted)
            }
            _ => Some(Change::Link),
        };
        Ok(receive(&self.0)?.into_iter().filter_map(read).collect())
    }
}

/// The messages of the next datagram.
fn receive(socket: &Socket) -> io::Result<Vec<NetlinkMessage<Message>>> {
    let (datagram, _) = socket.recv_from_full()?;
    let (mut rest, mut all) = (&datagram[..], Vec::new());
    while !rest.is_empty() {
        let message = NetlinkMessage::deserialize(rest).map_err(io::Error::other)?;
        let length = (message.header.length as usize).next_multiple_of(4);
        rest = rest.get(length..).unwrap_or_default();
        all.push(message);
    }
    Ok(all)
}

fn dump(request: &Message) -> io::Result<Vec<Message>> {
    let whole = (0..ATTEMPTS).find_map(|_| dump_once(request).transpose());
    whole.unwrap_or_else(|| Err(io::Error::other("they keep changing")))
}

/// `None` if the table has changed meanwhile, so that entries may be missing.
fn dump_once(request: &Message) -> io::Result<Option<Vec<Message>>> {
    let socket = Socket::new(libc::NETLINK_ROUTE)?;
    // The kernel then sends only the table that was asked for.
    socket.set_netlink_strict_chk(true)?;
    let (mut header, mut bytes) = (NetlinkHeader::default(), Vec::new());
    header.flags = NLM_F_REQUEST | NLM_F_DUMP;
    let request = NetlinkMessage::new(header, request.clone().into());
    request.emit(&mut bytes).map_err(io::Error::other)?;
    socket.send(&bytes, 0)?;
    let mut all = Vec::new();
    loop {
        for message in receive(&socket)? {
            match message.payload {
                _ if message.header.flags & NLM_F_DUMP_INTR != 0 => return Ok(None),
                NetlinkPayload::InnerMessage(entry) => all.push(entry),
                NetlinkPayload::Error(error) => return Err(error.to_io()),
                NetlinkPayload::Done(done) => match done.code {
                    Some(code @ ..0) => return Err(io::Error::from_raw_os_error(-code)),
                    _ => return Ok(Some(all)),
                },
                _ => {}
            }
        }
    }
}

fn read_link(message: LinkMessage) -> Interface {
    let mut link = Interface {
        index: message.header.index,
        has_carrier: message.header.flags.contains(LinkFlags::LowerUp),
        ..Interface::default()
    };
    for attribute in message.attributes {
        match attribute {
            LinkAttribute::IfName(name) => link.name = name,
            LinkAttribute::PropList(all) => {
                link.other_names
                    .extend(all.into_iter().filter_map(|one| match one {
                        Prop::AltIfName(name) => Some(name),
                        _ => None,
                    }));
            }
            _ => {}
        }
    }
    link
}

fn read_address(message: &AddressMessage) -> Address {
    let header = &message.header;
    let mut address = Address {
        prefix: header.prefix_len,
        is_link_local: header.scope == AddressScope::Link,
        is_tentative: header.flags.contains(AddressHeaderFlags::Tentative),
        // In IPv6 that bit means a temporary address.
        is_secondary: header.family == AddressFamily::Inet
            && header.flags.contains(AddressHeaderFlags::Secondary),
        ..Address::default()
    };
    for attribute in &message.attributes {
        match *attribute {
            AddressAttribute::Local(ip) => address.ip = Some(ip),
            // Beside a local address, this is the other end's.
            AddressAttribute::Address(ip) => address.ip = address.ip.or(Some(ip)),
            AddressAttribute::RoutePriority(metric) => address.metric = metric,
            _ => {}
        }
    }
    address
}

fn read_route(message: &RouteMessage) -> Route {
    let read_ip = |address: &RouteAddress| match *address {
        RouteAddress::Inet(ip) => Some(IpAddr::V4(ip)),
        RouteAddress::Inet6(ip) => Some(IpAddr::V6(ip)),
        _ => None,
    };
    let mut route = Route::default();
    for attribute in &message.attributes {
        match attribute {
            RouteAttribute::Destination(to) => route.destination = read_ip(to),
            RouteAttribute::Gateway(via) => route.gateway = read_ip(via),
            _ => {}
        }
    }
    route
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use nix::sched::{CloneFlags, unshare};

    use super::super::find;
    use super::*;

    fn run_ip(lines: &str) {
        for line in lines.lines() {
            let status = Command::new("ip").args(line.split_whitespace()).status();
            assert!(status.unwrap().success(), "{line}");
        }
    }

    #[test]
    fn what_ip_has_set_up_is_read_and_its_changes_are_reported() {
        two_node_ha_sample::skip_without!(ROOT);
        let on_own_network = || {
            unshare(CloneFlags::CLONE_NEWNET).unwrap();
            let ip = |text: &str| text.parse::<IpAddr>().unwrap();
            assert_eq!(Kernel.list_routes(5405, ip("192.0.2.1")).unwrap(), []);
            run_ip(
                "link add one type veth peer name two
                link property add dev one altname enp0s18
                link set one up
                link set two up
                link add dead type veth peer name off
                link set dead up
                address add 192.0.2.1/24 dev one
                address add 192.0.2.100/24 dev one
                address add 198.51.100.1 peer 198.51.100.2 dev two
                address add 2001:db8::1/64 dev one nodad
                address add 2001:db8:1::1/64 dev dead
                address add 192.0.2.7/32 dev lo metric 147
                route add default via 192.0.2.254
                route add 203.0.113.2 via 192.0.2.2 table 5405",
            );
            let all = Kernel.list_interfaces().unwrap();
            let name = |text| find(&all, ip(text)).map(|link| &*link.name);
            assert_eq!(
                [
                    "2001:db8::1",
                    "198.51.100.1",
                    "198.51.100.2",
                    "2001:db8:1::1",
                    "192.0.2.7"
                ]
                .map(name),
                [Some("one"), Some("two"), None, None, None]
            );
            let link = |name| all.iter().find(|link| link.name == name).unwrap();
            assert_eq!(link("one").other_names, ["enp0s18"]);
            assert!(link("one").has_carrier && !link("dead").has_carrier);
            assert!(
                link("one")
                    .list_behind(ip("192.0.2.1"))
                    .eq([ip("192.0.2.100")])
            );
            assert!(link("lo").list_held().eq([ip("192.0.2.7")]));
            let detour = Route {
                destination: Some(ip("203.0.113.2")),
                gateway: Some(ip("192.0.2.2")),
            };
            assert_eq!(Kernel.list_routes(5405, ip("192.0.2.1")).unwrap(), [detour]);
            assert_eq!(Kernel.list_routes(5405, ip("::1")).unwrap(), []);
            let gateways = super::super::list_gateways(&Kernel, ip("192.0.2.1"));
            assert_eq!(gateways.unwrap(), [ip("192.0.2.254")]);

            let changes = Changes::follow().unwrap();
            run_ip(
                "address del 192.0.2.100/24 dev one\naddress add 192.0.2.9/24 dev one\nlink set two down",
            );
            let mut reported = std::iter::repeat_with(|| changes.receive().unwrap()).flatten();
            for wanted in [
                Change::Deleted(ip("192.0.2.100")),
                Change::Added(ip("192.0.2.9")),
                Change::Link,
            ] {
                assert!(reported.any(|change| change == wanted));
            }
        };
        std::thread::spawn(on_own_network).join().unwrap();
    }
}
