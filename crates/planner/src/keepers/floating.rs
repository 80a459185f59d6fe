//! Puts a floating address back that systemd-networkd has removed, as it does whenever it configures a link. A lost
//! carrier takes only the link's own address. When that is back, the floating one is put behind it again.
//!
//! Pacemaker would notice that only at its next check, count it as a failure, and do nothing during a maintenance. It still
//! decides where the address is: one is put back only where it was, and only while Pacemaker has it started there.
//!
//! IPaddr2 calls its stop a success, and leaves the address, if the link is down. Such an address is removed once the peer has it.

use core::net::IpAddr;
use std::time::Duration;

use super::{Next, take};

/// For this time after an address is put back, Pacemaker may turn out to have removed it on purpose.
pub const WATCHED: Duration = Duration::from_secs(20);
const SOON: Duration = Duration::from_secs(1);

/// What Pacemaker says of an address on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    Started,
    Changing,
    Stopped,
    /// It is stopped here, and started on the peer.
    Elsewhere,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// It was put back within [`WATCHED`].
    PutBack,
    /// Its link has no carrier, or lacks its own address. The first one on a link becomes the source of all connections.
    LinkAway,
    /// It is missing, and the link was away meanwhile.
    LinkBack,
    Missing,
    /// It has outlasted the link's own address, which has come back behind it. The node's connections would leave with it.
    First,
    /// It is on its link, and DRBD is not primary here.
    Left,
}

/// An address that this node has had, and that needs a look.
#[derive(Debug, Clone, Copy)]
pub struct Address {
    pub ip: IpAddr,
    pub presence: Presence,
    pub resource: Resource,
    /// Whether DRBD is primary here. Pacemaker's word may be out of date on a node that is cut off.
    pub is_primary: bool,
}

pub type View = Vec<Address>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    PutBack(IpAddr),
    Remove(IpAddr),
    Retry(IpAddr),
    PutBehind(IpAddr),
}

impl super::Step for Step {
    fn describe(&self) -> String {
        match self {
            Self::PutBack(ip) => format!("put {ip} back"),
            Self::Remove(ip) => format!("remove {ip}"),
            Self::Retry(ip) => format!("have Pacemaker try {ip} again"),
            Self::PutBehind(ip) => format!("put {ip} behind the link's own address"),
        }
    }
}

#[must_use]
pub fn decide(view: &View) -> Next<Step> {
    let mut next = Next::Rest("the floating addresses are as Pacemaker has them");
    for &Address {
        ip,
        presence,
        resource,
        is_primary,
    } in view
    {
        match (presence, resource) {
            (Presence::Left, Resource::Elsewhere) => {
                return take(
                    Step::Remove(ip),
                    "Pacemaker's stop has left it, and the peer has it now",
                );
            }
            (Presence::Left, _) => {
                next = Next::Wait(format!("{ip} is on a node that is not the voter"), 5 * SOON)
            }
            (Presence::PutBack, Resource::Stopped | Resource::Elsewhere) => {
                return take(Step::Remove(ip), "Pacemaker has stopped it meanwhile");
            }
            (Presence::PutBack, _) => next = Next::Wait(format!("{ip} is back"), 2 * SOON),
            _ if !is_primary => {}
            (Presence::LinkAway, _) => {
                next = Next::Wait(format!("{ip} waits for its link"), 2 * SOON)
            }
            (Presence::First, Resource::Started) => {
                return take(
                    Step::PutBehind(ip),
                    "it has become the source of this node's connections",
                );
            }
            (_, Resource::Started) => {
                return take(
                    Step::PutBack(ip),
                    "something has removed it, such as systemd-networkd",
                );
            }
            (Presence::LinkBack, Resource::Stopped | Resource::Elsewhere) => {
                return take(Step::Retry(ip), "its link is back");
            }
            (_, Resource::Changing) => {
                next = Next::Wait(format!("Pacemaker is working on {ip}"), 5 * SOON)
            }
            (Presence::Missing | Presence::First, Resource::Stopped | Resource::Elsewhere) => {}
        }
    }
    next
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_put_back_only_where_pacemaker_and_drbd_have_it() {
        let ip = IpAddr::from([192, 0, 2, 100]);
        for (presence, resource, is_primary, wanted) in [
            (
                Presence::Missing,
                Resource::Started,
                true,
                Some(Step::PutBack(ip)),
            ),
            (Presence::Missing, Resource::Started, false, None),
            (Presence::Missing, Resource::Changing, true, None),
            (Presence::Missing, Resource::Stopped, true, None),
            (Presence::LinkAway, Resource::Started, true, None),
            (
                Presence::LinkBack,
                Resource::Stopped,
                true,
                Some(Step::Retry(ip)),
            ),
            (
                Presence::PutBack,
                Resource::Stopped,
                false,
                Some(Step::Remove(ip)),
            ),
            (Presence::PutBack, Resource::Started, true, None),
            (
                Presence::First,
                Resource::Started,
                true,
                Some(Step::PutBehind(ip)),
            ),
            (Presence::First, Resource::Started, false, None),
            (Presence::First, Resource::Changing, true, None),
            (Presence::First, Resource::Stopped, true, None),
        ] {
            let step = match decide(&vec![Address {
                ip,
                presence,
                resource,
                is_primary,
            }]) {
                Next::Take(step, _) => Some(step),
                _ => None,
            };
            assert_eq!(step, wanted, "{presence:?} {resource:?} {is_primary}");
        }
    }
}
