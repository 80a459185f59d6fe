//! Wakes the keepers when the kernel reports that one of the pair's addresses has come or gone, or a link has changed.

use std::net::IpAddr;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::time::Duration;

use nix::libc::{RTM_DELADDR, RTM_NEWLINK, RTMGRP_IPV4_IFADDR, RTMGRP_IPV6_IFADDR, RTMGRP_LINK};
use nix::sys::socket::{
    self, AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType,
};
use two_node_ha_config::Config;
use two_node_ha_host::network::can_bind;

use super::{Board, Name, driver};
use crate::thread::spawn;

pub fn watch_addresses(config: &Config, board: Arc<Board>) -> Result<(), String> {
    let node = config.this_node().ok_or("this host is neither node")?;
    let (of_drbd, mut ours) = (node.drbd_address, node.addresses());
    ours.extend(config.addresses.iter().map(|one| one.ip));
    let failed = |error| format!("watching the network's addresses: {error}");
    let news = socket::socket(
        AddressFamily::Netlink,
        SockType::Raw,
        SockFlag::SOCK_CLOEXEC,
        SockProtocol::NetlinkRoute,
    )
    .map_err(failed)?;
    let carriers = node.cable_address.map_or(0, |_| RTMGRP_LINK);
    let groups = (RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR | carriers).unsigned_abs();
    socket::bind(news.as_raw_fd(), &NetlinkAddr::new(0, groups)).map_err(failed)?;
    spawn("netlink", move || {
        let (mut message, mut was_deleted) = ([0; 4096], !can_bind(of_drbd));
        loop {
            match socket::recv(news.as_raw_fd(), &mut message, MsgFlags::empty()) {
                Ok(_) if message[4..6] == RTM_NEWLINK.to_ne_bytes() => {
                    board.wake_each(Name::Detour);
                    continue;
                }
                // Each pod's interface gets an address, too.
                Ok(length) if !ours.iter().any(|ip| mentions(&message[..length], *ip)) => continue,
                Ok(length) if is_loss_or_return(&message[..length], of_drbd, &mut was_deleted) => {
                    *board.address_missed() = Some(driver::read_clock());
                }
                Ok(_) => {}
                // Messages were dropped.
                Err(_) => std::thread::sleep(Duration::from_secs(1)),
            }
            board.wake_each(Name::Address);
            board.wake_each(Name::Floating);
            board.wake_each(Name::Detour);
        }
    })
}

/// The keepers look for themselves, so a false match costs only that.
fn mentions(message: &[u8], ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => message.windows(4).any(|bytes| bytes == ip.octets()),
        IpAddr::V6(ip) => message.windows(16).any(|bytes| bytes == ip.octets()),
    }
}

/// Only the message can tell: the kernel sends it while the address can still be bound, or not yet.
fn is_loss_or_return(message: &[u8], ip: IpAddr, was_deleted: &mut bool) -> bool {
    // The type follows the length, in `struct nlmsghdr`.
    let is_deleted = message.get(4..6) == Some(&RTM_DELADDR.to_ne_bytes());
    mentions(message, ip) && (std::mem::replace(was_deleted, is_deleted) || is_deleted)
}

#[cfg(test)]
mod tests {
    use nix::libc::RTM_NEWADDR;

    use super::*;

    #[test]
    fn a_loss_and_the_return_count_and_neither_a_renewal_nor_another_address() {
        let mut was_deleted = false;
        let counts = [
            (RTM_NEWADDR, 1),
            (RTM_DELADDR, 9),
            (RTM_DELADDR, 1),
            (RTM_NEWADDR, 1),
            (RTM_NEWADDR, 1),
        ]
        .map(|(kind, host)| {
            let message = [&[0; 4][..], &kind.to_ne_bytes(), &[192, 0, 2, host]].concat();
            is_loss_or_return(&message, [192, 0, 2, 1].into(), &mut was_deleted)
        });
        assert_eq!(counts, [false, false, true, true, false]);
    }
}
