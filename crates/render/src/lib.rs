//! Renders the configuration files of DRBD, Corosync, Pacemaker, sbd and multipathd from the one configuration. Every
//! renderer is a pure function: the same configuration gives the same bytes on either node.

pub mod corosync;
pub mod drbd;
pub mod multipath;
pub mod pacemaker;
pub mod witness;

use std::net::IpAddr;

/// The header of every file: which command wrote it, and where to make changes.
fn header(component: &str, target: &str) -> String {
    format!(
        "# Written by `two-node-ha render {component}` from /etc/two-node-ha.toml.\n\
         # Change that file and render again. Belongs to {target}\n"
    )
}

/// The number of an address family, as Corosync and DRBD write it: `4`, `6`.
fn family(address: IpAddr) -> u8 {
    if address.is_ipv4() { 4 } else { 6 }
}
